/**
 * `cotal.call`: calls a command as the run, with the step's request id.
 *
 * Invariants
 * 1. A request that may have run is sent again only if its command is a `read`, or is of class `journal` and therefore
 *    deduplicated by its id. For a write, the service is asked what became of it. If the service cannot tell, the step
 *    fails with an unknown outcome.
 * 2. A call that waits is stored as not sent, so a restart does not make its outcome unknown.
 * 3. A busy endpoint delays a call until its deadline, and uses none of its attempts.
 */
import { z } from "zod";
import { isUnanswered } from "../../../shared/endpoints/client/call-errors.ts";
import { mayRetryCall } from "../../../shared/endpoints/client/retry.ts";
import type { EffectRequest } from "../../../shared/workflows/language/types.ts";
import { CotalError, ErrorCode, Outcome, toCotalError, withOutcome } from "../../../shared/core/contract/errors.ts";
import { isObject } from "../../../shared/core/contract/json.ts";
import type { Effect as CommandEffect } from "../../../shared/endpoints/contract/schema/documents.ts";
import {
  DEFAULT_DEADLINE_MS,
  DeliveryClass,
  MAX_DEADLINE_MS,
  replyError,
} from "../../../shared/endpoints/contract/wire/envelope.ts";
import { BUSY_DETAIL } from "../../../shared/endpoints/contract/wire/error-codes.ts";
import { EndpointName } from "../../../shared/endpoints/contract/wire/names.ts";
import { workflowKey } from "../../../shared/workflows/rows/runs.ts";
import { RunError } from "../../../shared/workflows/contract/shapes.ts";
import { RunRevoked } from "../runs/admission.ts";
import { stepTrace } from "../tracing.ts";
import { maySendAgain, recoverCall } from "./call-recovery.ts";
import { CallWindow } from "./call-window.ts";
import { type Effect, type EffectContext, type Progress, STOPPED, UNCONFIRMED, succeeded, waiting } from "./effect.ts";
import { failedStep, runErrorOf } from "../runs/failures.ts";
import { withCurrentLogin } from "./current-login.ts";
import {
  type GoalProgress,
  advanceGoal,
  cancelGoal,
  failedGoal,
  isUnconfirmed,
  readGoal,
  startGoal,
  windDownGoal,
} from "./goals.ts";

type Request = EffectRequest<"call">;

/** Retries for about 30 seconds in all, to outlast a restart of the endpoint. `backoff` is the first delay in ms. */
const DEFAULT_RETRY = { attempts: 8, backoff: 250 };
const MAX_BACKOFF_MS = 3_600_000;
const LOOKUP_MS = 3000;
/** If preparing a write took this long, the host may have been frozen and replaced meanwhile. */
const STALL_MS = 3000;

/** Stored only for a step that has been delayed, retried or submitted. While `nextAt` is set, no request is in flight. */
const Attempts = z.object({
  failures: z.int(),
  /** How often the endpoint was busy. Present once the call has had to wait for capacity. */
  refusals: z.int().optional(),
  nextAt: z.number().optional(),
  /** Why the latest attempt failed. */
  error: RunError.optional(),
  /** Whether an earlier attempt may have run. */
  mayHaveRun: z.boolean(),
  /** The endpoint, if the command is of class `journal` and is therefore submitted as a goal. */
  submittedTo: z.string().optional(),
});
type Attempts = z.infer<typeof Attempts>;
const FIRST_ATTEMPT: Attempts = { failures: 0, mayHaveRun: false };

/** By loaded run and endpoint. */
const windows = new WeakMap<EffectContext, Map<string, CallWindow<Attempts>>>();

function windowOf(run: EffectContext, { input: { endpoint } }: Request): CallWindow<Attempts> {
  const byEndpoint = windows.get(run) ?? new Map<string, CallWindow<Attempts>>();
  const window = byEndpoint.get(endpoint) ?? new CallWindow();
  windows.set(run, byEndpoint.set(endpoint, window));
  return window;
}

