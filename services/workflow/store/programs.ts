/** Reads and compiles the programs of runs. */
import { LRUCache } from "lru-cache";
import type { Row } from "../../../shared/core/broker/storage/bucket.ts";
import { compile } from "../../../shared/application/language.ts";
import type { Pins, Program, RunState } from "../../../shared/workflows/language/index.ts";
import { type Json, digestOf } from "../../../shared/core/contract/canonical.ts";
import { type Admission, RunSpec, runRecordKey } from "../../../shared/workflows/rows/records.ts";
import { ProgramRow, type RunRow, workflowKey, requesterOfRun } from "../../../shared/workflows/rows/runs.ts";
import { readJournal } from "./journal-reader.ts";
import type { Store } from "./store.ts";

const CACHED_SOURCE_CHARACTERS = 1024 * 1024;

export type StoredProgram = { readonly source: string; readonly input: Json };

/** What a host has just stored for a new run, so that its first driver need not read it. */
export type CreatedRun = {
  readonly program: StoredProgram;
  readonly spec: Row<RunSpec>;
  readonly admission: Admission;
};

export function createCompiler(): (source: string, name: string, language: string) => Program {
  const cache = new LRUCache<string, Program>({ max: 256, maxSize: CACHED_SOURCE_CHARACTERS });
  return (source, name, language) => {
    const key = `${digestOf(source)} ${language} ${name}`;
    const program = cache.get(key) ?? compile(source, name, language);
    cache.set(key, program, { size: source.length + 1 });
    return program;
  };
}

export async function readProgram({ workflow }: Store, { runId, programHash }: RunRow): Promise<StoredProgram> {
  const { source, input } = (await workflow.require(workflowKey.program(runId, programHash), ProgramRow)).value;
  // The row was parsed from JSON.
  return { source, input: input as Json };
}

export const pinsOf = ({ pins }: RunSpec, { revision = 0 }: RunRow): Pins => ({ ...pins, revision });

/** Reads everything needed to replay a run without driving it. `position` is the journal's last stream sequence. */
export async function readRunState(
  store: Store,
  row: RunRow,
): Promise<RunState & StoredProgram & { readonly position: number }> {
  const { runId } = row;
  const [program, spec, { entries, lastSeq }] = await Promise.all([
    readProgram(store, row),
    store.records.require(runRecordKey("run", runId, "spec"), RunSpec),
    readJournal(store, runId),
  ]);
  return {
    ...program,
    runId,
    requester: requesterOfRun(row),
    pins: pinsOf(spec.value, row),
    journal: entries,
    position: lastSeq,
  };
}
