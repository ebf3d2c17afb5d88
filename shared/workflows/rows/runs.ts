/**
 * Keys and rows of the workflow bucket. It holds what hosts need beyond the specification's run records (`records.ts`):
 * which host drives each run, and programs, outputs, logs and schedules.
 */
import { z } from "zod";
import { digestHex } from "../../core/contract/canonical.ts";
import { BudgetRef } from "./budget.ts";
import { idToken } from "./records.ts";
import { RunError, RunLogLine, RunSummary, Schedule } from "../contract/shapes.ts";
import { withoutSourceMarks } from "./migrations/source-marks.ts";
import { Requester } from "../../requests/contract/requester.ts";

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
  posts: (runId: string) => `data.${idToken(runId)}.posts`,
  child: (runId: string, childId: string) => `data.${idToken(runId)}.child.${idToken(childId)}`,
  signal: (runId: string, topic: string, index: number) => `data.${idToken(runId)}.signal.${idToken(topic)}.${index}`,
  fork: (runId: string) => `data.${idToken(runId)}.fork`,
  descendants: (runId: string) => `data.${idToken(runId)}.descendants`,
  chunks: (runId: string) => `chunk.${idToken(runId)}.*`,
  chunk: (runId: string, firstOrdinal: number) => `chunk.${idToken(runId)}.${firstOrdinal}`,
  erasedRuns: "erased.*",
  erased: (runId: string) => `erased.${idToken(runId)}`,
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
  /** For a child run: the value that failed it. */
  thrown: z.object({ value: z.unknown(), incomplete: z.boolean() }).optional(),
  by: z.string().optional(),
  /** Marks a task or a plan that a person declined or stopped. */
  declined: z.literal(true).optional(),
  /** The run that continues this one. */
  continuedAs: z.string().optional(),
  /** Marks a run that was created to continue another, which then ended in a different way. */
  abandoned: z.boolean().optional(),
});
export type RunEnd = z.infer<typeof RunEnd>;

/** Decides who drives a run and how it ended. Every change is a compare-and-set. */
export const RunRow = z.looseObject({
  ...RunSummary.omit({
    state: true,
    endedAt: true,
    error: true,
    cancelledBy: true,
    declined: true,
    retrying: true,
    cleanUpFailed: true,
    continuedAs: true,
  }).shape,
  /** New rows have 1. Both values mean the same. */
  v: z.literal([1, 2]),
  budget: BudgetRef.optional(),
  /** Distinguishes the starter from a later actor of the same name. */
  starterUid: z.string(),
  /** Absent if it is the starter, without a thread. Read it with `requesterOfRun`. */
  requester: Requester.optional(),
  /** The run's `revision` pin. The specification's record of the other pins allows no more fields. Absent means 0. */
  revision: count.optional(),
  /** For a child run: the run at the top of its tree, and the number of levels below it. */
  tree: z.object({ root: z.string(), depth: count }).optional(),
  /** For a child run: a clean-up of one of its ancestors may undo its steps. */
  parentCleansUp: z.boolean().optional(),
  /** The chat stream's last sequence when the run, or the first run that it continues or forks, was started. */
  postsAfter: count.optional(),
  /** Describes the latest clean-ups that failed or did not finish, also in the runs that this one continues. */
  failedCleanUps: z.array(z.string()).optional(),
  /** Identifies the `StartRow`, if the run was started with a key. */
  startId: z.string().optional(),
  /** The id of the A2A task that the run was started or forked for. */
  a2aTask: z.string().optional(),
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
  /** True once an ended run's steps, children, agents and identity have been stopped. */
  cleanedUp: z.boolean().optional(),
});
export type RunRow = z.infer<typeof RunRow>;

export const requesterOfRun = ({ requester, startedBy }: RunRow): Requester => requester ?? { id: startedBy };

/** The id of the first run that this one continues, or its own. Later ids add a hyphen and a hash to that. */
export const chainOf = (runId: string): string => runId.split("-")[0] ?? runId;

/** In place of a `RunRow`: a run whose journal is gone, but whose identities and records retention has yet to remove. */
export const PrunedRow = z.object({ pruned: z.string() });

export const REPEATED_FAILURES = 5;

export const keepsRetrying = ({ retry }: RunRow): boolean => (retry?.failures ?? 0) >= REPEATED_FAILURES;

/** A run that has continued has passed its failed clean-ups on to the next run. */
export const hasFailedCleanUps = ({ end, failedCleanUps }: RunRow): boolean =>
  end !== undefined && end.continuedAs === undefined && failedCleanUps !== undefined;

