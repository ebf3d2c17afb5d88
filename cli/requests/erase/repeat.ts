/** Repeats a call of an erasure if its daemon restarts. The call's deadline is ten minutes, and a crash sends no reply. */
import { pause } from "../../../shared/core/async/wait.ts";
import { isCode } from "../../../shared/core/broker/errors.ts";
import { ErrorCode, Outcome } from "../../../shared/core/contract/errors.ts";
import type { Call } from "../../../shared/endpoints/client/caller.ts";
import { isLive, readInstances } from "../../../shared/endpoints/client/registry.ts";

const POLL_MS = 3000;
/** The erasure itself may be what makes the daemon crash. */
const MAX_REPEATS = 5;

/** Use it only for commands that are safe to repeat. */
export const repeatingAfterRestart =
  (call: Call): Call =>
  async (endpoint, ...rest) => {
    for (let repeats = 0; repeats < MAX_REPEATS; repeats += 1) {
      const processes = await readProcesses(call, endpoint);
      const ended = new AbortController();
      try {
        const result = await Promise.race([
          call(endpoint, ...rest),
          whenAnotherHasStarted(call, endpoint, processes ?? [], ended.signal),
        ]);
        if (result !== undefined) return result;
      } catch (thrown) {
        // A daemon that is only reopening the space stays the same process, and says that it has stopped.
        if (!isCode(thrown, ErrorCode.Unavailable) || thrown.outcome !== Outcome.Unknown) throw thrown;
        await pause(POLL_MS, undefined);
      } finally {
        ended.abort();
      }
    }
    return call(endpoint, ...rest);
  };

/** Names each of the endpoint's running processes. Returns undefined if the registry cannot be read now. */
async function readProcesses(call: Call, endpoint: string): Promise<string[] | undefined> {
  const instances = await readInstances(call, endpoint).catch(() => undefined);
  return instances?.filter(isLive).map(({ instanceId, epoch }) => `${instanceId} ${epoch}`);
}

/** Also resolves once `signal` aborts. */
async function whenAnotherHasStarted(
  call: Call,
  endpoint: string,
  processes: readonly string[],
  signal: AbortSignal,
): Promise<undefined> {
  for (;;) {
    await pause(POLL_MS, signal);
    if (signal.aborted) return undefined;
    const running = await readProcesses(call, endpoint);
    if (running?.some((each) => !processes.includes(each))) return undefined;
  }
}
