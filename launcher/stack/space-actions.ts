/** How the launcher examines, updates and waits for the spaces that `sleep.ts` opens and closes. */
import { retry } from "../../shared/core/async/retry.ts";
import { daemonsFor } from "../../shared/identity/keys/daemons.ts";
import { storedAuthMode } from "../../shared/identity/keys/space-file.ts";
import { type HealthCheck, healthChecks, showsServed, spaceOfCheck } from "../processes/readyz.ts";
import type { Report } from "./events.ts";
import { requestHolders } from "./held-requests.ts";
import { findIdleSpaces } from "./open-work.ts";
import type { Recorder } from "./recorder.ts";
import { updateSpaces } from "./renewal.ts";
import type { SpaceActions } from "./sleep.ts";
import { wakeListeners } from "./wake-listener.ts";

type Options = { readonly state: string; readonly report: Report; readonly signal: AbortSignal };
type Checks = readonly HealthCheck[] | undefined;

const CLOSE_TIMEOUT_MS = 30_000;
const OPEN_TIMEOUT_MS = 60_000;
const POLL_MS = 100;

export function spaceActions(options: Options, server: string, recorder: Recorder): Omit<SpaceActions, "needDaemons"> {
  const { state, signal } = options;
  /** All spaces that are being opened share one request to each daemon. */
  const requests = new Map<number, Promise<Checks>>();
  const sharedChecks = (port: number): Promise<Checks> => {
    const request = requests.get(port) ?? healthChecks(port);
    if (!requests.has(port)) void request.then(() => setTimeout(() => requests.delete(port), POLL_MS / 2).unref());
    requests.set(port, request);
    return request;
  };
  const untilEachDaemon = async (space: string, timeoutMs: number, holds: (checks: Checks) => boolean) => {
    const deadline = performance.now() + timeoutMs;
    for (const daemon of daemonsFor(storedAuthMode(state, space) ?? "user")) {
      await retry({ until: Boolean, delay: POLL_MS, timeoutMs: deadline - performance.now(), signal }, async () => {
        if (!recorder.runsDaemon(daemon)) return true;
        const port = recorder.healthPort(daemon);
        return holds(port === undefined ? undefined : await sharedChecks(port));
      });
    }
  };
  const listeners = wakeListeners(state, signal);
  const holders = requestHolders(options, server);
  return {
    findIdle: (spaces) => findIdleSpaces(options, server, spaces),
    update: (spaces) => updateSpaces(options, server, spaces),
    untilClosed: (space) =>
      untilEachDaemon(
        space,
        CLOSE_TIMEOUT_MS,
        (checks = []) => !checks.some(({ name }) => spaceOfCheck(name) === space),
      ),
    untilServed: (space) => untilEachDaemon(space, OPEN_TIMEOUT_MS, (checks = []) => showsServed(checks, space)),
    holdRequests: holders.hold,
    listenForClients: listeners.listen,
    stopListening: (space) => {
      holders.release(space);
      listeners.close(space);
    },
    publish: recorder.otherSpaces,
  };
}
