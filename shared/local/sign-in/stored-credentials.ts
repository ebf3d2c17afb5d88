/**
 * Guards the files that CLI commands store for a space: `--as` credentials, keys of unfinished mints, and the login
 * file. One command writes at a time, and first removes temporary files left by a crash.
 *
 * The lock is held for a few file operations only, never across a network call.
 */
import { join } from "node:path";
import { CotalError, ErrorCode, Outcome } from "../../core/contract/errors.ts";
import { withFileLockSync } from "../../core/keys/file-lock.ts";
import { trustPaths } from "../../identity/keys/folder.ts";
import { sweepStaged } from "../../core/keys/staged-file.ts";

export type CredentialLocation = { readonly state: string; readonly space: string };

/** Long enough for a slow disk. The wait is limited because the command that has the lock may be suspended. */
const WAIT_MS = 10_000;

export function agentsFolder({ state, space }: CredentialLocation): string {
  return trustPaths(state).agents(space);
}

/** Holds each new private key until its credentials file has been written. */
export function pendingFolder(location: CredentialLocation): string {
  return join(agentsFolder(location), "pending");
}

export function withCredentialLock<T>(location: CredentialLocation, write: () => T, waitMs = WAIT_MS): T {
  const paths = trustPaths(location.state);
  const folder = paths.space(location.space);
  return withFileLockSync(
    { path: paths.commandLock(location.space), waitMs, held: () => lockTimeoutError(folder) },
    () => {
      sweepStaged(folder, (file) => file === "login.json");
      for (const subfolder of [agentsFolder(location), pendingFolder(location)]) sweepStaged(subfolder, () => true);
      return write();
    },
  );
}

function lockTimeoutError(folder: string): CotalError {
  return new CotalError(ErrorCode.Unavailable, `timed out waiting for another command to finish writing in ${folder}`, {
    outcome: Outcome.NotExecuted,
    next: "try again; if this persists, stop the cotal command that is stuck",
  });
}
