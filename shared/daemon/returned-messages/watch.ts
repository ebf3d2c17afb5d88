/** Decides when each stream gets a pass (see README.md). */
import type { NatsConnection } from "@nats-io/transport-node";
import { pause } from "../../core/async/wait.ts";
import { streamInfo } from "../../core/broker/streams/ensure.ts";
import type { Log } from "../process/log.ts";
import { type WatchedStream, removeReturned } from "./pass.ts";

const INTERVAL_MS = 600_000;
/** The time between passes over a large stream, as a multiple of their duration. */
const IDLE_RATIO = 100;
/** A connection does not notice when another server becomes a stream's leader. */
const LEADER_POLL_MS = 30_000;
const MAX_RETRY_MS = 60_000;

type LastPass = { readonly leader: string; readonly content: string; readonly nextAt: number };

/** Runs until `stopping` aborts. The returned function asks for a pass over these streams now, without waiting for it. */
export function watchReturnedMessages(
  nc: NatsConnection,
  streams: readonly Omit<WatchedStream, "nc">[],
  log: Log,
  stopping: AbortSignal,
): (...streams: string[]) => void {
  const lastPasses = new Map<string, LastPass>();
  const requested = new Set<string>();
  let wake = new AbortController();

  const passIfDue = async (watched: WatchedStream): Promise<void> => {
    const { stream } = watched;
    if (requested.delete(stream)) lastPasses.delete(stream);
    const { state, cluster } = await streamInfo(nc, stream);
    const leader = `${nc.info?.server_id} ${cluster?.leader}`;
    const content = `${state.last_seq} ${state.messages}`;
    const last = lastPasses.get(stream);
    const startedAt = performance.now();
    if (last?.leader === leader && (last.content === content || startedAt < last.nextAt)) return;
    const removed = await removeReturned(watched);
    if (removed > 0) log.info("Removed messages that the broker had brought back", { stream, removed });
    const nextAt = startedAt + Math.max(INTERVAL_MS, IDLE_RATIO * (performance.now() - startedAt));
    lastPasses.set(stream, { leader, content, nextAt });
  };

  const run = async (): Promise<void> => {
    for (let failures = 0; !stopping.aborted && !nc.isClosed();) {
      wake = new AbortController();
      const errors: unknown[] = [];
      for (const watched of streams) await passIfDue({ ...watched, nc }).catch((error: unknown) => errors.push(error));
      failures = errors.length === 0 ? 0 : failures + 1;
      // The first attempts after a broker's restart usually fail.
      if (failures > 5 && !stopping.aborted)
        log.warn("Cannot look for returned messages; retrying", { err: errors[0] });
      const idleMs = nc.info?.cluster === undefined ? INTERVAL_MS : LEADER_POLL_MS;
      await pause(failures === 0 ? idleMs : Math.min(2 ** failures * 125, MAX_RETRY_MS), wake.signal);
    }
  };

  const wakeOnReconnect = async (): Promise<void> => {
    for await (const { type } of nc.status()) if (type === "reconnect") wake.abort();
    wake.abort();
  };

  stopping.addEventListener("abort", () => wake.abort(), { once: true });
  void wakeOnReconnect();
  void run();
  return (...names) => {
    for (const name of names) requested.add(name);
    wake.abort();
  };
}
