/**
 * A stack of cleanup functions. Push one as soon as a resource is acquired, so that a failed startup releases exactly
 * what it acquired.
 *
 * Invariants
 * 1. They run one at a time, in reverse order, each with its own timeout.
 * 2. One that fails or hangs does not block the next.
 * 3. `releaseAll` runs once. Later calls return the same report.
 */
import { withTimeout } from "../../core/async/wait.ts";
import { CotalError, ErrorCode } from "../../core/contract/errors.ts";

export type ReleaseFailure = { readonly name: string; readonly cause: unknown };

export type ReleaseReport = {
  /** In the order of release. */
  readonly released: readonly string[];
  /** In the order of release; the first is the one to report. */
  readonly failed: readonly ReleaseFailure[];
};

export type Releasers = {
  /** Registers a release, to finish within `ms`. Throws once everything has been released. */
  readonly push: (name: string, release: () => unknown, ms?: number) => void;
  readonly releaseAll: () => Promise<ReleaseReport>;
};

const DEFAULT_RELEASE_MS = 2000;

export function createReleasers(): Releasers {
  const stack: { readonly name: string; readonly release: () => unknown; readonly ms: number }[] = [];
  let report: Promise<ReleaseReport> | undefined;
  let done = false;

  async function unwind(): Promise<ReleaseReport> {
    const released: string[] = [];
    const failed: ReleaseFailure[] = [];
    // Also handles a releaser pushed during unwinding, for example by a connection attempt that just finished.
    for (let top = stack.pop(); top !== undefined; top = stack.pop()) {
      try {
        await within(top.ms, `the release of ${top.name}`, top.release);
        released.push(top.name);
      } catch (cause) {
        failed.push({ name: top.name, cause });
      }
    }
    done = true;
    return { released, failed };
  }

  return {
    push: (name, release, ms = DEFAULT_RELEASE_MS) => {
      if (done) {
        throw new CotalError(ErrorCode.FailedPrecondition, `${name} was acquired after everything was released`, {
          next: "release it where it was acquired; the process is exiting",
        });
      }
      stack.push({ name, release, ms });
    },
    releaseAll: () => (report ??= unwind()),
  };
}

/** Calls `run`. After `ms`, rejects with `deadline-exceeded`, aborts `giveUp` and ignores any later failure. */
export async function within<T>(
  ms: number,
  what: string,
  run: (giveUp: AbortSignal) => T | PromiseLike<T>,
): Promise<Awaited<T>> {
  const giveUp = new AbortController();
  return await withTimeout(Promise.resolve(giveUp.signal).then(run), Math.max(0, ms), () => {
    const error = new CotalError(ErrorCode.DeadlineExceeded, `${what} did not finish within ${Math.ceil(ms)} ms`);
    giveUp.abort(error);
    return error;
  });
}
