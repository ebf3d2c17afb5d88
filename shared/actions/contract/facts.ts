/**
 * What is stored about a submission (§13.4, §13.6). Each fact is created once on its own subject, so the first writer
 * wins. Only a goal's status row changes, until retention prunes the submission. Times are in epoch milliseconds.
 */
import { z } from "zod";
import { keepStart } from "../../core/contract/shorten.ts";
import type { GoalStatus } from "./goal-shapes.ts";
import { canonicalDigest } from "../../core/contract/canonical.ts";
import { type CotalError, ErrorCode } from "../../core/contract/errors.ts";
import { dotForm } from "../../core/contract/principals.ts";
import { count } from "../../endpoints/contract/schema/documents.ts";
import { BodyTarget, Correlation, EndpointRequest } from "../../endpoints/contract/wire/envelope.ts";
import { AuthzMode } from "../../endpoints/contract/wire/modes.ts";
import { CancelMode, GOAL_STATES, GoalError, GoalOutcome, ReceiptText } from "./goal.ts";
import type { SubmissionRef, Submitter } from "./subjects.ts";

const FactCaller = z.object({ id: z.string(), lifecycleUid: z.string() });
const FactError = z.object({ code: z.string(), detail: z.string().optional() });
const versionAndTime = { v: z.literal(1), ts: count };
/** `sourceSeq` is the submission's stream sequence. */
const submission = { ...versionAndTime, id: z.string(), fingerprint: z.string(), sourceSeq: count };

/** The route on which any one instance of the endpoint executes accepted work. */
export const EFFECTS_ROUTE = "effects";

/** An acceptance has everything needed to run the command, so that nobody reads the untrusted submission again. */
export const AcceptanceFact = z.object({
  ...submission,
  decision: z.literal("accepted"),
  request: EndpointRequest,
  caller: FactCaller,
  /** The mode of a targeted request. */
  authz: z.enum(AuthzMode).optional(),
  target: BodyTarget.optional(),
  contractDigests: z.object({ input: z.string(), output: z.string() }),
  /** The revision of the caller's grant that was checked, and the provisioner's epoch. */
  authzDecision: z.object({ revision: count, epoch: count }),
  /** Where the work runs: `EFFECTS_ROUTE` or a work pool. */
  route: z.string(),
  /** When the item expires, if the route is a pool. */
  workExpiry: count.optional(),
  /** How long after `ts` the action must have succeeded. After that it ends as `uncertain`. */
  readinessDeadlineMs: count.optional(),
  /** A capability that the caller must keep while the goal runs. */
  requires: z.string().optional(),
});
export type AcceptanceFact = z.infer<typeof AcceptanceFact>;

/** How accepted work ended, once retention has removed its arguments and result. */
const Pruned = z.object({
  state: z.enum(GOAL_STATES),
  command: z.string(),
  goalId: z.string().optional(),
  finishedAt: count,
  outcomeDigest: z.string().optional(),
  /** Present until the work's other facts and rows have been removed. */
  remains: z.object({ route: z.string() }).optional(),
});

/** With `pruned`, it is the tombstone of accepted work. It has this form because no instance runs a rejection. */
export const RejectionFact = z.object({
  ...submission,
  decision: z.literal("rejected"),
  error: FactError,
  caller: FactCaller,
  pruned: Pruned.optional(),
  correlation: Correlation.optional(),
});
export type RejectionFact = z.infer<typeof RejectionFact>;

export const DecisionFact = z.discriminatedUnion("decision", [AcceptanceFact, RejectionFact]);
export type DecisionFact = z.infer<typeof DecisionFact>;

/** Stored instead of a decision for a submission that cannot be parsed or exceeds its command's limits. */
export const QuarantineFact = z.object({
  ...versionAndTime,
  decision: z.literal("quarantined"),
  sourceSeq: count,
  submissionDigest: z.string(),
  error: FactError,
  caller: FactCaller.optional(),
});
export type QuarantineFact = z.infer<typeof QuarantineFact>;

/** Reserves a goal id for one submission. */
export const BindFact = z.object(submission);
export type BindFact = z.infer<typeof BindFact>;

export const ResultFact = GoalOutcome.extend({
  ...versionAndTime,
  goalId: z.string(),
  fingerprint: z.string(),
  outcomeDigest: z.string(),
  receipt: ReceiptText.optional(),
  correlation: Correlation.optional(),
});
export type ResultFact = z.infer<typeof ResultFact>;

