/** An agent's transcript: JSON lines in two files of about 1 MiB each, of which the older is overwritten. */
import { appendFileSync, renameSync, statSync } from "node:fs";
import { join } from "node:path";
import { stripVTControlCharacters } from "node:util";
import { keepStart } from "../../../shared/core/contract/shorten.ts";
import type { TranscriptEntry } from "./control/protocol.ts";
import { AgentFile, parseOwn, readOptional } from "./files.ts";
import { type Redactor, createRedactor } from "./secrets/redact.ts";
import { LRUCache } from "lru-cache";
import { upToEntries } from "../../../shared/core/cache-limit.ts";

export const MAX_FILE_BYTES = 1024 * 1024;
const MAX_ENTRY_LENGTH = 8192;
const MAX_ADDED_SECRETS = 32;
const MAX_TAGGED_THREADS = 1000;
const CONTROL_CHARACTERS = /[^\P{Cc}\n]/gu;

type AddEntry = (
  kind: TranscriptEntry["kind"],
  text: string,
  fields?: Pick<TranscriptEntry, "tokens" | "approval">,
) => void;

/** Whom an entry is for. */
export type EntrySubject = Pick<TranscriptEntry, "request" | "requester"> & { readonly tags: readonly string[] };

export type Transcript = Redactor & {
  /** The entry is written on the next turn of the event loop. */
  readonly add: AddEntry;
  /** Returns a transcript whose entries get the tags of that conversation's latest turn. Undefined is the main one. */
  readonly ofThread: (thread: string | undefined) => Transcript;
  /** Call when a turn starts. Until the returned function is called, entries that name no conversation get its tags too. */
  readonly beginTurn: (thread: string | undefined, subject: () => EntrySubject) => () => void;
  readonly flush: () => void;
  /** Also hides a secret that was obtained later, such as a renewed token. Only the latest ones are remembered. */
  readonly addSecret: (secret: string) => void;
  /** Removes secrets and control characters from an agent's text, and marks where it cuts a longer one. */
  readonly clean: (text: string, maxLength?: number) => string;
  readonly watch: (listener: (entry: TranscriptEntry) => void, signal: AbortSignal) => void;
};

