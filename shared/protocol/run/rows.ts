/**
 * Keys and rows of the workflow bucket. It holds what hosts need beyond the specification's run records (`records.ts`):
 * which host drives each run, and programs, outputs, logs and schedules.
 */
import { z } from "zod";
import { digestHex } from "../base/canonical.ts";
import { idToken } from "./records.ts";
import { RunError, RunLogLine, RunSummary, Schedule } from "./shapes.ts";

const count = z.int().nonnegative();

export const workflowKey = {
  /**
   * The key filters that a backup includes. Chunks, which are compressed copies of parts of a journal, are left out,
   * because they name stream sequences that a restore changes.
   */
  families: ["state.*", "data.>", "start.*", "schedule.>"],
  states: "state.*",
  state: (runId: string) => `state.${idToken(runId)}`,
  data: (runId: string) => `data.${idToken(runId)}.>`,
  program: (runId: string, hash: string) => `data.${idToken(runId)}.program.${digestHex(hash)}`,
  output: (runId: string, hash: string) => `data.${idToken(runId)}.output.${digestHex(hash)}`,
  retry: (runId: string, requestId: string) => `data.${idToken(runId)}.retry.${idToken(requestId)}`,
  log: (runId: string) => `data.${idToken(runId)}.log`,
  chunks: (runId: string) => `chunk.${idToken(runId)}.*`,
  chunk: (runId: string, firstOrdinal: number) => `chunk.${idToken(runId)}.${firstOrdinal}`,
  start: (id: string) => `start.${id}`,
  schedulesOf: (owner: string) => `schedule.${owner}.*`,
  schedule: (owner: string, name: string) => `schedule.${owner}.${idToken(name)}`,
} as const;

/** Selects stored messages after the sequence `after`. `post` narrows them to valid channel posts. */
export const Watch = z.object({
  stream: z.string(),
  filter: z.string(),
  after: count,
  post: z.object({ from: z.string().optional(), contains: z.string().optional() }).optional(),
});
export type Watch = z.infer<typeof Watch>;

/** When a waiting run must be loaded again: at the time `at`, or once any watched message exists. */
export const Wake = z.object({ at: z.number().optional(), watches: z.array(Watch).optional() });
export type Wake = z.infer<typeof Wake>;

export const RunEnd = z.object({
  state: z.enum(["completed", "failed", "cancelled"]),
  at: count,
  error: RunError.optional(),
  by: z.string().optional(),
});
export type RunEnd = z.infer<typeof RunEnd>;

/** Decides who drives a run and how it ended. Every change is a compare-and-set. */
export const RunRow = z.looseObject({
  ...RunSummary.omit({ state: true, endedAt: true, error: true, cancelledBy: true }).shape,
  v: z.literal(1),
  /** Distinguishes the starter from a later actor of the same name. */
  starterUid: z.string(),
  /** The run's `revision` pin. The specification's record of the other pins allows no more fields. Absent means 0. */
  revision: count.optional(),
  /** Identifies the `StartRow`, if the run was started with a key. */
  startId: z.string().optional(),
  /** The W3C trace contexts of the run's span and of the request that started it. Absent if tracing was off. */
  trace: z.object({ traceparent: z.string(), parent: z.string().optional() }).optional(),
  /** Increases each time a host claims the run. */
  fencingToken: count,
  host: z.string().optional(),
  /** When to load a run that has no host. Absent means now. */
  wake: Wake.optional(),
  /** Keeps the run unloaded until this time, while a migration is checked. */
  heldUntil: count.optional(),
  /** The latest migration. `entries` was the journal's length, and the next driver cancels the `dropped` steps. */
  migration: z.object({ id: z.string(), by: z.string(), entries: count, dropped: z.array(z.string()) }).optional(),
  /** The error that paused the run. */
  paused: RunError.optional(),
  /** Consecutive failures of hosts to make progress, and the latest cause. */
  retry: z.object({ failures: count, error: RunError }).optional(),
  /** Set by a restore, until the run has a new identity. */
  restored: z.boolean().optional(),
  end: RunEnd.optional(),
  /** True once an ended run's steps, agents and identity have been stopped. */
  cleanedUp: z.boolean().optional(),
});
export type RunRow = z.infer<typeof RunRow>;

/** Replaces the row of a pruned run, so that every host learns of it. */
export const PrunedRow = z.object({ pruned: z.string() });

export function summariseRun(row: RunRow): RunSummary {
  const { runId, name, startedBy, createdAt, programHash, schedule, forkedFrom, end, paused } = row;
  const fixed = { runId, name, startedBy, createdAt, programHash, schedule, forkedFrom };
  if (end !== undefined) return { ...fixed, state: end.state, endedAt: end.at, error: end.error, cancelledBy: end.by };
  if (paused !== undefined) return { ...fixed, state: "paused", error: paused };
  return { ...fixed, state: row.wake === undefined ? "running" : "waiting", error: row.retry?.error };
}

export const ProgramRow = z.object({ source: z.string(), input: z.unknown() });
export type ProgramRow = z.infer<typeof ProgramRow>;
export const OutputRow = z.object({ output: z.unknown() });
export const LogRow = z.object({ lines: z.array(RunLogLine) });

/** Binds a caller's start key to one run and to the digest of what was requested. */
export const StartRow = z.object({ runId: z.string(), fingerprint: z.string() });

export const ScheduleRow = Schedule.extend({ v: z.literal(1), program: ProgramRow, starterUid: z.string() });
export type ScheduleRow = z.infer<typeof ScheduleRow>;