/** Ends a journal command that is not an action. */
export const EffectFact = z.object({
  ...submission,
  caller: FactCaller,
  outcome: z.enum(["ran", "cancelled"]),
  /** Set if the command was not run: its target's lifecycle UID, if any, and the retirement id derived from it. */
  cancelled: z.object({ opId: z.string(), target: z.string() }).optional(),
  error: GoalError.optional(),
  receipt: ReceiptText.optional(),
  correlation: Correlation.optional(),
});
export type EffectFact = z.infer<typeof EffectFact>;

/** A goal's state while it runs. Without this row the goal is `accepted`, and a result fact overrides the row. */
export const GoalStatusRow = z.object({
  ...versionAndTime,
  state: z.enum(GOAL_STATES),
  /** How many times an instance has started the goal. */
  attempt: count,
  executor: z.object({ instanceId: z.string(), epoch: count }).optional(),
  /** The token of the checkpoint that the goal is waiting at. */
  checkpoint: z.string().optional(),
  /** What a waiting goal is waiting for. */
  prompt: z.string().optional(),
  cancel: CancelMode.optional(),
});
export type GoalStatusRow = z.infer<typeof GoalStatusRow>;

export const factCaller = (submitter: Submitter) => ({ id: dotForm(submitter), lifecycleUid: submitter.uid });

const MAX_DETAIL_BYTES = 256;

/** Truncates the message, so that a rejection always fits in the stream. */
export function factError({ code, message }: CotalError): z.infer<typeof FactError> {
  const { read } = new TextEncoder().encodeInto(message, new Uint8Array(MAX_DETAIL_BYTES));
  return { code, detail: keepStart(message, read) };
}

export function rejectionFact(
  ref: SubmissionRef,
  { fingerprint, sourceSeq }: Pick<BindFact, "fingerprint" | "sourceSeq">,
  cause: CotalError,
  ts: number,
): RejectionFact {
  const error = factError(cause);
  return { v: 1, id: ref.id, decision: "rejected", fingerprint, error, caller: factCaller(ref), sourceSeq, ts };
}

export function resultFact(goalId: string, fingerprint: string, outcome: GoalOutcome, ts: number): ResultFact {
  return { v: 1, goalId, fingerprint, ...outcome, outcomeDigest: canonicalDigest(outcome), ts };
}

type End = (Omit<ResultFact, "goalId" | "outcomeDigest"> & { readonly outcomeDigest?: string }) | EffectFact;

export function tombstoneOf(endpoint: string, accepted: AcceptanceFact, end: End): RejectionFact {
  const { v, id, fingerprint, sourceSeq, ts, caller, route, request } = accepted;
  const pruned = Pruned.parse({
    state: goalStatusOf(endpoint, accepted, end).state,
    command: request.op.command,
    goalId: request.goalId,
    finishedAt: end.ts,
    outcomeDigest: "outcomeDigest" in end ? end.outcomeDigest : undefined,
    remains: { route },
  });
  return {
    v,
    id,
    fingerprint,
    sourceSeq,
    ts,
    caller,
    decision: "rejected",
    error: { code: ErrorCode.Expired },
    pruned,
  };
}

/** The status of pruned work has the state in which it ended, `data.evicted` (§13.6), and an error for its result. */
function prunedStatus({ state, command, goalId, finishedAt }: z.infer<typeof Pruned>) {
  const ended = `${state} at ${new Date(finishedAt).toISOString()}`;
  const message = `the request already ended as ${ended}, and retention has removed its result`;
  const error = { code: ErrorCode.Expired, message, next: "to run it again, submit it with a new id" };
  return { state, command, goalId, finishedAt, data: { evicted: true }, error };
}

/** What a caller is shown: the decision, and how the work ended if it has. */
export function goalStatusOf(endpoint: string, decision: DecisionFact, end?: End): GoalStatus {
  const { id, fingerprint, ts: decidedAt } = decision;
  if (decision.decision === "rejected") {
    if (decision.pruned !== undefined)
      return { endpoint, id, fingerprint, decidedAt, ...prunedStatus(decision.pruned) };
    const { code, detail: message = code } = decision.error;
    return { endpoint, id, fingerprint, decidedAt, state: "rejected", error: { code, message } };
  }
  const { goalId, op } = decision.request;
  const status = { endpoint, id, fingerprint, decidedAt, goalId, command: op.command, state: "accepted" } as const;
  if (end === undefined) return status;
  const { error, receipt, ts: finishedAt } = end;
  if ("state" in end) return { ...status, state: end.state, data: end.data, error, finishedAt, receipt };
  const stateIfRan = error === undefined ? "succeeded" : "failed";
  return { ...status, state: end.outcome === "ran" ? stateIfRan : "cancelled", error, finishedAt, receipt };
}