/** `secrets` are values that must not be recorded, such as the agent's API key. Nothing is written after `ended`. */
export function openTranscript(dir: string, secrets: readonly string[], ended?: AbortSignal): Transcript {
  const path = join(dir, AgentFile.Transcript);
  const listeners = new Set<(entry: TranscriptEntry) => void>();
  const pending: TranscriptEntry[] = [];
  let seq = readTranscript(dir, { limit: 1 })[0]?.seq ?? 0;
  let bytes = statSync(path, { throwIfNoEntry: false })?.size ?? 0;

  const known = [...secrets];
  const redactor = createRedactor(known);
  const clean: Transcript["clean"] = (text, maxLength = MAX_ENTRY_LENGTH) => {
    const plain = stripVTControlCharacters(text).replaceAll("\t", "  ").replace(CONTROL_CHARACTERS, "");
    // Redact first, because a part of a secret might not be recognised.
    return shorten(redactor.redactWords(plain).trimEnd(), maxLength);
  };
  /** Writes as many of the entries as fit into the current file, and removes them from the list. */
  const writeSome = (entries: TranscriptEntry[]): void => {
    if (bytes >= MAX_FILE_BYTES) {
      renameSync(path, join(dir, AgentFile.OlderTranscript));
      bytes = 0;
    }
    const lines: string[] = [];
    for (const entry of entries) {
      // The leading line break separates the entry from one that a crash cut short.
      const line = `\n${JSON.stringify(entry)}`;
      lines.push(line);
      bytes += Buffer.byteLength(line);
      if (bytes >= MAX_FILE_BYTES) break;
    }
    appendFileSync(path, lines.join(""), { mode: 0o600 });
    for (const entry of entries.splice(0, lines.length)) for (const listener of listeners) listener(entry);
  };
  const flush = (): void => {
    const entries = pending.splice(0).map((entry) => ({ ...entry, text: clean(entry.text) }));
    if (ended?.aborted === true) return;
    while (entries.length > 0) writeSome(entries);
  };
  const latestTurns = new LRUCache<string, () => EntrySubject>(upToEntries(MAX_TAGGED_THREADS));
  const runningTurns = new Set<() => EntrySubject>();
  const addWith =
    (currentSubjects: () => readonly EntrySubject[], thread?: string): AddEntry =>
    (kind, text, fields) => {
      if (text.trim() === "") return;
      const subjects = currentSubjects();
      const tags = [...new Set(subjects.flatMap((subject) => subject.tags))];
      const { request, requester } = (subjects.length === 1 && subjects[0]) || {};
      const entry = {
        seq: (seq += 1),
        at: Date.now(),
        kind,
        text,
        ...fields,
        request,
        requester,
        ...(tags.length > 0 && { tags }),
      };
      if (pending.push(thread === undefined ? entry : { ...entry, thread }) === 1) setImmediate(flush);
    };
  const transcript: Transcript = {
    add: addWith(() => Array.from(runningTurns, (subject) => subject())),
    ofThread: (thread = "") => ({
      ...transcript,
      add: addWith(() => [latestTurns.get(thread)?.() ?? []].flat(), thread),
    }),
    beginTurn: (thread = "", subject) => {
      latestTurns.set(thread, subject);
      runningTurns.add(subject);
      return () => {
        runningTurns.delete(subject);
        // The function would keep the turn's messages in memory.
        const final = subject();
        latestTurns.set(thread, () => final);
      };
    },
    flush,
    addSecret: (secret) => {
      if (known.includes(secret)) return;
      if (known.push(secret) > secrets.length + MAX_ADDED_SECRETS) known.splice(secrets.length, 1);
    },
    clean,
    ...redactor,
    watch: (listener, signal) => {
      listeners.add(listener);
      signal.addEventListener("abort", () => listeners.delete(listener), { once: true });
    },
  };
  return transcript;
}

/** Leaves out the fields that only an erasure or a handover needs. */
export function withoutTags<E extends Pick<TranscriptEntry, "tags" | "thread" | "approval">>(
  entry: E,
): Omit<E, "tags" | "thread" | "approval"> {
  const { tags: _tags, thread: _thread, approval: _approval, ...shown } = entry;
  return shown;
}

export function shorten(text: string, maxLength: number): string {
  return keepStart(text, maxLength, `… (cut from ${text.length} characters)`);
}

export type TranscriptRange = { readonly after?: number | undefined; readonly limit: number };

/** Returns the first `limit` entries after the sequence number `after`, or without it the last `limit` entries. */
export function readTranscript(dir: string, { after, limit }: TranscriptRange): TranscriptEntry[] {
  const entries: TranscriptEntry[] = [];
  for (const entry of newestFirst(dir)) {
    if (after === undefined ? entries.length >= limit : entry.seq <= after) break;
    // A file that is rotated between the two reads is read twice.
    if (entry.seq < (entries.at(-1)?.seq ?? Infinity)) entries.push(entry);
  }
  return entries.toReversed().slice(0, limit);
}

function* newestFirst(dir: string): Generator<TranscriptEntry> {
  for (const name of [AgentFile.Transcript, AgentFile.OlderTranscript]) {
    for (const line of readOptional(join(dir, name)).split("\n").toReversed()) {
      const entry = parseOwn<TranscriptEntry>(line);
      if (entry !== undefined) yield entry;
    }
  }
}

/** Returns a function that records a stream's text in whole lines, so that a secret is not split across entries. */
export function outputRecorder(transcript: Transcript): (chunk: string) => void {
  let rest = "";
  return (chunk) => {
    rest += chunk;
    for (;;) {
      const end = rest.lastIndexOf("\n", MAX_ENTRY_LENGTH) + 1 || (rest.length > MAX_ENTRY_LENGTH ? rest.length : 0);
      if (end === 0) return;
      transcript.add("output", rest.slice(0, end));
      rest = rest.slice(end);
    }
  };
}
