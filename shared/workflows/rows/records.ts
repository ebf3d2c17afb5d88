/** The wire records of a workflow run (§14): their keys, their schemas and the journal's fencing rule. */
import { z } from "zod";
import { spaceSubjects } from "../../core/contract/subjects.ts";
import { form } from "../../endpoints/contract/wire/forms.ts";
import { EndpointName } from "../../endpoints/contract/wire/names.ts";
import { LifecycleRef, RunCeiling } from "../../identity/rows/runs.ts";

const count = z.int().nonnegative();
const ID = form("id");

/** Returns `id` if it is one subject token, and otherwise throws `bad-request`. */
export const idToken = (id: string): string => ID.write({ id }).join("");

/** `wfj` stands for workflow journal. */
export const journalSubject = (space: string, runId: string): string =>
  `${spaceSubjects(space).prefix}.wfj.${idToken(runId)}`;

export const replayConsumer = (runId: string, takeoverId: string): string =>
  `wfj_${idToken(runId)}_${idToken(takeoverId)}`;

/** Where a workflow host answers other hosts' liveness checks, in the store account. */
export const hostPingSubject = (space: string, host: string): string => `${spaceSubjects(space).prefix}.wfhost.${host}`;

/** The prefix under which a host receives the answers to its own checks. */
export const hostReplySubject = (space: string, host: string): string => `${hostPingSubject(space, host)}.reply`;

export const RUN_RECORD_KINDS = ["run", "notice", "migration"] as const;

/** A key, or with wildcard tokens a filter, in the records bucket. */
export const runRecordKey = (kind: (typeof RUN_RECORD_KINDS)[number], ...tokens: readonly string[]): string =>
  [kind, EndpointName.Workflow, ...tokens].join(".");

export const RunSpec = z.strictObject({
  v: z.literal(1),
  run: z.string(),
  pins: z.strictObject({
    seed: z.string(),
    startedAt: count,
    /** Units of computation between yields to the event loop. */
    yieldEvery: count,
    /** Units of computation in total. */
    stepBudget: count,
    /** Limits the number of steps in the journal. */
    effectCeiling: count,
    languageVersion: z.string(),
  }),
  createdAt: count,
  forkedFrom: z.strictObject({ run: z.string(), step: z.string() }).optional(),
});
export type RunSpec = z.infer<typeof RunSpec>;

/** The workflow host process that drives a run (`holder` is its instance id), and the fencing token of its claim. */
const Driver = z.strictObject({ holder: z.string(), epoch: count, fencingToken: count });
export type Driver = z.infer<typeof Driver>;

/** The fencing token of a run's first driver. */
export const FIRST_CLAIM = 1;

export const RunStatus = Driver.extend({
  v: z.literal(1),
  /** KV revision of the run's `RunSpec` record. */
  observedSpecRevision: count,
  /** `released`: the run is unfinished, and its last driver has stopped executing it. */
  state: z.enum(["running", "released", "completed", "failed"]),
  /** The highest journal record number (`n`) known to be stored. A journal that ends below it has lost records. */
  journalHigh: z.int().min(-1),
  at: count,
});
export type RunStatus = z.infer<typeof RunStatus>;

/** The journal record with which a host takes over a run. `replayedTo` is the last stream sequence that it read. */
export const Activation = Driver.extend({
  v: z.literal(1),
  kind: z.literal("activation"),
  run: z.string(),
  n: count,
  replayedTo: count,
  at: count,
});
export type Activation = z.infer<typeof Activation>;

/** A higher fencing token takes over. An equal one must come from the same process. */
export function mayActivate(next: Driver, current: Driver | undefined): boolean {
  if (current === undefined || next.fencingToken > current.fencingToken) return true;
  return next.fencingToken === current.fencingToken && next.holder === current.holder && next.epoch === current.epoch;
}

/** Who started a run and the most that it may do. `identity` is the lifecycle that the run acts as. */
export const Admission = z.strictObject({
  version: z.literal(1),
  space: z.string(),
  endpoint: z.literal(EndpointName.Workflow),
  runId: z.string(),
  instanceId: z.string(),
  caller: LifecycleRef,
  identity: LifecycleRef,
  ceiling: RunCeiling,
  /** `issued`: from the starter's grant, as of that revision of its actor row. `operator`: resumed after a restore. */
  provenance: z.discriminatedUnion("kind", [
    z.strictObject({ kind: z.literal("issued"), ref: LifecycleRef, resolvedRevision: count }),
    z.strictObject({ kind: z.literal("operator"), by: z.string(), reason: z.string() }),
  ]),
  admittedAt: count,
});
export type Admission = z.infer<typeof Admission>;

/** Keys in the admission bucket. A restore moves each admission to `restored`, where it grants nothing. */
export const admissionKey = (family: "admission" | "revoked" | "restored", runId: string): string =>
  `${family}.v1.${EndpointName.Workflow}.${idToken(runId)}`;
