/**
 * Starts runs on a cron schedule.
 *
 * Invariants
 * 1. Every host fires every tick, with the tick's time as the idempotency key, so a tick starts at most one run.
 * 2. A schedule moves to its next tick only after the current one is handled, so a crash cannot lose a tick.
 * 3. After an outage, one run starts, however many ticks were missed.
 */
import { isDeepStrictEqual } from "node:util";
import { watchRows } from "../store/store.ts";
import { isConflict } from "../../../shared/core/broker/errors.ts";
import { ErrorCode, notExecuted, toCotalError } from "../../../shared/core/contract/errors.ts";
import { dotForm, parseDotForm, type Caller } from "../../../shared/core/contract/principals.ts";
import { ScheduleRow, type Wake, workflowKey } from "../../../shared/workflows/rows/runs.ts";
import {
  Schedule,
  type ScheduleDeleteArgs,
  type ScheduleSetRequest,
  keepsFailing,
} from "../../../shared/workflows/contract/shapes.ts";
import { firstTick, nextTick } from "../../../shared/workflows/cron.ts";
import type { HostContext } from "../context.ts";
import { isRejection } from "../runs/failures.ts";
import { latestRun } from "../store/chains.ts";
import { type Change, DELETED, StoredSchedule, addFailure, updateSchedule } from "../store/schedules.ts";
import { accessOf } from "./access.ts";
import { assertStartable } from "../../../shared/workflows/language/program.ts";
import { LANGUAGE_VERSION } from "../../../shared/workflows/language/pins.ts";
import { DEFAULT_NAME, checkInput, startRun } from "./start.ts";
import { isOverQuota } from "../../../shared/daemon/retention.ts";

const MAX_PER_OWNER = 100;

/** `args.schedule` is the schedule's name, and `args.name` is the name of the program that it runs. */
export async function setSchedule(host: HostContext, caller: Caller, args: ScheduleSetRequest): Promise<Schedule> {
  const { schedule, input = null, name = DEFAULT_NAME, cron, timeZone = "UTC", overlap = false } = args;
  const { source, language = LANGUAGE_VERSION, budget } = args;
  assertStartable(host.compile(source, name, language));
  checkInput(input);
  const nextAt = firstTick({ cron, timeZone }, host.now());
  const createdBy = dotForm(caller.principal);
  const row: ScheduleRow = {
    v: 2,
    schedule,
    name,
    createdBy,
    cron,
    timeZone,
    overlap,
    nextAt,
    language,
    budget,
    starterUid: caller.uid,
    program: { source, input },
  };
  const owned = await host.store.workflow.list(workflowKey.schedulesOf(caller.principal.owner), Schedule);
  await replaceSchedule(host, caller, schedule, (current) => {
    if (current !== undefined) {
      // A script that sets the same schedule on every deployment must not hide its failures.
      const { lastRunId, failures, replacedAt } = current;
      const history = isSameProgram(current, row) ? { failures, replacedAt } : { replacedAt: host.now() };
      return { ...row, lastRunId, ...history };
    }
    if (owned.length < MAX_PER_OWNER) return row;
    throw notExecuted(ErrorCode.ResourceExhausted, `you already have ${MAX_PER_OWNER} schedules`, "delete one first");
  });
  return Schedule.parse(row);
}

const isSameProgram = (one: ScheduleRow, other: ScheduleRow): boolean =>
  isDeepStrictEqual([one.program, one.language, one.budget], [other.program, other.language, other.budget]);

/** Throws `not-found` also for a schedule that the caller may not see. */
export async function deleteSchedule(host: HostContext, caller: Caller, args: ScheduleDeleteArgs): Promise<Schedule> {
  const { schedule, owner = caller.principal.owner } = args;
  const mayDelete = await accessOf(host, caller);
  const deleted = await updateSchedule(host.store, workflowKey.schedule(owner, schedule), (current) => {
    if (current !== undefined && mayDelete(current.createdBy, current.starterUid)) return DELETED;
    throw notExecuted(
      ErrorCode.NotFound,
      `you have no schedule ${schedule}`,
      "list them with cotal run schedule list; for another owner's, pass --owner",
    );
  });
  return Schedule.parse(deleted);
}

