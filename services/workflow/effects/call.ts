/**
 * `cotal.call`: calls a command as the run, with the step's request id.
 *
 * Invariant: a request that may have run is sent again only if its command is a `read`, or is of class `journal` and
 * therefore deduplicated by its id. Otherwise the step fails with an unknown outcome.
 */
import { z } from "zod";
import { mayRetryCall } from "../../../shared/client/rpc/retry.ts";
import type { EffectRequest } from "../../../shared/language/types.ts";
import { CotalError, ErrorCode, Outcome, toCotalError, withOutcome } from "../../../shared/protocol/base/errors.ts";
import type { Effect as CommandEffect } from "../../../shared/protocol/contract/documents.ts";
import { DEFAULT_DEADLINE_MS, DeliveryClass, MAX_DEADLINE_MS } from "../../../shared/protocol/endpoint/envelope.ts";
import { workflowKey } from "../../../shared/protocol/run/rows.ts";
import { RunRevoked } from "../driver/admission.ts";
import { stepTrace } from "../tracing.ts";
import { type Effect, type EffectContext, type Progress, succeeded, waiting } from "./effect.ts";
import { failedStep } from "./failures.ts";
import { type GoalProgress, advanceGoal, cancelGoal, failedGoal, readGoal } from "./goals.ts";

type Request = EffectRequest<"call">;

/** Retries for about 30 seconds in all, to outlast a restart of the endpoint. `backoff` is the first delay in ms. */
const DEFAULT_RETRY = { attempts: 8, backoff: 250 };
const MAX_BACKOFF_MS = 3_600_000;

/** Stored only for a step that has been retried or submitted. While `nextAt` is set, no request is in flight. */
const Attempts = z.object({
  failures: z.int(),
  nextAt: z.number().optional(),
  /** Whether an earlier attempt may have run. */
  mayHaveRun: z.boolean(),
  /** The endpoint, if the command is of class `journal` and is therefore submitted as a goal. */
  submittedTo: z.string().optional(),
});
type Attempts = z.infer<typeof Attempts>;
const FIRST_ATTEMPT: Attempts = { failures: 0, mayHaveRun: false };

export const call: Effect<"call"> = {
  advance: async (run, request) => {
    if (!request.resumed) return attempt(run, request, FIRST_ATTEMPT);
    const { nextAt, ...before } = (await readAttempts(run, request))?.value ?? FIRST_ATTEMPT;
    if (before.submittedTo !== undefined) return submit(run, request);
    // No retry was scheduled, so the step may have been interrupted after its request was sent.
    if (nextAt === undefined) return attempt(run, request, { ...before, mayHaveRun: true });
    if (nextAt > run.host.now()) return waiting({ at: nextAt });
    // Clear `nextAt` before sending, so that the step counts as possibly sent if this host crashes.
    await writeAttempts(run, request, before);
    return attempt(run, request, before);
  },
  // When a step is cancelled, `peek` looks for an outcome, and `stop` runs if there is none. Only goals need either.
  peek: async (run, request) => {
    const endpoint = (await readAttempts(run, request))?.value.submittedTo;
    const goal = endpoint === undefined ? undefined : await readGoal(run, { ...request, endpoint });
    return goal && outcomeOf(goal);
  },
  stop: async (run, step) => {
    const endpoint = (await readAttempts(run, step))?.value.submittedTo;
    if (endpoint !== undefined) await cancelGoal(run, { endpoint, requestId: step.requestId });
  },
};

async function attempt(run: EffectContext, request: Request, before: Attempts): Promise<Progress> {
  const { endpoint, command, args } = request.input;
  // Set just before sending, so `undefined` also means that the request was not sent.
  let effect: CommandEffect | undefined;
  try {
    const { endpoints } = await run.client();
    const contract = (await endpoints.resolve(endpoint, command, timeLeft(run, request))).command;
    if (contract.class !== DeliveryClass.Journal) {
      if (before.mayHaveRun && contract.effect !== "read")
        return failedStep(unknownOutcome(request, "was interrupted"));
      const { requestId } = request;
      const options = { deadlineMs: timeLeft(run, request), requestId, ...stepTrace(run.row, requestId) };
      ({ effect } = contract);
      return succeeded((await endpoints.call(endpoint, command, args, options)).data);
    }
  } catch (thrown) {
    if (thrown instanceof RunRevoked) throw thrown;
    return afterFailure(run, request, before, toCotalError(thrown), effect);
  }
  await writeAttempts(run, request, { ...before, submittedTo: endpoint });
  return submit(run, request);
}

/** `effect` is `undefined` if the attempt failed before its request was sent. */
async function afterFailure(
  run: EffectContext,
  request: Request,
  before: Attempts,
  cause: CotalError,
  effect: CommandEffect | undefined,
): Promise<Progress> {
  const error = effect === undefined ? withOutcome(cause, Outcome.NotExecuted) : cause;
  const { attempts, backoff } = request.input.retry ?? DEFAULT_RETRY;
  const failures = before.failures + 1;
  const nextAt =
    run.host.now() + Math.min(backoff * 2 ** Math.min(before.failures, 32), Math.max(backoff, MAX_BACKOFF_MS));
  if (mayRetryCall(error, effect) && failures < attempts && nextAt < (request.dueAt ?? Infinity)) {
    await writeAttempts(run, request, { ...before, failures, nextAt });
    return waiting({ at: nextAt });
  }
  const isUnknown = effect !== "read" && (before.mayHaveRun || error.outcome === Outcome.Unknown);
  return failedStep(isUnknown ? unknownOutcome(request, `failed (${error.message})`, error.code) : error);
}

function timeLeft({ host }: EffectContext, { dueAt }: Request): number {
  const leftMs = dueAt === undefined ? DEFAULT_DEADLINE_MS : Math.min(Math.ceil(dueAt - host.now()), MAX_DEADLINE_MS);
  if (leftMs > 0) return leftMs;
  throw new CotalError(ErrorCode.DeadlineExceeded, "the step did not finish before its deadline");
}

function unknownOutcome({ input }: Request, what: string, code: ErrorCode = ErrorCode.Unavailable): CotalError {
  return new CotalError(code, `the call to ${input.endpoint} ${input.command} ${what}, and its outcome is unknown`, {
    outcome: Outcome.Unknown,
    next: "check whether it took effect; only read commands and actions are repeated automatically",
  });
}

async function submit(run: EffectContext, request: Request): Promise<Progress> {
  const { endpoint, command, args } = request.input;
  return outcomeOf(await advanceGoal(run, { ...request, endpoint }, command, args));
}

function outcomeOf(goal: GoalProgress): Progress {
  if (goal.status === "waiting") return goal;
  return goal.state === "succeeded" ? succeeded(goal.data, goal.at) : failedGoal(goal);
}

const readAttempts = ({ host, row }: EffectContext, { requestId }: Pick<Request, "requestId">) =>
  host.store.workflow.read(workflowKey.retry(row.runId, requestId), Attempts);

/** Throws if this host no longer drives the run, because the next driver may already have sent the request. */
async function writeAttempts(run: EffectContext, request: Request, attempts: Attempts): Promise<void> {
  const { host, row } = run;
  const revision = (await readAttempts(run, request))?.revision ?? 0;
  if ((await host.table.read(row.runId))?.fencingToken !== row.fencingToken) {
    throw new CotalError(ErrorCode.Expired, "another host drives this run");
  }
  await host.store.workflow.write(workflowKey.retry(row.runId, request.requestId), attempts, revision);
}