export const call: Effect<"call"> = {
  // A time budget does not count the wait for a pull request's reviewers, or for a free manager.
  prepare: (_run, { input: { endpoint, command } }) =>
    endpoint === EndpointName.Manager && ["feedback", "reserve"].includes(command)
      ? Promise.resolve({ waitsForPeople: true })
      : undefined,
  advance: async (run, request) => {
    const window = windowOf(run, request);
    const before = window.waiting.get(request.requestId) ?? (await attemptsSoFar(run, request));
    if (before.submittedTo !== undefined) return submit(run, request);
    const now = run.host.now();
    if (before.nextAt !== undefined && before.nextAt > now) return retryAt(before.nextAt, before);
    if (before.refusals !== undefined) window.resume(now);
    const mayStart = window.hasRoom(now) && !(request.resumed && isBeingReleased(run));
    if (!mayStart && now < (request.dueAt ?? Infinity)) return waitForRoom(run, request, before);
    window.waiting.delete(request.requestId);
    return attempt(run, request, before);
  },
  // When a step is cancelled, `peek` looks for an outcome, and `stop` runs if there is none. Only goals need either.
  peek: async (run, request) => {
    const endpoint = (await readAttempts(run, request))?.value.submittedTo;
    const goal = endpoint === undefined ? undefined : await readGoal(run, { ...request, endpoint });
    return goal && outcomeOf(goal);
  },
  stop: async (run, step) => {
    for (const window of windows.get(run)?.values() ?? []) window.waiting.delete(step.requestId);
    const endpoint = (await readAttempts(run, step))?.value.submittedTo;
    if (endpoint !== undefined) await cancelGoal(run, { endpoint, requestId: step.requestId });
  },
  windDown: async (run, request, cancelledAt) => {
    windowOf(run, request).waiting.delete(request.requestId);
    const { submittedTo: endpoint, mayHaveRun } = await attemptsSoFar(run, { ...request, resumed: true });
    if (endpoint !== undefined) return windDownGoal(run, { ...request, endpoint }, cancelledAt);
    if (!mayHaveRun) return STOPPED;
    const finding = await recoverCall(run, request);
    return finding.kind === "replied" || maySendAgain(finding) ? STOPPED : UNCONFIRMED;
  },
  isReadOnly: async (run, { input: { endpoint, command } }) =>
    (await (await run.client()).endpoints.resolve(endpoint, command, LOOKUP_MS)).command.effect === "read",
};

async function attemptsSoFar(run: EffectContext, request: Request): Promise<Attempts> {
  if (!request.resumed) return FIRST_ATTEMPT;
  const stored = (await readAttempts(run, request))?.value ?? FIRST_ATTEMPT;
  // No retry was scheduled, so the step may have been interrupted after its request was sent.
  return stored.nextAt === undefined ? { ...stored, mayHaveRun: true } : stored;
}

/** Before a shutdown or a migration, the driver waits only briefly for calls in flight. */
const isBeingReleased = ({ host, row }: EffectContext): boolean =>
  host.stopping.aborted || host.table.cached(row.runId)?.heldUntil !== undefined;

async function waitForRoom(run: EffectContext, request: Request, before: Attempts): Promise<Progress> {
  const window = windowOf(run, request);
  const attempts = { refusals: 0, ...before, nextAt: before.nextAt ?? run.host.now() };
  if (before.nextAt === undefined) await writeAttempts(run, request, attempts);
  window.waiting.set(request.requestId, attempts);
  return retryAt(Math.min(window.nextCheck(run.host.now()), request.dueAt ?? Infinity), attempts);
}

const retryAt = (at: number, { failures, error }: Attempts): Progress => ({
  ...waiting({ at }),
  ...(error && { retry: { failures, error } }),
});

