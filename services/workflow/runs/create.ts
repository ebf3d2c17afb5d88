/**
 * Stores a new run, for a caller or for another run.
 *
 * Invariants
 * 1. A run exists once its row does. The row is written last, so a host never sees a run without its program.
 * 2. Every write is create-only, and a run that another run starts has an id derived from that run. Repeating the
 *    creation after a crash therefore finishes creating the same run.
 */
import { hash } from "node:crypto";
import { isConflict, retryOnConflict } from "../../../shared/core/broker/errors.ts";
import { type JournalEntry, type Pins, resolvePins } from "../../../shared/workflows/language/index.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { encodeToken } from "../../../shared/core/contract/principals.ts";
import type { LifecycleRef, RunCeiling } from "../../../shared/identity/rows/runs.ts";
import { FIRST_CLAIM, type RunSpec, runRecordKey } from "../../../shared/workflows/rows/records.ts";
import { type PostsRow, type ProgramRow, type RunRow, workflowKey } from "../../../shared/workflows/rows/runs.ts";
import type { HostContext } from "../context.ts";
import { readJournal } from "../store/journal-reader.ts";
import type { CreatedRun, StoredProgram } from "../store/programs.ts";
import { beginRunSpan } from "../tracing.ts";
import { lastPost } from "../store/store.ts";
import { APPLICATION } from "../application.ts";
import { admitRun, checkAdmission } from "./admission.ts";
import { type LoadedRun, loadRun } from "./loaded-run.ts";

export const RUN_ID_LENGTH = 16;

export const derivedRunId = (...parts: string[]): string =>
  encodeToken(hash("sha256", JSON.stringify(parts), "buffer"), RUN_ID_LENGTH);

type Contents = {
  readonly program: ProgramRow;
  readonly pins: Pins;
  readonly starter: LifecycleRef;
  /** Without it, the ceiling is the starter's current grant. */
  readonly ceiling?: RunCeiling;
  /** A fork's first entries. */
  readonly entries?: readonly JournalEntry[] | undefined;
  readonly posts?: PostsRow | undefined;
};

export function assertCapacity({ table, settings }: HostContext): void {
  if (table.unfinished() < settings.maxRuns) return;
  throw notExecuted(
    ErrorCode.ResourceExhausted,
    `the space already has ${settings.maxRuns} unfinished runs`,
    "cancel runs that you no longer need, or raise COTAL_WORKFLOW_MAX_RUNS",
  );
}

export async function createRun(host: HostContext, row: RunRow, contents: Contents): Promise<void> {
  const { runId, createdAt, forkedFrom } = row;
  const { program, starter, ceiling, entries, posts } = contents;
  const { workflow, records } = host.store;
  const { revision, ...pins } = contents.pins;
  const spec: RunSpec = { v: 1, run: runId, pins, createdAt, forkedFrom };
  row.revision = revision;
  Object.assign(row, APPLICATION?.describeRun(program.input));
  const [postsAfter, admission] = await Promise.all([
    row.postsAfter ?? (forkedFrom === undefined ? lastPost(host.store) : undefined),
    admitRun(host, { runId, starter, ...(ceiling && { ceiling }) }),
  ]);
  row.postsAfter = postsAfter;
  const [programRevision, specRevision] = await Promise.all([
    workflow.tryCreate(workflowKey.program(runId, row.programHash), program),
    records.tryCreate(runRecordKey("run", runId, "spec"), spec),
    posts && workflow.tryCreate(workflowKey.posts(runId), posts),
  ]);
  // If an earlier attempt has stored any of these, its values count, and the driver must read them.
  const isAllOwn = admission !== undefined && programRevision !== undefined && specRevision !== undefined;
  if (entries === undefined && isAllOwn && row.host === host.id) {
    // The driver gets a copy, exactly as later drivers will read it.
    const copy = JSON.parse(JSON.stringify(program)) as StoredProgram;
    await createClaimed(host, row, { program: copy, spec: { value: spec, revision: specRevision }, admission });
  } else {
    if (entries !== undefined) row.fencingToken = await retryOnConflict(3, () => copyJournal(host, row, entries));
    await host.table.create(row);
  }
  host.telemetry.started(runId);
}

/** If this host has no free slot, `created` is dropped, and the run is later claimed and read like any other. */
async function createClaimed(host: HostContext, row: RunRow, created: CreatedRun): Promise<void> {
  host.created.set(row.runId, created);
  try {
    await host.table.create({ ...row, fencingToken: FIRST_CLAIM });
  } finally {
    host.created.delete(row.runId);
  }
}

/** Creates a child or a continuation, with the starter, requester, ceiling, language and budget of the run `from`. */
export async function createLinkedRun(
  { host, row: from, admission, spec }: LoadedRun,
  fields: Pick<RunRow, "runId" | "name"> & Partial<RunRow>,
  { program, posts }: Pick<Contents, "program" | "posts">,
): Promise<void> {
  const { runId, name } = fields;
  const { startedBy, starterUid, requester } = from;
  const programHash = host.compile(program.source, name, spec.pins.languageVersion).hash;
  await checkAdmission(host.store, admission);
  const [createdAt, trace] = [host.now(), beginRunSpan(from.trace?.traceparent)];
  // The clean-ups of a cancelled run are outside its budget, which may have been denied.
  const budget = (host.table.cached(from.runId) ?? from).end === undefined ? from.budget : undefined;
  const row: RunRow = {
    v: 1,
    budget,
    startedBy,
    starterUid,
    requester,
    createdAt,
    programHash,
    trace,
    fencingToken: 0,
    ...fields,
  };
  const seed = derivedRunId(spec.pins.seed, fields.continuedFrom === undefined ? (fields.parent?.step ?? "") : "");
  const pins = resolvePins(runId, createdAt, { seed, languageVersion: spec.pins.languageVersion });
  try {
    await createRun(host, row, { program, pins, posts, starter: admission.caller, ceiling: admission.ceiling });
  } catch (error) {
    const existing = isConflict(error) ? await host.table.read(runId) : undefined;
    if (existing === undefined) throw error;
    // Another driver was faster. If the run has even finished, admitting it here has revived its identity.
    if (existing.cleanedUp === true) await host.identities.retire({ runId });
  }
}

/** Copies a fork's entries to its journal, except those that an earlier attempt copied. Returns the fencing token. */
async function copyJournal(host: HostContext, row: RunRow, entries: readonly JournalEntry[]): Promise<number> {
  const { activation, entries: copied } = await readJournal(host.store, row.runId);
  const lastToken = activation?.fencingToken ?? 0;
  if (copied.length >= entries.length) return lastToken;
  const run = await loadRun(host, { ...row, fencingToken: lastToken + 1 });
  try {
    const { stored, append } = await run.journal();
    for (const entry of entries.slice(stored.entries.length)) await append(entry);
    return lastToken + 1;
  } finally {
    await run.close();
  }
}
