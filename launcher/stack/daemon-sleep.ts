/**
 * Stops the daemons while every space sleeps, and starts them again when one is needed (`sleep.ts`).
 *
 * Invariants
 * 1. A stop and a start never overlap, and the last request decides.
 * 2. The record says that the daemons sleep from before the first stops until each has had an attempt to start. So a
 *    sleeping daemon never looks faulty, and one that cannot start does.
 */
import { repeat } from "../../shared/core/async/retry.ts";
import { toCotalError } from "../../shared/core/contract/errors.ts";
import { DAEMON_NAMES, type DaemonName } from "../../shared/identity/keys/daemons.ts";
import { daemonDrainMs } from "../processes/daemon-process.ts";
import type { Supervised } from "../processes/supervisor.ts";
import type { Recorder } from "./recorder.ts";
import type { BackgroundOptions } from "./renewal.ts";

type Daemons = {
  readonly children: readonly Supervised[];
  readonly recorder: Recorder;
  readonly start: (name: DaemonName) => Promise<void>;
};

const RETRY = { baseMs: 1000, capMs: 15_000 };

/** Returns the function that says whether the daemons are needed. */
export function daemonSleep(
  { report, signal }: BackgroundOptions,
  { children, recorder, start }: Daemons,
): (areNeeded: boolean) => void {
  let stopped: readonly DaemonName[] | undefined;
  let retries = new AbortController();
  let isNeeded = true;
  let changing = Promise.resolve();

  const stopAll = async (): Promise<void> => {
    retries.abort();
    retries = new AbortController();
    const names = DAEMON_NAMES.filter(recorder.runsDaemon);
    stopped = names;
    recorder.daemonsSleep(true);
    const stopOne = async (name: DaemonName): Promise<void> => {
      await children.find((child) => child.name === name)?.stop(daemonDrainMs() + 500);
      recorder.health(name, undefined);
    };
    await Promise.all(names.map(stopOne));
  };
  const warn = (thrown: unknown): void => {
    const { message, next = "run cotal doctor" } = toCotalError(thrown);
    if (!signal.aborted) report({ kind: "warning", message, next });
  };
  /** Resolves after the first attempt, and goes on until one succeeds. */
  const startOne = (name: DaemonName): Promise<void> => {
    const attempted = Promise.withResolvers<void>();
    void repeat({ delay: RETRY, signal: AbortSignal.any([signal, retries.signal]), onError: warn }, async () => {
      await start(name).finally(attempted.resolve);
      return "done";
    }).finally(attempted.resolve);
    return attempted.promise;
  };
  const change = async (): Promise<void> => {
    if (signal.aborted || isNeeded === (stopped === undefined)) return;
    if (stopped === undefined) return stopAll();
    await Promise.all(stopped.map(startOne));
    stopped = undefined;
    recorder.daemonsSleep(false);
  };
  return (areNeeded) => {
    isNeeded = areNeeded;
    changing = changing.then(change).catch(warn);
  };
}
