/**
 * Allows only one launcher per state directory.
 *
 * On Linux the lock is an abstract socket named after the directory's device and inode. The kernel releases it when its
 * holder dies, so it is never stale. Other platforms only check whether the recorded launcher is alive.
 */
import { createHash } from "node:crypto";
import { statSync } from "node:fs";
import { connect, createServer } from "node:net";
import { runningPlane } from "./plane-record.ts";

export type Lock = { readonly release: () => Promise<void> };

/** Locks an existing state directory. Returns `undefined` if another process holds the lock. */
export async function takeLock(state: string): Promise<Lock | undefined> {
  if (process.platform !== "linux") {
    return runningPlane(state) === undefined ? { release: () => Promise.resolve() } : undefined;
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

/** Tests the lock without taking it. */
export function isLocked(state: string): Promise<boolean> {
  if (process.platform !== "linux") return Promise.resolve(runningPlane(state) !== undefined);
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
