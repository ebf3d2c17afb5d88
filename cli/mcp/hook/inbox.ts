/** Finds out which messages wait for an agent: from its `cotal mcp` if one runs, and otherwise from the space. */
import { runningStack } from "../../../shared/local/stack-record.ts";
import { senderFilter } from "../../../shared/messaging/contract/accept-from.ts";
import { ErrorCode, toCotalError } from "../../../shared/core/contract/errors.ts";
import { deploymentOf } from "../../../shared/core/keys/deployment.ts";
import type { Freshness, Unread, UnreadReport } from "../unread.ts";
import { notRunningError } from "../../core/connection/connect.ts";
import { type CommonOptions, type Target, resolveTarget } from "../../core/connection/target.ts";
import { hookDirectory } from "./files.ts";
import { parentsOf } from "./parents.ts";
import { askServer, listServers } from "./socket.ts";
import type { StoredInbox } from "./stored.ts";

export type HookOptions = CommonOptions & {
  readonly acceptFrom?: readonly string[];
  readonly wait?: boolean;
  readonly check?: boolean;
};

export type InboxSummary = {
  /** All but those of senders who are known not to be accepted. */
  readonly messages: readonly Unread[];
  /** Those that may start a turn: addressed to the agent, by a sender who is known to be accepted. */
  readonly addressed: readonly Unread[];
  /** The number of messages from other senders. */
  readonly refused: number;
  readonly isPartial: boolean;
};

export type HookInbox = {
  readonly summarise: (freshness: Freshness) => Promise<InboxSummary>;
  readonly close: () => Promise<void>;
};

export function isStopped({ state, hasExplicitServer }: Target): boolean {
  return !hasExplicitServer && deploymentOf(state) === "local" && runningStack(state) === undefined;
}

/** Whether the space is stopped, starting or out of reach. */
export function isOutage(thrown: unknown): boolean {
  const { code } = toCotalError(thrown);
  return code === ErrorCode.Unavailable || code === ErrorCode.DeadlineExceeded;
}

/** `parents` are this process's. A message that another client's server holds cannot be read by this client. */
export function hookInbox(options: HookOptions, parents: readonly number[]): HookInbox {
  let stored: StoredInbox | undefined;
  const isOwn = new Map<number, boolean>();
  const close = async (): Promise<void> => {
    const closing = stored?.close();
    stored = undefined;
    await closing;
  };
  const chooseServers = async (directory: string): Promise<number[]> => {
    const all = listServers(directory);
    for (const pid of all.filter((candidate) => !isOwn.has(candidate))) {
      const theirs = await parentsOf(pid);
      isOwn.set(
        pid,
        theirs.some((parent) => parents.includes(parent)),
      );
    }
    const own = all.filter((pid) => isOwn.get(pid));
    return own.length > 0 || options.wait === true ? own : all;
  };
  const read = async (freshness: Freshness): Promise<UnreadReport[]> => {
    // The space may start, or move to another port, while a hook waits.
    const target = resolveTarget(options);
    if (isStopped(target)) throw notRunningError(target.state);
    const directory = hookDirectory(target, options);
    const servers = await chooseServers(directory);
    if (servers.length > 0) {
      await close();
      return Promise.all(servers.map((pid) => askServer(directory, pid, freshness)));
    }
    stored ??= await (await import("./stored.ts")).openStoredInbox(target, options);
    return [await stored.list()];
  };
  return {
    close,
    summarise: async (freshness) => {
      try {
        return summarise(await read(freshness), options.acceptFrom);
      } catch (thrown) {
        await close();
        throw thrown;
      }
    },
  };
}

export function summarise(reports: readonly UnreadReport[], acceptFrom?: readonly string[]): InboxSummary {
  const accepts = senderFilter(reports[0]?.owner ?? "", acceptFrom);
  // Each server gets its own copy of a live post.
  const all = reports.flatMap(({ messages }, index) => {
    const earlier = new Set(reports.slice(0, index).flatMap((report) => report.messages.map(({ key }) => key)));
    return messages.filter(({ key }) => !earlier.has(key));
  });
  const messages = all.filter(({ from }) => from === undefined || accepts(from));
  return {
    messages,
    // Only `*` accepts an unknown sender.
    addressed: messages.filter(({ kind, from = "" }) => kind !== "post" && accepts(from)),
    refused: all.length - messages.length,
    isPartial: reports.some(({ isPartial }) => isPartial),
  };
}
