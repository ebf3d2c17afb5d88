/**
 * Asks a person whether a run may go on, and applies the answer. Any host may do so at any time.
 *
 * Invariants
 * 1. A question is stored in the budget's row before its checkpoint is created, and its number determines the
 *    checkpoint's token. It is therefore asked once, however many hosts, branches and child runs reach the limit.
 * 2. One write removes an approved question and raises the limits. A denied question stays, so nothing goes on.
 */
import { withSubject } from "../../../shared/workflows/contract/subject.ts";
import { approvalId } from "../../../shared/checkpoints/client/approvals.ts";
import { type Checkpoint, LATEST_DEADLINE, MAX_PROMPT_LENGTH } from "../../../shared/checkpoints/contract/shapes.ts";
import { derivedId } from "../../../shared/checkpoints/rows.ts";
import { ErrorCode } from "../../../shared/core/contract/errors.ts";
import { isObject } from "../../../shared/core/contract/json.ts";
import { keepEnd } from "../../../shared/core/contract/shorten.ts";
import { EndpointName } from "../../../shared/endpoints/contract/wire/names.ts";
import { BUDGET_STEP, type BudgetStatus } from "../../../shared/workflows/contract/budget.ts";
import type { BudgetRef, BudgetRow } from "../../../shared/workflows/rows/budget.ts";
import type { RunRow } from "../../../shared/workflows/rows/runs.ts";
import type { HostContext } from "../context.ts";
import { cancelChain } from "../runs/cancel.ts";
import { latestRun } from "../store/chains.ts";
import { withdrawCheckpoint } from "../runs/withdraw-checkpoint.ts";
import { applyApproval, limitsOf, questionFor } from "./accounting.ts";
import { type StoredBudget, changeBudget, readBudget } from "./store.ts";

const tokenOf = ({ id }: BudgetRef, { asked }: BudgetRow): string => derivedId([id, BUDGET_STEP, asked]);

export type Review = StoredBudget & {
  /** Present if the run may not go on. */
  readonly checkpoint?: Checkpoint;
};

export async function reviewBudget(host: HostContext, ref: BudgetRef): Promise<Review> {
  for (;;) {
    const stored = await askIfNeeded(host, ref);
    const { question, asked } = stored.value;
    if (question === undefined) return stored;
    const token = tokenOf(ref, stored.value);
    const checkpoint =
      (await host.checkpoints.get(token)) ??
      (await host.checkpoints.create({ token, deadline: LATEST_DEADLINE, approval: question.approval }));
    if (checkpoint.state === "waiting") return { ...stored, checkpoint };
    if (!isApproved(checkpoint)) {
      await cancelDenied(host, ref, checkpoint);
      return { ...stored, checkpoint };
    }
    const { hasChanged } = await changeBudget(host, ref, (row) => {
      if (row.asked === asked) applyApproval(row, ref.amounts);
    });
    if (hasChanged) host.telemetry.budgetAnswered(ref.id, "approved");
  }
}

const isApproved = ({ state, answer }: Checkpoint): boolean =>
  state === "resumed" && answer?.value !== false && !(isObject(answer?.value) && answer.value["approved"] === false);

async function askIfNeeded(host: HostContext, ref: BudgetRef): Promise<StoredBudget> {
  const newQuestion = (row: BudgetRow) =>
    row.question === undefined && row.isClosed !== true ? questionFor(row, ref.amounts, host.now()) : undefined;
  const stored = await readBudget(host, ref);
  const top = newQuestion(stored.value) && (await latestRun(host.table, ref.id));
  if (top === undefined) return stored;
  const { runId, name, startedBy, subject } = top;
  const about = {
    owner: startedBy.slice(0, startedBy.indexOf(".")),
    source: `run ${runId}`,
    details: { runId, workflow: name, step: BUDGET_STEP, ...(subject && { subject }) },
  };
  const asked = await changeBudget(host, ref, (row) => {
    const question = newQuestion(row);
    if (question === undefined) return;
    const { prompt, ...reasons } = question;
    row.asked += 1;
    // With very many personas, the end of the prompt matters most, because it says what the answers do.
    const shortened = keepEnd(prompt, MAX_PROMPT_LENGTH - withSubject(subject, "").length);
    row.question = { approval: { ...about, prompt: withSubject(subject, shortened) }, ...reasons };
  });
  const { hasChanged, value } = asked;
  if (hasChanged) host.telemetry.budgetAsked(ref.id, value.question?.reached[0] ?? "uncounted");
  return asked;
}

async function cancelDenied(host: HostContext, { id }: BudgetRef, { answer }: Checkpoint): Promise<void> {
  const message = `its budget was not extended${answer?.note === undefined ? "" : `: ${answer.note}`}`;
  const error = { code: ErrorCode.Cancelled, message };
  const cancelled = await cancelChain(host, id, { by: answer?.by ?? EndpointName.Workflow, error });
  if (cancelled !== undefined) host.telemetry.budgetAnswered(id, "denied");
}

/** Stops counting for a run that has ended. If it is the last run at the top, also withdraws the question. */
export async function leaveBudget(host: HostContext, { runId, budget: ref, parent, end }: RunRow): Promise<void> {
  if (ref === undefined) return;
  const isLast = parent === undefined && end?.continuedAs === undefined && end?.abandoned !== true;
  const { value } = await changeBudget(host, ref, (row) => {
    delete row.work[runId];
    for (const [name, { run }] of Object.entries(row.agents)) if (run === runId) delete row.agents[name];
    for (const [id, { run }] of Object.entries(row.requests ?? {})) if (run === runId) delete row.requests?.[id];
    if (isLast) row.isClosed = true;
  });
  if (isLast && value.question !== undefined) await withdrawCheckpoint(host, tokenOf(ref, value));
}

/** Returns the token of the question that an unfinished run waits for. */
export async function openQuestion(host: HostContext, { budget, end }: RunRow): Promise<string | undefined> {
  if (budget === undefined || end !== undefined) return undefined;
  const { checkpoint } = await reviewBudget(host, budget);
  return checkpoint?.state === "waiting" ? checkpoint.token : undefined;
}

export async function budgetStatus(host: HostContext, { budget: ref, end }: RunRow): Promise<BudgetStatus | undefined> {
  if (ref === undefined) return undefined;
  const { value, revision } = await readBudget(host, ref);
  // The row is pruned with the run that was started with the budget.
  if (revision === 0 && (await host.table.read(ref.id)) === undefined) return undefined;
  const id = approvalId({ endpoint: EndpointName.Workflow, token: tokenOf(ref, value) });
  return {
    limits: limitsOf(value, ref.amounts, host.now()),
    uncounted: value.uncounted.map(({ persona, agent, measure }) => ({ persona, agent, measure })),
    question: end === undefined ? value.question && { id, prompt: value.question.approval.prompt } : undefined,
  };
}
