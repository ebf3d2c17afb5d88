/**
 * A cross-process lock on the login file. If two processes used the same refresh token, the provider would treat the
 * second use as theft and revoke the sign-in (RFC 9700, 4.14.2).
 *
 * Each contender writes a uniquely named file, then backs off if it sees another. The later writer always sees the
 * earlier one, so there is at most one holder. Random delays resolve the case where both back off.
 *
 * Invariants
 * 1. A lock file identifies its process, and any contender removes the file of a dead one. Names are never reused, so a
 *    live lock cannot be removed by mistake.
 * 2. Every wait has a timeout.
 */
import { randomBytes } from "node:crypto";
import { rmSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { listIfThere, readIfThere } from "../../shared/core/files.ts";
import { retry } from "../../shared/core/async/retry.ts";
import { type CotalError, ErrorCode, notExecuted } from "../../shared/core/contract/errors.ts";
import { parseJson } from "../../shared/core/contract/json.ts";
import { writePrivate } from "../../shared/identity/keys/folder.ts";
import { ProcessIdentity, isAlive, ownIdentity } from "../../shared/daemon/process/process-identity.ts";
import { withCredentialLock } from "./stored-credentials.ts";
import { type LoginLocation, loginPath } from "./login-file.ts";

/** Longer than the identity provider requests made under the lock can take before they time out. */
const WAIT_MS = 30_000;
const POLL_MS = 20;
const POLL_JITTER_MS = 80;
const LOCK_FILE = /^login\.lock\.[0-9a-f]{16}$/;

/** Calls `run` while holding the lock. Other calls in this process are excluded too. */
export async function withLoginLock<T>(location: LoginLocation, run: () => Promise<T>, waitMs = WAIT_MS): Promise<T> {
  const folder = dirname(loginPath(location));
  const delay = (): number => POLL_MS + Math.random() * POLL_JITTER_MS;
  const take = (): string | undefined => tryLock(location, folder);
  const lockFile = take() ?? (await retry({ until: Boolean, delay, timeoutMs: waitMs }, take));
  if (lockFile === undefined) throw lockTimeoutError(location);
  try {
    return await run();
  } finally {
    rmSync(lockFile, { force: true });
  }
}

/** Returns the path of our lock file, or `undefined` if there is another holder or contender. */
function tryLock(location: LoginLocation, folder: string): string | undefined {
  if (hasOtherLiveLock(folder)) return undefined;
  const lockFile = join(folder, `login.lock.${randomBytes(8).toString("hex")}`);
  // Without this second lock, another command could delete the write's temporary file as a leftover.
  withCredentialLock(location, () => writePrivate(lockFile, JSON.stringify(ownIdentity())));
  if (!hasOtherLiveLock(folder, lockFile)) return lockFile;
  rmSync(lockFile, { force: true });
  return undefined;
}

function hasOtherLiveLock(folder: string, lockFile = ""): boolean {
  return listIfThere(folder).some(
    (name) => LOCK_FILE.test(name) && name !== basename(lockFile) && isHeld(join(folder, name)),
  );
}

/** Checks whether the lock file's process is alive, and removes the file if it is not. */
function isHeld(path: string): boolean {
  const text = readIfThere(path);
  if (text === undefined) return false;
  const holder = ProcessIdentity.safeParse(parseJson(text)).data;
  if (holder !== undefined && isAlive(holder)) return true;
  rmSync(path, { force: true });
  return false;
}

function lockTimeoutError({ space }: LoginLocation): CotalError {
  return notExecuted(
    ErrorCode.Unavailable,
    `timed out waiting for another command to update the sign-in to ${space}`,
    "try again; if this persists, stop the cotal command that is stuck",
  );
}
