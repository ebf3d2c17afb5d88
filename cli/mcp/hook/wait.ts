/**
 * Waits in the background of Claude Code until a message should wake it.
 *
 * Invariants
 * 1. A client has one waiting hook. Claude Code starts another after every turn, and the newest replaces the others.
 * 2. The hook ends with its client or the shell between them, even if that is killed.
 */
import { randomUUID } from "node:crypto";
import { join } from "node:path";
import { repeat } from "../../../shared/core/async/retry.ts";
import { pause, unlessAborted } from "../../../shared/core/async/wait.ts";
import { tryReadFile } from "../../../shared/core/files.ts";
import { identify, watchProcess } from "../../../shared/daemon/process/process-identity.ts";
import { writePrivate } from "../../../shared/identity/keys/folder.ts";
import { createHookDirectory } from "./files.ts";
import { type HookOptions, hookInbox, isOutage } from "./inbox.ts";
import { noticeText } from "./notice.ts";
import { parentsOf } from "./parents.ts";
import { claimReminder, hasNewMessage } from "./reminders.ts";

const POLL_MS = 1000;
/** After a failure that is unlikely to end soon, such as a rejected sign-in. */
const REJECTED_MS = 60_000;

/** Resolves with the notice, or with `undefined` if this hook is no longer needed. */
export async function waitForMessage(
  options: HookOptions,
  directory: string,
  log: string,
): Promise<string | undefined> {
  const parents = await parentsOf(process.pid);
  const watched = parents.flatMap((pid) => identify(pid) ?? []).map(watchProcess);
  if (parents.length === 0 || watched.length < parents.length) return undefined;
  const [file, token] = [join(directory, `${parents.at(-1)}.waiter`), `${randomUUID()}\n`];
  createHookDirectory(directory);
  writePrivate(file, token);
  // `claude -p` ignores `asyncRewake` and would wait for this hook, unless its first line says not to. The write also
  // fails, which ends this process, if the client exited before it was identified.
  process.stdout.write('{"async":true}\n');

  const done = new AbortController();
  const { signal } = done;
  const isNeeded = (): boolean => watched.every((isRunning) => isRunning()) && (tryReadFile(file) ?? token) === token;
  void repeat({ delay: POLL_MS / 2, signal }, () => isNeeded() || done.abort());
  const inbox = hookInbox(options, parents);
  // Role requests, which cost a request to the space, can wake the client only if it accepts anyone.
  const freshness = options.acceptFrom?.includes("*") === true ? "confirmed" : "recent";
  const poll = async (): Promise<string | undefined> => {
    if (!hasNewMessage(log, (await inbox.summarise(freshness)).addressed)) return undefined;
    const summary = await inbox.summarise("confirmed");
    if (signal.aborted || !isNeeded()) return undefined;
    const reminder = claimReminder(log, "wake", summary.addressed);
    return reminder === "none" ? undefined : noticeText(summary, reminder);
  };
  let notice: string | undefined;
  // The first delay lets the MCP server start, and lets the hook that continues a turn go first.
  for (let delay = POLL_MS; notice === undefined && !signal.aborted;) {
    await pause(delay, signal);
    delay = POLL_MS;
    notice = await unlessAborted(poll(), signal).catch((thrown: unknown) => {
      if (!isOutage(thrown)) delay = REJECTED_MS;
      return undefined;
    });
  }
  done.abort();
  return notice;
}
