/**
 * Serialises changes to a state directory's keys and accounts, even across containers.
 *
 * A revocation reads an account's revocation list, extends it, then signs the account JWT and pushes it to the broker.
 * Without the lock, the last push could omit a concurrent revocation.
 */
import { CotalError, ErrorCode, Outcome } from "../../shared/core/contract/errors.ts";
import { withFileLock } from "../../shared/core/keys/file-lock.ts";
import { trustPaths } from "../../shared/identity/keys/folder.ts";

/** Longer than any healthy run. A revocation waits up to 31 seconds for dead pulls, and ten for connections to close. */
const WAIT_MS = 60_000;
/** The container initialiser (`initialise.ts`) runs the trust program several times for each space. */
const INITIALISER_WAIT_MS = 120_000;

export function withTrustLock<T>(folder: string, run: () => Promise<T> | T): Promise<T> {
  return withFileLock({ path: trustPaths(folder).lock, waitMs: WAIT_MS, held: () => lockedError(folder) }, run);
}

/** A separate lock for `initialise.ts`, which holds it while running the trust program. */
export function withInitialiserLock(folder: string, run: () => Promise<void> | void): Promise<void> {
  return withFileLock(
    { path: trustPaths(folder).initialiserLock, waitMs: INITIALISER_WAIT_MS, held: () => lockedError(folder) },
    run,
  );
}

function lockedError(folder: string): CotalError {
  return new CotalError(ErrorCode.Unavailable, `another process is changing the keys in ${folder}`, {
    outcome: Outcome.NotExecuted,
    next: "wait for it to finish, then run the command again",
  });
}
