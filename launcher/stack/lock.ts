/**
 * Allows only one launcher per state directory.
 *
 * On Linux the lock is an abstract socket named after the directory's device and inode. The kernel releases it when its
 * holder dies, so it is never stale. Other platforms have no such sockets, and lock a file instead.
 */
import { createHash } from "node:crypto";
import { statSync } from "node:fs";
import { connect, createServer } from "node:net";
import { retry } from "../../shared/core/async/retry.ts";
import { tryLock } from "../../shared/core/keys/file-lock.ts";
import { launcherPaths } from "../../shared/local/state-folder.ts";

/** Outlasts `isLocked`, which has to take a file lock for a moment. */
const FILE_WAIT_MS = 250;

export type Lock = { readonly release: () => Promise<void> };

/** Locks an existing directory, or `file` off Linux. Returns `undefined` if another process holds the lock. */
export async function takeLock(state: string, file = launcherPaths(state).launcherLock): Promise<Lock | undefined> {
  if (process.platform !== "linux") {
    const release = await retry({ until: Boolean, delay: 25, timeoutMs: FILE_WAIT_MS }, () => tryLock(file));
    return release && { release: () => Promise.resolve(release()) };
  }
  const server = createServer((socket) => socket.destroy());
  const acquired = await new Promise<boolean>((resolve, reject) => {
    server.once("error", (error: NodeJS.ErrnoException) =>
      error.code === "EADDRINUSE" ? resolve(false) : reject(error),
    );
    server.listen({ path: lockName(state), exclusive: true }, () => resolve(true));
  });
  if (!acquired) return undefined;
  server.unref();
  return { release: () => new Promise((resolve) => server.close(() => resolve())) };
}

/** Tests the lock without keeping it. */
export function isLocked(state: string): Promise<boolean> {
  if (process.platform !== "linux") {
    const release = tryLock(launcherPaths(state).launcherLock);
    release?.();
    return Promise.resolve(release === undefined);
  }
  return new Promise((resolve) => {
    const socket = connect({ path: lockName(state) });
    socket.once("connect", () => resolve(true));
    socket.once("error", () => resolve(false));
    socket.once("close", () => socket.destroy());
  });
}

function lockName(state: string): string {
  const { dev, ino } = statSync(state, { bigint: true });
  const uid = process.getuid?.() ?? 0;
  return `\0cotal-${createHash("sha256").update(`${uid} ${dev} ${ino}`).digest("hex").slice(0, 32)}`;
}