export async function listSchedules(host: HostContext, caller: Caller): Promise<Schedule[]> {
  const maySee = await accessOf(host, caller);
  const rows = await host.store.workflow.list(workflowKey.schedulesOf("*"), ScheduleRow);
  // A row that changes during the listing appears twice.
  return [...new Map(rows.map(({ key, value }) => [key, value])).values()]
    .filter(({ createdBy, starterUid }) => maySee(createdBy, starterUid))
    .map((row) => Schedule.parse(row))
    .toSorted((a, b) => a.schedule.localeCompare(b.schedule));
}

async function replaceSchedule(host: HostContext, caller: Caller, schedule: string, change: Change) {
  const mayChange = await accessOf(host, caller);
  return updateSchedule(host.store, workflowKey.schedule(caller.principal.owner, schedule), (current) => {
    if (current === undefined || mayChange(current.createdBy, current.starterUid)) return change(current);
    throw notExecuted(
      ErrorCode.PermissionDenied,
      `the schedule ${schedule} belongs to another actor`,
      "use another name",
    );
  });
}

/** Returns a function that fires the ticks that are due, and says when to call it again. */
export function createTicker(host: HostContext): () => Promise<Wake> {
  const { workflow } = host.store;
  const filter = workflowKey.schedulesOf("*");
  const ticks = new Map<string, number>();
  const failing = new Set<string>();
  let readThrough = 0;
  return async () => {
    for (const { key, value, revision } of await workflow.list(filter, StoredSchedule.catch(undefined), readThrough)) {
      if (value?.nextAt === undefined) ticks.delete(key);
      else ticks.set(key, value.nextAt);
      if (value !== undefined && keepsFailing(value)) failing.add(key);
      else failing.delete(key);
      readThrough = revision;
    }
    host.telemetry.failingSchedules(failing.size);
    for (const [key, at] of ticks) if (at <= host.now()) await fire(host, key);
    return { at: Math.min(...ticks.values()), watches: [watchRows(workflow, filter, readThrough)] };
  };
}

async function fire(host: HostContext, key: string): Promise<void> {
  const row = (await host.store.workflow.read(key, StoredSchedule))?.value;
  if (row?.nextAt === undefined || row.nextAt > host.now()) return;
  const { refusal, ...outcome } = await startTick(host, row);
  await updateSchedule(host.store, key, (current) => {
    if (current === undefined) return undefined;
    if (current.nextAt === row.nextAt) {
      const failures =
        refusal === undefined ? current.failures : addFailure(current, { at: host.now(), code: refusal });
      return { ...current, ...outcome, failures, nextAt: nextTick(current, host.now()) };
    }
    // Another host handled this tick first. If it saw the previous run still going, it skipped the tick and recorded no
    // run. This host may have looked a moment later and started one, so record that run.
    return outcome.skipped === undefined && current.lastRunId === row.lastRunId
      ? { ...current, ...outcome }
      : undefined;
  });
}

/** `refusal` is set if a run should have started, but could not. */
type Tick = Pick<Schedule, "lastRunId" | "skipped"> & { readonly refusal?: ErrorCode };

async function startTick(host: HostContext, row: ScheduleRow): Promise<Tick> {
  const { schedule, name, program, language, budget, overlap, lastRunId, nextAt } = row;
  const previous = overlap || lastRunId === undefined ? undefined : await latestRun(host.table, lastRunId);
  if (previous !== undefined && previous.end === undefined) return { skipped: "the previous run had not ended" };
  if (previous !== undefined && previous.cleanedUp !== true) return { skipped: "the previous run was still stopping" };
  const creator = parseDotForm(row.createdBy);
  if (creator === undefined)
    return { skipped: "the schedule has no valid creator", refusal: ErrorCode.FailedPrecondition };
  try {
    const starter = { ...creator, uid: row.starterUid };
    const { runId } = await startRun(host, {
      ...program,
      language,
      budget,
      name,
      schedule,
      starter,
      key: String(nextAt),
    });
    return { lastRunId: runId, skipped: undefined };
  } catch (thrown) {
    const error = toCotalError(thrown);
    if (!isRejection(error) && !isConflict(error) && !isOverQuota(error)) throw error;
    host.telemetry.fault("start a scheduled run", error);
    return { skipped: error.message, refusal: error.code };
  }
}
