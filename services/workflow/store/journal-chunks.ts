/**
 * Chunks are compressed copies of the older parts of a long journal. A journal is read again each time its run is
 * loaded, and reading a chunk costs a fraction of reading its records one message at a time.
 *
 * Invariants
 * 1. A chunk holds only acknowledged records, is keyed by the ordinal of its first record, and never changes.
 * 2. Chunks are only a cache. A reader follows them from ordinal 0, and reads the stream from where they end.
 */
import { deflateSync, inflateSync } from "node:zlib";
import { z } from "zod";
import type { JournalEntry } from "../../../shared/workflows/language/types.ts";
import { Activation } from "../../../shared/workflows/rows/records.ts";
import { workflowKey } from "../../../shared/workflows/rows/runs.ts";
import type { Store } from "./store.ts";

const CHUNK_BYTES = 128 * 1024;

export type Journal = {
  readonly entries: JournalEntry[];
  /** The latest takeover. */
  activation?: Activation | undefined;
  /** The ordinal of the last record, or -1. Records (step entries and activations) are numbered from 0. */
  high: number;
  /** The stream sequence of the last record, or 0. */
  lastSeq: number;
  /** The uncompressed size of all records. */
  bytes: number;
  /** How much of the above has been copied to chunks. */
  chunked: { readonly entries: number; readonly high: number; readonly bytes: number };
};

/** The journal's position at the end of the chunk, and the chunk's entries as deflated JSON in base64. */
const Chunk = z.object({
  activation: Activation.optional(),
  high: z.int(),
  lastSeq: z.int(),
  bytes: z.int(),
  data: z.string(),
});

export const emptyJournal = (lastSeq = 0): Journal => ({
  entries: [],
  high: -1,
  lastSeq,
  bytes: 0,
  chunked: { entries: 0, high: -1, bytes: 0 },
});

export async function readChunks({ workflow }: Store, runId: string): Promise<Journal> {
  const journal = emptyJournal();
  for (;;) {
    const chunk = await workflow.read(workflowKey.chunk(runId, journal.high + 1), Chunk);
    if (chunk === undefined) return journal;
    const { data, ...position } = chunk.value;
    const entries = JSON.parse(inflateSync(Buffer.from(data, "base64")).toString()) as JournalEntry[];
    for (const entry of entries) journal.entries.push(entry);
    markChunked(Object.assign(journal, position));
  }
}

/** Writes the next chunk in the background, once enough has been appended. A failure only makes later reads slower. */
export function writeChunkIfDue({ workflow }: Store, runId: string, journal: Journal): void {
  if (journal.bytes - journal.chunked.bytes < CHUNK_BYTES) return;
  const { entries, chunked, ...position } = journal;
  const data = deflateSync(JSON.stringify(entries.slice(chunked.entries)), { level: 1 }).toString("base64");
  workflow.tryCreate(workflowKey.chunk(runId, chunked.high + 1), { ...position, data }).catch(() => undefined);
  markChunked(journal);
}

function markChunked(journal: Journal): void {
  journal.chunked = { entries: journal.entries.length, high: journal.high, bytes: journal.bytes };
}