async function attempt(run: EffectContext, request: Request, { nextAt, ...before }: Attempts): Promise<Progress> {
  const window = windowOf(run, request);
  window.inFlight += 1;
  const startedAt = run.host.now();
  let sent: Sent;
  try {
    // Clear `nextAt` before sending, so that the step counts as possibly sent if this host crashes.
    if (nextAt !== undefined) await writeAttempts(run, request, before);
    const recovered = before.mayHaveRun ? await resumeInterrupted(run, request, before) : undefined;
    // The earlier request is accounted for, unless the service could not be reached.
    if (recovered?.status !== "error" || recovered.effect !== undefined) before.mayHaveRun = false;
    sent = recovered ?? (await send(run, request, request.resumed ? startedAt : request.startedAt));
  } finally {
    window.inFlight -= 1;
  }
  if (sent.status === "error") return afterFailure(run, request, before, sent.error, sent.effect);
  window.accepted();
  if (sent.status !== "action") return sent;
  const submitted = { ...before, submittedTo: request.input.endpoint };
  // A step that has just begun has no row, and its pending entry has just shown that this host drives the run.
  const key = workflowKey.retry(run.row.runId, request.requestId);
  if (!request.resumed && (await run.host.store.workflow.tryCreate(key, submitted)) !== undefined) {
    return submit(run, request, startGoal);
  }
  await writeAttempts(run, request, submitted);
  return submit(run, request);
}

/** An action is submitted instead of being sent. */
type Sent =
  | Progress
  | { readonly status: "action" }
  | { readonly status: "error"; readonly error: CotalError; readonly effect: CommandEffect | undefined };

/** Returns the result of a request that may have been sent earlier, or `undefined` if it is safe to send it now. */
async function resumeInterrupted(run: EffectContext, request: Request, before: Attempts): Promise<Sent | undefined> {
  const { endpoint, command } = request.input;
  const lookup = await run
    .client()
    .then(({ endpoints }) => endpoints.resolve(endpoint, command))
    .catch(toCotalError);
  const isUnresolved = lookup instanceof CotalError;
  if (!isUnresolved && (lookup.command.class === DeliveryClass.Journal || lookup.command.effect === "read"))
    return undefined;
  // An instance that is draining can still be asked. Later attempts have already waited for the service to return.
  const finding = await recoverCall(run, request, isUnresolved && before.failures > 0 ? { undecidedMs: 0 } : {});
  if (maySendAgain(finding)) return undefined;
  if (finding.kind === "replied") {
    const { reply } = finding.response;
    return reply.ok ? succeeded(reply.data) : { status: "error", error: replyError(reply), effect: "write" };
  }
  if (isUnresolved) return { status: "error", error: lookup, effect: undefined };
  return { ...failedStep(unknownOutcome(request, "was interrupted")), unconfirmed: true };
}

async function afterUnansweredWrite(run: EffectContext, request: Request, error: CotalError): Promise<Sent> {
  // The connection has closed. Nothing is stored, so the step resumes as interrupted, here or on the next host.
  if (error.code === ErrorCode.Unavailable) return waiting({ at: run.host.now() });
  const timedOut = { status: "error", error, effect: "write" } as const;
  if (request.dueAt !== undefined) return timedOut;
  // The program set no deadline, and an outage may have outlasted the default one.
  const finding = await recoverCall(run, request, { runningMs: 0 });
  if (finding.kind === "replied" && finding.response.reply.ok) return succeeded(finding.response.reply.data);
  return finding.kind === "withdrawn" ? { ...timedOut, error: withOutcome(error, Outcome.NotExecuted) } : timedOut;
}

/** `drivingAt` is when this host last knew that it drives the run. */
async function send(run: EffectContext, request: Request, drivingAt: number): Promise<Sent> {
  const { endpoint, command, args } = request.input;
  // Set just before sending, so `undefined` also means that the request was not sent.
  let effect: CommandEffect | undefined;
  try {
    const { endpoints } = await run.client();
    const contract = (await endpoints.resolve(endpoint, command, timeLeft(run, request))).command;
    if (contract.class === DeliveryClass.Journal) return { status: "action" };
    if (contract.effect !== "read" && run.host.now() - drivingAt > STALL_MS && !(await isDriving(run)))
      return waiting({ at: run.host.now() + STALL_MS });
    const { requestId } = request;
    const madeFor = { kind: "run", runId: run.row.runId } as const;
    const options = { deadlineMs: timeLeft(run, request), requestId, madeFor, ...stepTrace(run.row, requestId) };
    ({ effect } = contract);
    const reply = await withCurrentLogin(run, endpoint, (each) =>
      each.endpoints.call(endpoint, command, args, options),
    );
    return { ...succeeded(reply.data), ...(effect === "read" && { readOnly: true }) };
  } catch (thrown) {
    if (thrown instanceof RunRevoked) throw thrown;
    const error = toCotalError(thrown);
    if (effect === "write" && isUnanswered(error)) return afterUnansweredWrite(run, request, error);
    return { status: "error", error, effect };
  }
}

