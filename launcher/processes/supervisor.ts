/**
 * Restarts a child process with backoff whenever it exits.
 *
 * Invariants
 * 1. A failed first start is reported to the caller and not retried.
 * 2. Each exit and restart emits one event. The delay grows only while the child fails to become ready.
 * 3. Nothing starts after `stop`.
 */
import { toCotalError } from "../../shared/core/contract/errors.ts";
import { createBackoff } from "../../shared/core/async/backoff.ts";
import { type Child, describeChildExit } from "./child.ts";
import type { Report } from "../stack/events.ts";

export type Supervised = {
  readonly name: string;
  /** Resolves when the child is first ready, or rejects if that start fails. */
  readonly started: Promise<void>;
  /** Returns the current process, or `undefined` between restarts. */
  readonly child: () => Child | undefined;
  readonly restarts: () => number;
  readonly stop: (graceMs: number) => Promise<void>;
  readonly kill: () => void;
};

export type SupervisorOptions = {
  readonly name: string;
  readonly launch: () => Promise<Child>;
  readonly report: Report;
  /** Called when the child or its restart count changes, so that the launcher can update its record file. */
  readonly changed: () => void;
};

const BASE_WAIT_MS = 300;
const CAP_WAIT_MS = 15_000;

export function supervise(options: SupervisorOptions): Supervised {
  const { name, launch, report, changed } = options;
  const backoff = createBackoff({ baseMs: BASE_WAIT_MS, capMs: CAP_WAIT_MS, jitter: 0.5, minUptimeMs: 0 });
  let current: Child | undefined;
  let restarts = 0;
  let stopped = false;
  let wake = (): void => undefined;

  let launching: Promise<Child> | undefined;

  const start = async (): Promise<Child> => {
    launching = launch();
    const child = await launching;
    launching = undefined;
    current = child;
    if (stopped) child.kill();
    changed();
    try {
      await child.ready;
    } catch (thrown) {
      child.kill();
      await child.ended;
      current = undefined;
      throw thrown;
    }
    backoff.up();
    changed();
    return child;
  };

  const pause = async (why: string): Promise<void> => {
    const waitMs = backoff.next();
    report({ kind: "died", child: name, why, waitMs });
    changed();
    await new Promise<void>((resolve) => {
      const timer = setTimeout(resolve, waitMs);
      wake = () => {
        clearTimeout(timer);
        resolve();
      };
    });
  };

  const watch = async (first: Child): Promise<void> => {
    let why = `it exited with ${describeChildExit(await first.ended)}`;
    current = undefined;
    while (!stopped) {
      await pause(why);
      if (stopped) return;
      const startedAt = performance.now();
      try {
        const child = await start();
        restarts += 1;
        changed();
        report({ kind: "restarted", child: name, ms: Math.round(performance.now() - startedAt) });
        why = `it exited with ${describeChildExit(await child.ended)}`;
        current = undefined;
      } catch (thrown) {
        why = toCotalError(thrown).message;
      }
    }
  };

  const started = start().then((first) => void watch(first));
  // Avoid an unhandled rejection if the caller stops the child without awaiting `started`.
  started.catch(() => undefined);
  return {
    name,
    started,
    child: () => current,
    restarts: () => restarts,
    stop: async (graceMs) => {
      stopped = true;
      wake();
      // Wait for a spawn in progress, so that its process is stopped too.
      await launching?.catch(() => undefined);
      await current?.end(graceMs);
    },
    kill: () => {
      stopped = true;
      wake();
      current?.kill();
    },
  };
}
