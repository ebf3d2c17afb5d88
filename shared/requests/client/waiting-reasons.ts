/** Finds out why a request has not started, for a caller that waits for its result. */
import { pause } from "../../core/async/wait.ts";
import type { SentRequest } from "./types.ts";

/** Most requests start before the first read. */
const POLL = { firstMs: 3000, laterMs: 15_000 };

/** Yields each new reason, until the request has started or `signal` aborts. It never throws. */
export async function* waitingReasons(request: SentRequest, signal: AbortSignal): AsyncGenerator<string, void> {
  let known = "";
  for (let delay = POLL.firstMs; ; delay = POLL.laterMs) {
    await pause(delay, signal);
    if (signal.aborted) return;
    // The wait for the result reports an error that lasts.
    const status = await request.status().catch(() => undefined);
    if (status === undefined) continue;
    if (status.state !== "waiting" || signal.aborted) return;
    if (status.text !== "" && status.text !== known) yield status.text;
    known = status.text;
  }
}
