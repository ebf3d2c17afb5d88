/**
 * An exclusive lock on a file, shared by all processes that can see the file, including those in other containers.
 *
 * The kernel holds the lock and releases it when its holder dies, so it is never stale. A PID file or an abstract
 * socket would work only within one namespace. Node has no file locking API, so a prebuilt addon takes the lock.
 *
 * Invariants
 * 1. The file stays empty and is never removed. Otherwise two processes could lock different inodes of one path.
 * 2. On a file system without locks, locking fails.
 */
import { closeSync, mkdirSync, openSync } from "node:fs";
import { createRequire } from "node:module";
import { dirname } from "node:path";
import { retry } from "../async/retry.ts";
import { CotalError, ErrorCode, Outcome, systemCode } from "../contract/errors.ts";

const POLL_MS = 25;

export type LockOptions = {
  readonly path: string;
  readonly waitMs: number;
  /** Creates the error to throw if the lock is still held after `waitMs`. */
  readonly held: () => CotalError;
};

type Release = () => void;
type Addon = { readonly tryLock: (fd: number) => boolean };

/** Calls `run` while holding the lock. */
export async function withFileLock<T>({ path, waitMs, held }: LockOptions, run: () => Promise<T> | T): Promise<T> {
  // If the lock is free, `run` starts synchronously.
  const release =
    tryLock(path) ?? (await retry({ until: Boolean, delay: POLL_MS, timeoutMs: waitMs }, () => tryLock(path)));
  if (release === undefined) throw held();
  try {
    return await run();
  } finally {
    release();
  }
}

/** Calls `run` while holding the lock. Blocks the event loop while waiting. */
export function withFileLockSync<T>({ path, waitMs, held }: LockOptions, run: () => T): T {
  const deadline = performance.now() + waitMs;
  let release: Release | undefined;
  while ((release = tryLock(path)) === undefined) {
    if (performance.now() >= deadline) throw held();
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, POLL_MS);
  }
  try {
    return run();
  } finally {
    release();
  }
}

/** Returns `undefined` if the lock is already held. */
export function tryLock(path: string): Release | undefined {
  const addon = loadAddon(path);
  try {
    mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
    return lockWithAddon(addon, path);
  } catch (cause) {
    throw new CotalError(ErrorCode.FailedPrecondition, `cannot lock ${path}`, {
      outcome: Outcome.NotExecuted,
      next: "use a writable directory on a file system that supports locks",
      cause,
    });
  }
}

function loadAddon(path: string): Addon {
  try {
    return createRequire(import.meta.url)("fs-native-extensions") as Addon;
  } catch (cause) {
    const isMissing = systemCode(cause) === "MODULE_NOT_FOUND";
    const problem = isMissing ? "is not installed" : "has no binary that this system can load";
    throw new CotalError(
      ErrorCode.FailedPrecondition,
      `cannot lock ${path}: the package fs-native-extensions ${problem}`,
      {
        outcome: Outcome.NotExecuted,
        next: isMissing
          ? "run npm install fs-native-extensions@1.6.0"
          : "use macOS, or a Linux with glibc such as Debian, on x64 or arm64; Alpine is not supported",
        cause,
      },
    );
  }
}

function lockWithAddon(addon: Addon, path: string): Release | undefined {
  const fd = openSync(path, "a+", 0o600);
  let isLocked = false;
  try {
    isLocked = addon.tryLock(fd);
    return isLocked ? () => closeSync(fd) : undefined;
  } finally {
    if (!isLocked) closeSync(fd);
  }
}
