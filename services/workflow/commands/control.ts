/** Answers, cancels and resumes runs. Each changes stored state, and whichever host drives the run then reacts. */
import { pause } from "../../../shared/async/wait.ts";
import { foldJournal } from "../../../shared/language/index.ts";
import { type CotalError, ErrorCode, badRequest, notExecuted } from "../../../shared/protocol/base/errors.ts";
import { dotForm } from "../../../shared/protocol/base/principals.ts";
import type { Caller } from "../../../shared/protocol/endpoint/grammar.ts";
import { type RunEnd, type RunRow, summariseRun } from "../../../shared/protocol/run/rows.ts";
import type { AnswerArgs, Answered, RunSummary } from "../../../shared/protocol/run/shapes.ts";
import type { HostContext } from "../context.ts";
import { admitRun, assertNotRevoked, readAdmission } from "../driver/admission.ts";
import { ignoreRejection } from "../effects/failures.ts";
import { readJournal } from "../store/journal-reader.ts";
import { requireRun } from "./access.ts";

/** A checkpoint is journaled just before it is created, so an answer may have to wait for it. */
const CREATION_WAIT = { attempts: 100, pauseMs: 50 };
/** Clears the fields of a run's row that delay it, so that a host loads the run at once. */
const LOAD_NOW = { paused: undefined, wake: undefined, retry: undefined };

export function assertUnfinished({ runId, end }: RunRow): void {
  if (end === undefined) return;
  throw notExecuted(
    ErrorCode.FailedPrecondition,
    `run ${runId} has already ended as ${end.state}`,
    `to continue from one of its steps, use cotal run fork ${runId} STEP`,
  );
}

export async function answerRun(host: HostContext, caller: Caller, args: AnswerArgs): Promise<Answered> {
  const { runId, step, value } = args;
  const row = await requireRun(host, caller, runId);
  if (row.end?.state === "cancelled") assertUnfinished(row);
  // `step` is a checkpoint's key or name. Without it, every checkpoint matches.
  const asked = [...foldJournal((await readJournal(host.store, runId)).entries)].filter(
    ([key, { kind, name }]) => kind === "checkpoint" && [undefined, key, name].includes(step),
  );
  const open = asked.filter(([, { state }]) => state === "pending");
  if (open.length > 1) {
    throw badRequest(`${open.length} checkpoints are open`, `name one by its key, such as ${open[0]?.[0]}`);
  }
  // For a settled checkpoint, the provisioner's error says who answered it or that it expired.
  const [key, entry] = open[0] ?? asked.at(-1) ?? [];
  if (key === undefined || entry?.requestId === undefined) throw noCheckpoint(runId);
  for (let attempt = 0; (await host.checkpoints.get(entry.requestId)) === undefined; attempt += 1) {
    if (attempt === CREATION_WAIT.attempts || open.length === 0) throw noCheckpoint(runId);
    await pause(CREATION_WAIT.pauseMs, host.stopping);
  }
  await host.checkpoints.resume(entry.requestId, { by: caller, value });
  return { runId, step: key, by: dotForm(caller.principal) };
}

const noCheckpoint = (runId: string): CotalError =>
  notExecuted(
    ErrorCode.NotFound,
    `run ${runId} is not waiting at such a checkpoint`,
    `see what it is waiting for with cotal run show ${runId}`,
  );

export async function cancelRun(
  host: HostContext,
  caller: Caller,
  runId: string,
  reason?: string,
): Promise<RunSummary> {
  const before = await requireRun(host, caller, runId);
  const by = dotForm(caller.principal);
  // The run needs an identity to despawn its agents, but it can be cancelled without one.
  const identity = await readmit(host, before, by).catch(ignoreRejection);
  const error = reason === undefined ? undefined : { code: ErrorCode.Cancelled, message: reason };
  const end: RunEnd = { state: "cancelled", at: host.now(), by, error };
  await host.table.update(runId, (row) => {
    assertUnfinished(row);
    return { ...LOAD_NOW, ...identity, heldUntil: undefined, end };
  });
  host.telemetry.ended(before, end);
  return summariseRun({ ...before, end });
}

/** Also makes a run that is waiting to retry try again now. */
export async function resumeRun(host: HostContext, caller: Caller, runId: string): Promise<RunSummary> {
  const before = await requireRun(host, caller, runId);
  const identity = await readmit(host, before, dotForm(caller.principal));
  const resumed = await host.table.update(runId, (row) => {
    assertUnfinished(row);
    return { ...LOAD_NOW, ...identity };
  });
  return summariseRun(resumed ?? before);
}

/** Gives a run restored from a backup a new identity with its original ceiling. Returns the row fields to update. */
async function readmit(host: HostContext, row: RunRow, by: string): Promise<Partial<RunRow>> {
  assertUnfinished(row);
  await assertNotRevoked(host.store, row.runId);
  if (row.restored !== true) return {};
  const { caller, ceiling } = await readAdmission(host.store, row);
  await admitRun(host, { runId: row.runId, starter: { ...caller, uid: row.starterUid }, ceiling }, by);
  return { restored: undefined };
}
