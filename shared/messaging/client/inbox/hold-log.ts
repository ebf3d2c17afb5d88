/**
 * Lists in a local file which messages a reader holds. If its process is killed, the actor's next session on this machine
 * returns them to the broker, which would otherwise wait for the whole ack wait. The broker cannot decide this, because a
 * closed connection does not show that the handler has stopped.
 *
 * Invariants
 * 1. A log is used only if its process is known to be dead, and only once. A frozen process keeps its messages.
 * 2. A message is returned only while its ack wait lasts. After that, another holder may be working on it.
 * 3. For the same reason, an entry is withdrawn before its reader returns the message. An acknowledged one can stay,
 *    because the broker ignores its return.
 * 4. If a log cannot be written or read, its messages wait for the ack wait.
 */
import { randomUUID } from "node:crypto";
import {
  closeSync,
  ftruncateSync,
  lstatSync,
  mkdirSync,
  openSync,
  readFileSync,
  readdirSync,
  readlinkSync,
  unlinkSync,
  writeSync,
} from "node:fs";
import { hostname, tmpdir } from "node:os";
import { join } from "node:path";
import { digestOf } from "../../../core/contract/canonical.ts";

/** One start of a managed agent. Its manager has ended all processes of the earlier starts. */
export type AgentLaunch = {
  /** Differs for each start. It has no dot. */
  readonly id: string;
  /** The same for all starts. It is created when it is first needed. */
  readonly directory: string;
};

export type HoldLog = {
  /** Records that the broker gives the message to nobody else until this time, in epoch milliseconds. */
  readonly add: (seq: number, ackSubject: string, until: number) => void;
  readonly remove: (seq: number, isAcknowledged: boolean) => void;
  /** Returns the ack subjects of the messages that dead processes still hold, and deletes their logs. */
  readonly takeAbandoned: () => string[];
  readonly close: () => void;
};

const MAX_BYTES = 64 * 1024;
/** Longer than any ack wait. */
const STALE_MS = 3600_000;

/** `reader` is the same for the successive sessions of one actor on one consumer, and for no others. */
export function openHoldLog(reader: string, launch: AgentLaunch | undefined): HoldLog {
  const directory = launch?.directory ?? join(tmpdir(), `cotal-holds-${process.getuid?.() ?? "user"}`);
  const [key, scope] = [shortDigest(reader), launch?.id ?? pidScope()];
  const path = join(directory, `${key}.${scope}.${process.pid}.${randomUUID()}`);
  const lines = new Map<number, string>();
  let unwritten = "";
  let file: number | undefined;
  let size = 0;
  let isClosed = false;

  const close = (): void => {
    isClosed = true;
    const opened = file;
    file = undefined;
    if (opened === undefined) return;
    attempt(() => unlinkSync(path));
    attempt(() => closeSync(opened));
  };
  const append = (text: string): void => {
    if (file === undefined) {
      mkdirSync(directory, { recursive: true, mode: 0o700 });
      if (!isPrivate(directory)) return close();
      file = openSync(path, "ax", 0o600);
    }
    const isFull = size > MAX_BYTES + lines.size * 256;
    if (isFull) ftruncateSync(file, (size = 0));
    const added = isFull ? [...lines.values()].join("") : text;
    size += added.length;
    if (writeSync(file, added) !== added.length) close();
  };
  const flush = (): void => {
    const text = unwritten;
    unwritten = "";
    try {
      if (text !== "" && !isClosed) append(text);
    } catch {
      close();
    }
  };
  const takeLog = (name: string): string[] => {
    const [itsKey, itsScope, pid] = name.split(".");
    const isDead = launch === undefined ? itsScope === scope && !isRunning(Number(pid)) : itsScope !== scope;
    const itsPath = join(directory, name);
    if (itsKey !== key || !isDead) {
      if ((isDead || itsScope !== scope) && Date.now() - lstatSync(itsPath).mtimeMs > STALE_MS) unlinkSync(itsPath);
      return [];
    }
    const text = readFileSync(itsPath, "utf8");
    // Of two sessions that start together, only one succeeds in this.
    unlinkSync(itsPath);
    return heldSubjects(text);
  };

  return {
    add: (seq, ackSubject, until) => {
      const line = `${seq} ${Math.floor(until)} ${ackSubject}\n`;
      lines.set(seq, line);
      // One write for all the messages of a socket read, and before their handlers start.
      if (unwritten === "") queueMicrotask(flush);
      unwritten += line;
    },
    remove: (seq, isAcknowledged) => {
      if (!lines.delete(seq) || isAcknowledged) return;
      unwritten += `${seq} 0 -\n`;
      flush();
    },
    takeAbandoned: () => {
      const names = attempt(() => (isPrivate(directory) ? readdirSync(directory) : [])) ?? [];
      return names.flatMap((name) => attempt(() => takeLog(name)) ?? []);
    },
    close,
  };
}

/** A later line replaces an earlier one of its sequence. The kill may have cut the last one short. */
function heldSubjects(text: string): string[] {
  const entries = text
    .split("\n")
    .slice(0, -1)
    .map((line) => line.split(" "));
  const latest = new Map(entries.map(([seq, until, subject = ""]) => [seq, { until: Number(until), subject }]));
  return [...latest.values()].filter(({ until }) => Date.now() < until).map(({ subject }) => subject);
}

/** Process ids mean the same only within one scope. On Linux, each container has its own. */
function pidScope(): string {
  if (process.platform !== "linux") return shortDigest(hostname());
  const read = (): string =>
    readFileSync("/proc/sys/kernel/random/boot_id", "utf8") + readlinkSync("/proc/self/ns/pid");
  return shortDigest(attempt(read) ?? randomUUID());
}

/** Also true if another process has the id by now. */
function isRunning(pid: number): boolean {
  try {
    return process.kill(pid, 0);
  } catch (error) {
    return (error as NodeJS.ErrnoException).code !== "ESRCH";
  }
}

/** Another user could have made the directory first. */
function isPrivate(directory: string): boolean {
  const stats = lstatSync(directory);
  if (process.getuid === undefined) return stats.isDirectory();
  return stats.isDirectory() && stats.uid === process.getuid() && (stats.mode & 0o077) === 0;
}

const shortDigest = (text: string): string => digestOf(new TextEncoder().encode(text)).slice(-24);

/** Invariant 4. */
function attempt<T>(action: () => T): T | undefined {
  try {
    return action();
  } catch {
    return undefined;
  }
}
