/**
 * Stores a runner's state as a snapshot, `turns.json`, and a journal with one line for each later save. Compaction replaces
 * the snapshot and removes the journal.
 *
 * Invariants
 * 1. After a kill or a power cut, the files have the state of the last `save` that returned, or a later one.
 * 2. The journal's first line is the digest of its snapshot, and it is ignored beside any other.
 * 3. After a compaction, the files have only the current state. Erasure depends on that.
 * 4. One process writes at a time, and its first save compacts. So nothing is appended to a line that was cut short.
 */
import { createHash } from "node:crypto";
import { appendFileSync, existsSync } from "node:fs";
import { join } from "node:path";
import { systemCode } from "../../../../shared/core/contract/errors.ts";
import { flushFile, flushFolder, removeDurably } from "../../../../shared/core/durable-files.ts";
import { AgentFile, flushInBackground, parseOwn, readOptional, replaceFile } from "../files.ts";
import { type Changes, type Fields, applyChanges, copyFields, findChanges } from "./changes.ts";

/** A journal is compacted when it is this many times as long as its snapshot, unless it is still short. */
const MAX_GROWTH = 8;
const SHORT_JOURNAL_LENGTH = 256 * 1024;
/** It is also compacted after a millisecond for each character of the snapshot, which costs at most 1 KB a second. */
const COMPACTION_DELAY = { minMs: 2000, maxMs: 600_000 };

/** `state` is what a reader of the files would get. */
type Written = { state: Fields; readonly snapshotDigest: string; readonly snapshotLength: number; length: number };

const digestOf = (snapshot: string): string => createHash("sha256").update(snapshot).digest("hex");

/** It may be called while another process writes. Returns undefined if nothing has been saved. */
export function readJournaled(dir: string): Fields | undefined {
  // In this order, a compaction between the two reads gives the newer snapshot.
  const [digest, ...lines] = readOptional(join(dir, AgentFile.TurnsJournal)).split("\n");
  const snapshot = readOptional(join(dir, AgentFile.Turns));
  let state = parseOwn<Fields>(snapshot);
  if (state === undefined || digest !== digestOf(snapshot)) return state;
  for (const line of lines) {
    const changes = parseOwn<Changes>(line);
    // Each line depends on those before it.
    if (changes === undefined) break;
    state = applyChanges(state, changes);
  }
  return state;
}

/** Leaves only the snapshot, unless that cannot be written. Call it when nothing more will be saved. */
export function compactJournal(dir: string): void {
  const state = existsSync(join(dir, AgentFile.TurnsJournal)) ? readJournaled(dir) : undefined;
  if (state !== undefined) new Journal(dir).tryCompact(state);
}

export class Journal {
  readonly #dir: string;
  /** Undefined before the first write, and after one that has failed. */
  #written: Written | undefined;
  #timer: NodeJS.Timeout | undefined;
  #isFlushed = true;
  readonly #minDelayMs: number;

  /** `minDelayMs` is the shortest time from a change to its compaction. */
  constructor(dir: string, minDelayMs = COMPACTION_DELAY.minMs) {
    this.#dir = dir;
    this.#minDelayMs = minDelayMs;
  }

  save(state: Fields): void {
    this.append(state);
    if (this.#isFlushed) return;
    const written = this.#written;
    this.#written = undefined;
    flushFile(join(this.#dir, AgentFile.TurnsJournal));
    this.#written = written;
    this.#isFlushed = true;
  }

  /** Makes what has been appended durable, without blocking the process. */
  async flush(): Promise<void> {
    if (this.#isFlushed) return;
    await flushInBackground(join(this.#dir, AgentFile.TurnsJournal)).catch((thrown: unknown) => {
      // A compaction has stored it meanwhile.
      if (systemCode(thrown) === "ENOENT") return;
      this.#written = undefined;
      throw thrown;
    });
  }

  /** Cancels the pending compaction. */
  close(): void {
    clearTimeout(this.#timer);
  }

  /** Like `save`, but the change survives a power cut only after the next `save`, `flush` or `compact`. */
  append(state: Fields): void {
    const written = this.#written;
    if (written === undefined || isLong(written)) return this.compact(state);
    const changes = findChanges(written.state, state);
    const line = JSON.stringify(changes);
    if (line === "{}") return;
    const text = written.length === 0 ? `${written.snapshotDigest}\n${line}\n` : `${line}\n`;
    this.#written = undefined;
    this.#isFlushed = false;
    appendFileSync(join(this.#dir, AgentFile.TurnsJournal), text, { mode: 0o600 });
    if (written.length === 0) flushFolder(this.#dir);
    written.state = applyChanges(written.state, changes);
    written.length += text.length;
    this.#written = written;
    this.#timer ??= this.#compactLater(written);
  }

  compact(state: Fields): void {
    clearTimeout(this.#timer);
    this.#timer = undefined;
    this.#written = undefined;
    const snapshot = JSON.stringify(state);
    replaceFile(join(this.#dir, AgentFile.Turns), snapshot);
    removeDurably(join(this.#dir, AgentFile.TurnsJournal));
    this.#isFlushed = true;
    this.#written = {
      state: copyFields(state),
      snapshotDigest: digestOf(snapshot),
      snapshotLength: snapshot.length,
      length: 0,
    };
  }

  /** For a state that the files already have. */
  tryCompact(state: Fields): void {
    try {
      this.compact(state);
    } catch {
      // The files are still valid. The next save compacts again, and throws if the fault lasts.
    }
  }

  /** Removes the text of finished messages from the files of an agent that has become idle. */
  #compactLater(written: Written): NodeJS.Timeout {
    const delayMs = Math.min(Math.max(written.snapshotLength, this.#minDelayMs), COMPACTION_DELAY.maxMs);
    return setTimeout(() => this.tryCompact(written.state), delayMs).unref();
  }
}

const isLong = ({ length, snapshotLength }: Written): boolean =>
  length > Math.max(SHORT_JOURNAL_LENGTH, MAX_GROWTH * snapshotLength);
