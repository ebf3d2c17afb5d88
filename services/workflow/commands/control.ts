/** Answers, cancels and resumes runs. Each changes stored state, and whichever host drives the run then reacts. */
import { randomUUID } from "node:crypto";
import { z } from "zod";
import { pause } from "../../../shared/core/async/wait.ts";
import { type JournalEntry, foldJournal } from "../../../shared/workflows/language/index.ts";
import { type CotalError, ErrorCode, badRequest, notExecuted } from "../../../shared/core/contract/errors.ts";
import { dotForm, type Caller } from "../../../shared/core/contract/principals.ts";
import { type RunRow, summariseRun } from "../../../shared/workflows/rows/runs.ts";
import type { AnswerArgs, Answered, RunSummary, SignalArgs } from "../../../shared/workflows/contract/shapes.ts";
import { openQuestion } from "../budget/question.ts";
import type { HostContext } from "../context.ts";
import { LOAD_NOW, assertUnfinished, cancelChain, readmit } from "../runs/cancel.ts";
import { ignoreRejection } from "../runs/failures.ts";
import { participantOfTurn } from "../effects/participant.ts";
import { latestRun } from "../store/chains.ts";
import { appendSignal, countSignals } from "../store/signals.ts";
import { readJournal } from "../store/journal-reader.ts";
import { requireRun } from "./access.ts";
import { type Asked, assertNoSideQuestion } from "./side-questions.ts";
import { BUDGET_STEP } from "../../../shared/workflows/contract/budget.ts";

export { assertUnfinished };

/** A checkpoint is journaled just before it is created, so an answer may have to wait for it. */
const CREATION_WAIT = { attempts: 100, pauseMs: 50 };

const BudgetAnswer = z.strictObject({ approved: z.boolean() });

const takesAnswer = (entry: JournalEntry): boolean =>
  entry.kind === "checkpoint" || entry.hold !== undefined || participantOfTurn(entry) !== undefined;

const isOpen = ([, { state }]: Asked): boolean => state === "pending";

export async function answerRun(host: HostContext, caller: Caller, args: AnswerArgs): Promise<Answered> {
  const { runId, step, value } = args;
  const row = await requireRun(host, caller, runId, "review");
  if (row.end?.state === "cancelled" || row.end?.continuedAs !== undefined) assertUnfinished(row);
  // `step` is a checkpoint's key or name. Without it, every checkpoint matches.
  const asked: Asked[] = [...foldJournal((await readJournal(host.store, runId)).entries)].filter(
    ([key, entry]) => takesAnswer(entry) && [undefined, key, entry.name].includes(step),
  );
  const open = asked.filter(isOpen);
  const budget = step === undefined || step === BUDGET_STEP ? await openQuestion(host, row) : undefined;
  if (budget !== undefined && open.length === 0) {
    const verdict = BudgetAnswer.safeParse(value === undefined ? { approved: true } : value).data;
    if (verdict === undefined) {
      const next = 'to approve, give no value; to deny, give {"approved":false}';
      throw badRequest(`run ${runId} is asking for more budget, which takes only a yes or a no`, next);
    }
    await host.checkpoints.resume(budget, { by: caller, deny: !verdict.approved });
    return { runId, step: BUDGET_STEP, by: dotForm(caller.principal) };
  }
  if (budget !== undefined) {
    const next = `name the checkpoint by its key, such as ${open[0]?.[0]}, or answer the budget with cotal approve`;
    throw badRequest("both a checkpoint and the question of the run's budget are open", next);
  }
  if (open.length > 1) {
    throw badRequest(`${open.length} checkpoints are open`, `name one by its key, such as ${open[0]?.[0]}`);
  }
  if (step === undefined && open[0] !== undefined) await assertNoSideQuestion(host, row, open[0]);
  // For a settled checkpoint, the provisioner's error says who answered it or that it expired.
  const [key, entry] = open[0] ?? asked.at(-1) ?? [];
  if (key === undefined || entry === undefined) throw noCheckpoint(runId);
  await host.checkpoints.resume(await tokenOf(host, runId, entry), { by: caller, value });
  return { runId, step: key, by: dotForm(caller.principal) };
}

/** Returns the token of a step's checkpoint, once that has been created. */
async function tokenOf(host: HostContext, runId: string, { hold, requestId, state }: JournalEntry): Promise<string> {
  const token = hold ?? requestId;
  if (token === undefined) throw noCheckpoint(runId);
  for (let attempt = 0; (await host.checkpoints.get(token)) === undefined; attempt += 1) {
    if (attempt === CREATION_WAIT.attempts || state !== "pending") throw noCheckpoint(runId);
    await pause(CREATION_WAIT.pauseMs, host.stopping);
  }
  return token;
}

const noCheckpoint = (runId: string): CotalError =>
  notExecuted(
    ErrorCode.NotFound,
    `run ${runId} is not waiting at such a checkpoint`,
    `see what it is waiting for with cotal run show ${runId}`,
  );

export async function signalRun(host: HostContext, caller: Caller, args: SignalArgs): Promise<{ index: number }> {
  assertUnfinished(await requireRun(host, caller, args.runId));
  const signal = { id: randomUUID(), value: args.value ?? null, from: dotForm(caller.principal), at: host.now() };
  return { index: await appendSignal(host.store, args, await countSignals(host.store, args), signal) };
}

/** Cancels the latest run that continues this one, if there is any. */
export async function cancelRun(
  host: HostContext,
  caller: Caller,
  runId: string,
  reason?: string,
): Promise<RunSummary> {
  const row = await requireRun(host, caller, runId);
  const error = reason === undefined ? undefined : { code: ErrorCode.Cancelled, message: reason };
  const cancelled = await cancelChain(host, runId, { by: dotForm(caller.principal), error });
  if (cancelled === undefined) assertUnfinished((await latestRun(host.table, runId)) ?? row);
  return summariseRun(cancelled ?? row);
}

/** Also makes a run that is waiting to retry try again now. */
export async function resumeRun(host: HostContext, caller: Caller, runId: string): Promise<RunSummary> {
  const row = await requireRun(host, caller, runId);
  return summariseRun(await resume(host, (await latestRun(host.table, runId)) ?? row, dotForm(caller.principal)));
}

/** A restore pauses a run's children too. They are resumed first, so that repeating the command reaches them all. */
async function resume(host: HostContext, before: RunRow, by: string): Promise<RunRow> {
  const identity = await readmit(host, before, by);
  for (const other of host.table.open()) {
    const isPausedChild = other.parent?.run === before.runId && other.restored === true && other.end === undefined;
    if (isPausedChild) await resume(host, other, by).catch(ignoreRejection);
  }
  const resumed = await host.table.update(before.runId, (row) => {
    assertUnfinished(row);
    return { ...LOAD_NOW, ...identity };
  });
  return resumed ?? before;
}
