/**
 * Runs an operation repeatedly, crashing before and after each write in turn, until a run completes.
 *
 * `run` must create a new `Writer` with the given crash point, as a restarted process would.
 */
import { type WriteCrashPoint, SimulatedCrash } from "../../../shared/core/broker/storage/write.ts";

export type CrashRunResult<T> = {
  readonly result: T;
  /** The number of crashed runs: at least two per durable write. */
  readonly deaths: number;
};

const MOST_WRITES = 200;

export async function crashUntilComplete<T>(run: (death: WriteCrashPoint) => Promise<T>): Promise<CrashRunResult<T>> {
  let deaths = 0;
  for (let at = 1; at <= MOST_WRITES; at += 1) {
    for (const when of ["before", "after"] as const) {
      const ended = await attempt(run, { at, when });
      if (ended !== undefined) return { result: ended.result, deaths };
      deaths += 1;
    }
  }
  throw new Error(`the operation still dies after ${deaths} runs: it does not converge`);
}

/** Returns `undefined` after a simulated crash. Other errors propagate. */
async function attempt<T>(
  run: (death: WriteCrashPoint) => Promise<T>,
  death: WriteCrashPoint,
): Promise<{ result: T } | undefined> {
  try {
    return { result: await run(death) };
  } catch (error) {
    if (error instanceof SimulatedCrash) return undefined;
    throw error;
  }
}
