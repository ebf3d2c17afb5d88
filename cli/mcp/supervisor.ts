/**
 * Keeps `cotal mcp` connected for as long as it runs.
 *
 * A session reconnects and renews its token by itself. It is replaced only if it has closed, or if the broker's
 * address, the actor's lifecycle or its permissions have changed.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { waitSettled } from "../../shared/core/async/wait.ts";
import { retry } from "../../shared/core/async/retry.ts";
import { backoffDelay } from "../../shared/core/async/backoff.ts";
import type { AgentSource } from "../../shared/mcp/server.ts";
import type { AgentPermissions } from "../../shared/mcp/tool.ts";
import { CotalError, ErrorCode, Outcome } from "../../shared/core/contract/errors.ts";
import type { Output } from "../core/output/output.ts";
import { toDisplayError } from "../core/output/system-errors.ts";
import { oneLine } from "../core/output/text.ts";
import { type Access, lookUpAccess } from "./access.ts";
import { type AgentConnection, connectAgent } from "./connection.ts";
import { hookDirectory } from "./hook/files.ts";
import { serveUnread } from "./hook/socket.ts";
import type { McpOptions } from "./options.ts";
import { containerAdvice } from "../../shared/core/keys/deployment.ts";

/** How long the MCP handshake waits for the first connection. Codex allows 10 s for the whole start-up. */
const STARTUP_WAIT_MS = 4000;
/** How long a tool call waits for the session to reconnect. */
const RECONNECT_WAIT_MS = 6000;
const REFRESH_MS = 5 * 60_000;
const RETRY = { baseMs: 1000, capMs: 30_000 };

const fingerprint = ({ target, lifecycleUid, permissions }: Access): string =>
  JSON.stringify([target.server, lifecycleUid, permissions]);

export function superviseAgent(
  options: McpOptions,
  out: Output,
): AgentSource & { readonly close: () => Promise<void> } {
  const stopped = new AbortController();
  let current: AgentConnection | undefined;
  let permissions: AgentPermissions | undefined;
  let listener: ((permissions: AgentPermissions) => void) | undefined;
  let refreshing: Promise<AgentConnection> | undefined;
  let stopServingHooks: (() => void) | undefined;

  /** The tools work even if this fails. Hooks then count only what the space stores. */
  const serveHooks = (access: Access): void => {
    const warn = (thrown: unknown): void => out.note(`Cannot serve hooks: ${oneLine(toDisplayError(thrown).message)}`);
    stopServingHooks?.();
    try {
      stopServingHooks = serveUnread(
        hookDirectory(access.target, options),
        (freshness) => online()?.listUnread(freshness) ?? Promise.reject(disconnected(access)),
        warn,
      );
    } catch (thrown) {
      warn(thrown);
    }
  };
  const connectIfNeeded = async (): Promise<AgentConnection> => {
    const access = await lookUpAccess(options, out);
    ({ permissions } = access);
    if (permissions !== undefined) listener?.(permissions);
    if (current !== undefined && current.state() !== "closed" && fingerprint(current.access) === fingerprint(access))
      return current;
    const channels = await current?.close();
    stopped.signal.throwIfAborted();
    current = await connectAgent(access, out, () => hookDirectory(access.target, options), channels);
    if (permissions?.observer !== true) serveHooks(access);
    out.note(`Connected to space ${access.target.space} as ${current.session.me.id}.`);
    return current;
  };
  const refresh = (): Promise<AgentConnection> =>
    (refreshing ??= connectIfNeeded().finally(() => (refreshing = undefined)));
  const online = (): AgentConnection | undefined => (current?.state() === "online" ? current : undefined);

  /** Connects without waiting for a tool call, so that peers can find the agent. */
  const supervise = async (): Promise<void> => {
    let retries = 0;
    let refreshAt = 0;
    let lastMessage = "";
    while (!stopped.signal.aborted) {
      if (online() === undefined || Date.now() >= refreshAt) {
        refreshAt = Date.now() + REFRESH_MS;
        const message = await refresh().then(
          () => "",
          (thrown: unknown) => toDisplayError(thrown).message,
        );
        if (message !== "" && message !== lastMessage) out.note(`Cannot connect, will retry: ${oneLine(message)}`);
        lastMessage = message;
      }
      retries = online() === undefined ? retries + 1 : 0;
      await sleep(backoffDelay(RETRY, retries), undefined, { ref: false });
    }
  };
  const started = waitSettled(refresh(), STARTUP_WAIT_MS);
  void supervise();

  return {
    agent: async (request) => {
      // `waitSettled` ignores a failed or slow refresh, so a working session stays usable while the auth service is down.
      if (request.refresh && online() !== undefined) await waitSettled(refresh(), RECONNECT_WAIT_MS);
      const connection = online() ?? (await refresh());
      const isUp = await retry(
        { until: Boolean, delay: 50, timeoutMs: RECONNECT_WAIT_MS },
        () => connection.state() !== "reconnecting",
      );
      if (!isUp) throw disconnected(connection.access);
      return online() ?? refresh();
    },
    watchPermissions: async (next) => {
      await started;
      listener = next;
      if (permissions !== undefined) next(permissions);
    },
    close: async () => {
      stopped.abort();
      listener = undefined;
      stopServingHooks?.();
      await current?.close();
    },
  };
}

function disconnected({ target }: Access): CotalError {
  return new CotalError(ErrorCode.Unavailable, `lost the connection to ${target.server}`, {
    outcome: Outcome.NotExecuted,
    next: `try again; ${containerAdvice("broker", target.state) ?? "if the space is stopped, start it with cotal up"}`,
  });
}
