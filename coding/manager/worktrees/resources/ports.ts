/**
 * Gives out ranges of TCP ports, so that no two worktrees on this machine have the same one.
 *
 * A range is claimed in two ways:
 * 1. The manager binds a UDP port that stands for the range. That excludes all running managers, whatever their user and
 *    settings, and makes taking a range atomic.
 * 2. A link `.ports-FIRST` in the directory for worktrees leads to the file of the reservation. That excludes the managers
 *    which share the directory even while this one is down. A link whose file is gone claims nothing.
 */
import { randomInt } from "node:crypto";
import { type Socket, createSocket } from "node:dgram";
import { once } from "node:events";
import { lstatSync, mkdirSync, readlinkSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { join } from "node:path";
import { ErrorCode, notExecuted, systemCode } from "../../../../shared/core/contract/errors.ts";
import { unlessFailing } from "../../../../shared/core/files.ts";
import { PORTS_PER_WORKTREE } from "./variables.ts";

/** The ranges cover 12000 to 19999, below the ports that systems assign to outgoing connections. */
const LOWEST_PORT = 12_000;
const RANGES = 800;
/** The UDP ports are outside the ranges, so that a worktree can use its own ports for UDP too. */
const LOWEST_UDP_PORT = 10_300;
const LOOPBACK_ADDRESSES = ["127.0.0.1", "::1"];

export class PortRanges {
  readonly #root: string;
  readonly #closing: AbortSignal;
  /** By the first port of their range. */
  readonly #sockets = new Map<number, Socket>();

  /** `root` is the directory for worktrees. */
  constructor(root: string, closing: AbortSignal) {
    this.#root = root;
    this.#closing = closing;
    closing.addEventListener("abort", () => {
      for (const firstPort of this.#sockets.keys()) this.#unbind(firstPort);
    });
  }

  /** Returns the first port of a range that nothing claims or listens on. Call `link` next. */
  async take(preferred: number | undefined): Promise<number> {
    const offset = randomInt(RANGES);
    const all = Array.from({ length: RANGES }, (_, n) => LOWEST_PORT + ((offset + n) % RANGES) * PORTS_PER_WORKTREE);
    for (const firstPort of preferred === undefined ? all : [preferred, ...all]) {
      if (!(await this.bind(firstPort))) continue;
      if (!this.#isLinked(firstPort) && (await isRangeFree(firstPort))) return firstPort;
      this.#unbind(firstPort);
    }
    throw notExecuted(
      ErrorCode.FailedPrecondition,
      `all ${RANGES} ranges of ports for worktrees are in use`,
      "remove the worktrees that you no longer need with cotal run worktree remove",
    );
  }

  /** Returns false if the range has been taken. */
  async bind(firstPort: number): Promise<boolean> {
    const socket = createSocket("udp4").unref();
    const udpPort = LOWEST_UDP_PORT + (firstPort - LOWEST_PORT) / PORTS_PER_WORKTREE;
    try {
      await once(socket.bind(udpPort, "127.0.0.1"), "listening");
      this.#closing.throwIfAborted();
    } catch (thrown) {
      socket.close();
      if (systemCode(thrown) === "EADDRINUSE") return false;
      throw thrown;
    }
    this.#sockets.set(firstPort, socket);
    return true;
  }

  /** Claims a range that was taken for as long as `file` exists. */
  link(firstPort: number, file: string): void {
    mkdirSync(this.#root, { recursive: true });
    // The directory may be inside a repository, such as one of the user's dotfiles.
    unlessFailing(() => writeFileSync(join(this.#root, ".gitignore"), "/.gitignore\n/.ports-*\n", { flag: "wx" }));
    rmSync(this.#linkOf(firstPort), { force: true });
    symlinkSync(file, this.#linkOf(firstPort));
  }

  release(firstPort: number, file: string): void {
    if (this.#targetOf(firstPort) === file) rmSync(this.#linkOf(firstPort), { force: true });
    this.#unbind(firstPort);
  }

  #unbind(firstPort: number): void {
    this.#sockets.get(firstPort)?.close();
    this.#sockets.delete(firstPort);
  }

  #linkOf(firstPort: number): string {
    return join(this.#root, `.ports-${firstPort}`);
  }

  #targetOf(firstPort: number): string | undefined {
    return unlessFailing(() => readlinkSync(this.#linkOf(firstPort)));
  }

  #isLinked(firstPort: number): boolean {
    const file = this.#targetOf(firstPort);
    if (file === undefined) return false;
    // Another user's file cannot be examined, and may exist.
    return unlessFailing(() => lstatSync(file, { throwIfNoEntry: false }) !== undefined) ?? true;
  }
}

async function isRangeFree(firstPort: number): Promise<boolean> {
  for (let port = firstPort; port < firstPort + PORTS_PER_WORKTREE; port += 1) {
    for (const address of LOOPBACK_ADDRESSES) if (await isInUse(port, address)) return false;
  }
  return true;
}

async function isInUse(port: number, address: string): Promise<boolean> {
  const server = createServer((connection) => connection.destroy());
  try {
    await once(server.listen(port, address), "listening");
  } catch (thrown) {
    // The machine may have no IPv6.
    return systemCode(thrown) === "EADDRINUSE";
  }
  await once(server.close(), "close");
  return false;
}