export function summariseRun(row: RunRow): RunSummary {
  const { runId, name, startedBy, createdAt, programHash, schedule, forkedFrom, parent, continuedFrom, end, paused } =
    row;
  const fixed = {
    runId,
    name,
    task: row.task,
    subject: row.subject,
    startedBy,
    createdAt,
    programHash,
    schedule,
    forkedFrom,
    parent,
    continuedFrom,
  };
  if (end !== undefined) {
    const { state, at: endedAt, by: cancelledBy, declined, continuedAs } = end;
    const cleanUpFailed = hasFailedCleanUps(row) || undefined;
    return { ...fixed, state, endedAt, error: errorOfEnded(row), cleanUpFailed, cancelledBy, declined, continuedAs };
  }
  if (paused !== undefined) return { ...fixed, state: "paused", error: paused };
  const state = row.wake === undefined ? "running" : "waiting";
  return { ...fixed, state, error: row.retry?.error, retrying: keepsRetrying(row) || undefined };
}

/** Failed clean-ups are part of the error, even of a completed run, so that every client shows them. */
function errorOfEnded({ end, failedCleanUps = [] }: RunRow): RunError | undefined {
  const unreported = failedCleanUps.filter((message) => message !== end?.error?.message);
  if (unreported.length === 0) return end?.error;
  if (end?.error !== undefined) return { ...end.error, message: [end.error.message, ...unreported].join("; ") };
  return {
    code: "L4104",
    message: unreported.join("; "),
    next: "check what each failed clean-up should have done, and do that by hand",
  };
}

/** A position in the chat stream, and the later posts that waits have already returned. */
const Cursor = z.object({
  after: count,
  skip: z.array(count),
  /** The posts up to this sequence have been seen, or reported as lost. */
  checked: count.exactOptional(),
});
export type Cursor = z.infer<typeof Cursor>;

/** What a run's waits take over from the run that it continues or forks. */
export const PostsRow = z.object({
  /** The first ids of the chains of runs whose posts count as this run's own. */
  chains: z.array(z.string()),
  /** Where a wait begins if it has no previous step. */
  first: Cursor.optional(),
  /** Where waits with `since: "start"` go on, by event. */
  queues: z.record(z.string(), Cursor),
  /** Where waits without `since` go on, by event. */
  events: z.record(z.string(), Cursor).optional(),
});
export type PostsRow = z.infer<typeof PostsRow>;

/** Stored with the parent: how a child run ended or, without `end`, that the parent has stopped it. Create-only. */
export const ChildRow = z.object({
  end: RunEnd.optional(),
  output: z.unknown().optional(),
  failedCleanUps: RunRow.shape.failedCleanUps,
});
/** Stored with the first run of a failed chain: the fork in which its A2A task goes on. Create-only. */
export const ForkRow = z.object({ runId: z.string() });
export type ForkRow = z.infer<typeof ForkRow>;
/** Every run that has been started below a run, at any depth. */
export const DescendantsRow = z.object({ runs: z.array(z.string()) });

/** `id` identifies the request that sent the signal. `from` is a run's id, or `owner.actor`. */
export const SignalRow = z.object({ id: z.string(), value: z.unknown(), from: z.string(), at: z.number() });
export type SignalRow = z.infer<typeof SignalRow>;

export const ProgramRow = z.object({ source: z.string(), input: z.unknown() });
export type ProgramRow = z.infer<typeof ProgramRow>;
export const OutputRow = z.object({ output: z.unknown() });
export const LogRow = z.object({ lines: z.array(RunLogLine) });

/** Binds a caller's start key to one run and to the digest of what was requested. It outlives the run. */
export const StartRow = z.object({
  runId: z.string(),
  fingerprint: z.string(),
  pruned: z.literal(true).optional(),
  /** Set for a key that the SDK generated. Other keys never expire. */
  ttlSeconds: count.optional(),
});
export type StartRow = z.infer<typeof StartRow>;

const scheduleFields = { program: ProgramRow, starterUid: z.string() };
/** `language` is that of the program. */
const CurrentScheduleRow = Schedule.extend({ v: z.literal(2), language: z.enum(["1", "2"]), ...scheduleFields });
export const ScheduleRow = z.union([
  CurrentScheduleRow,
  Schedule.extend({ v: z.literal(1), ...scheduleFields }).transform(withoutSourceMarks),
]);
export type ScheduleRow = z.infer<typeof CurrentScheduleRow>;