/**
 * Older endpoints, and handlers with a limit of their own, do not mark their refusal as busy. It could then be final,
 * as for a quota, so it counts as busy only while other calls of the run may be the cause.
 */
function isBusy({ code, outcome, details }: CotalError, othersInFlight: number): boolean {
  if (code !== ErrorCode.ResourceExhausted || outcome !== Outcome.NotExecuted) return false;
  return othersInFlight > 0 || details.some(({ kind }) => kind === BUSY_DETAIL);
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
  const window = windowOf(run, request);
  if (isBusy(error, window.inFlight)) {
    const { refusals = 0 } = before;
    window.refused(run.host.now(), refusals);
    return waitForRoom(run, request, { ...before, refusals: refusals + 1, error: runErrorOf(error) });
  }
  const { attempts, backoff } = request.input.retry ?? DEFAULT_RETRY;
  const failures = before.failures + 1;
  const nextAt =
    run.host.now() + Math.min(backoff * 2 ** Math.min(before.failures, 32), Math.max(backoff, MAX_BACKOFF_MS));
  if (mayRetryCall(error, effect) && failures < attempts && nextAt < (request.dueAt ?? Infinity)) {
    const after = { ...before, failures, nextAt, error: runErrorOf(error) };
    await writeAttempts(run, request, after);
    return retryAt(nextAt, after);
  }
  if (effect === "read") return { ...failedStep(error), readOnly: true };
  if (!before.mayHaveRun && error.outcome !== Outcome.Unknown) return failedStep(error);
  const failed = failedStep(unknownOutcome(request, `failed (${error.message})`, error.code));
  // Any other error is the answer of a handler that has finished.
  const mayStillRun = error.code === ErrorCode.DeadlineExceeded || error.code === ErrorCode.Unavailable;
  return before.mayHaveRun || mayStillRun ? { ...failed, unconfirmed: true } : failed;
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

async function submit(run: EffectContext, request: Request, advance = advanceGoal): Promise<Progress> {
  const { endpoint, command, args } = request.input;
  // If the program passed its own id, a fork could not replay the step.
  const needsRunId = endpoint === EndpointName.Manager && command === "reserve" && isObject(args);
  const sent = needsRunId ? { ...args, run: run.row.runId } : args;
  return outcomeOf(await advance(run, { ...request, endpoint }, command, sent));
}

function outcomeOf(goal: GoalProgress): Progress {
  if (goal.status === "waiting") return goal;
  if (goal.state === "succeeded") return succeeded(goal.data, goal.at);
  return { ...failedGoal(goal), ...(isUnconfirmed(goal) && { unconfirmed: true }) };
}

const readAttempts = ({ host, row }: EffectContext, { requestId }: Pick<Request, "requestId">) =>
  host.store.workflow.read(workflowKey.retry(row.runId, requestId), Attempts);

const isDriving = async ({ host, row }: EffectContext): Promise<boolean> =>
  (await host.table.read(row.runId))?.fencingToken === row.fencingToken;

/** Throws if this host no longer drives the run, because the next driver may already have sent the request. */
async function writeAttempts(run: EffectContext, request: Request, attempts: Attempts): Promise<void> {
  const { host, row } = run;
  const revision = (await readAttempts(run, request))?.revision ?? 0;
  if (!(await isDriving(run))) throw new CotalError(ErrorCode.Expired, "another host drives this run");
  await host.store.workflow.put(workflowKey.retry(row.runId, request.requestId), attempts, { ifRevision: revision });
}
