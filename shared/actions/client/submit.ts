/**
 * Appends a submission and waits for its decision (§13.4).
 *
 * Invariants
 * 1. A submission has no `Nats-Msg-Id`. A retry is appended again, and all copies get one decision.
 * 2. An error after the first append names the goal, so that the caller can look it up instead of repeating the work.
 */
import { randomUUID } from "node:crypto";
import { backoffDelay } from "../../core/async/backoff.ts";
import { numberIn, parseApiResponse } from "../../core/broker/api.ts";
import { request } from "../../core/broker/connection/requests.ts";
import { toPublishError } from "../../core/broker/storage/write.ts";
import { GOAL_DETAIL, type GoalStatus } from "../contract/goal-shapes.ts";
import { CotalError, ErrorCode, Outcome, notExecuted, toCotalError } from "../../core/contract/errors.ts";
import { dotForm } from "../../core/contract/principals.ts";
import type { CommandDocument } from "../../endpoints/contract/schema/documents.ts";
import { DeliveryClass, ENVELOPE_VERSION, traceOf } from "../../endpoints/contract/wire/envelope.ts";
import { dataSubject } from "../../endpoints/contract/wire/data-subjects.ts";
import { fingerprintOf } from "../contract/fingerprint.ts";
import { MAX_GOAL_BYTES } from "../contract/goal.ts";
import { DEFAULT_CEILING } from "../../endpoints/contract/schema/declare.ts";
import { assertWithin, parseStrictJson } from "../contract/strict-json.ts";
import { encodeTarget } from "../../endpoints/client/call-target.ts";
import { notSerialisableError } from "../../endpoints/client/call-errors.ts";
import { type GoalDeps, POLL, goalFailure, unlessTransient } from "./handle.ts";
import type { SubmitOptions } from "./types.ts";
import { missingGrant } from "../../endpoints/client/missing-grant.ts";

export type SubmittedCommand = Pick<
  CommandDocument,
  "name" | "class" | "inputDigest" | "outputDigest" | "targeted" | "modes" | "action" | "admissionCeiling"
>;

export type Submission = {
  readonly endpoint: string;
  readonly command: string;
  readonly id: string;
  readonly subject: string;
  readonly bytes: Uint8Array;
  /** Absent for a generated id, which cannot conflict. */
  readonly fingerprint: string | undefined;
};

const ATTEMPT_MS = 2500;

export function encodeSubmission(
  { transport, submitter, name }: GoalDeps & { readonly name: string },
  endpoint: string,
  command: SubmittedCommand,
  args: unknown,
  options: SubmitOptions,
): Submission {
  const { id = randomUUID(), deadlineMs } = options;
  // `admissionCeiling` is the command's limit on the size of a submission.
  const { inputDigest, outputDigest, admissionCeiling: ceiling = DEFAULT_CEILING } = command;
  const label = `${endpoint} ${command.name}`;
  if (command.class !== DeliveryClass.Journal) {
    throw notExecuted(ErrorCode.ClassMismatch, `${label} is not an action`, "call it instead, as with cotal call");
  }
  // The target is encoded twice: `block` goes in the subject, and `body` in the envelope.
  const { block, body: target } = encodeTarget(command, options.target);
  // `epj` selects the subjects of the submissions stream.
  const address = {
    category: "epj",
    endpoint,
    command: command.name,
    ...submitter,
    ...(block && { target: block }),
  } as const;
  const envelope = {
    v: ENVELOPE_VERSION,
    id,
    op: { endpoint, command: command.name, inputDigest, outputDigest },
    class: DeliveryClass.Journal,
    replyExpected: false,
    goalId: command.action && id,
    target,
    args,
    from: { id: dotForm(submitter), name },
    deadlineMs,
    auth: options.auth,
    correlation: traceOf(options),
    madeFor: options.madeFor,
  };
  let bytes: Uint8Array;
  try {
    bytes = Buffer.from(JSON.stringify(envelope));
  } catch (cause) {
    throw notSerialisableError(label, cause);
  }
  assertWithin(bytes.length, Math.min(ceiling.maxBytes, MAX_GOAL_BYTES), "bytes");
  const sent = options.id === undefined ? undefined : (parseStrictJson(bytes, ceiling) as Record<string, unknown>);
  const fingerprint = sent && fingerprintOf(address, sent);
  return { endpoint, command: command.name, id, subject: dataSubject(transport.space, address), bytes, fingerprint };
}

/** Resolves once the submission is accepted. `deadline` is a `performance.now()` time. */
export async function sendSubmission(deps: GoalDeps, submission: Submission, deadline: number): Promise<void> {
  const { endpoint, id, fingerprint } = submission;
  const decision = await awaitDecision(deps, submission, deadline);
  if (fingerprint !== undefined && (decision.fingerprint ?? fingerprint) !== fingerprint) {
    const message = `the id ${id} was already used for a different request to ${endpoint}`;
    throw notExecuted(ErrorCode.Conflict, message, `use a new id, or see the existing goal with cotal goal show ${id}`);
  }
  if (decision.state === "rejected") throw goalFailure({ endpoint, id, ...decision });
}

type Decision = Pick<GoalStatus, "state" | "error"> & { readonly fingerprint?: string };

async function awaitDecision(deps: GoalDeps, submission: Submission, deadline: number): Promise<Decision> {
  const { endpoint, id } = submission;
  const timeoutOf = (maxMs: number): number => Math.max(1, Math.floor(Math.min(maxMs, deadline - performance.now())));
  const watch = deps.watch(endpoint, id);
  let sourceSeq: number | undefined;
  let polls = 0;
  try {
    do {
      sourceSeq ??= await append(deps, submission, timeoutOf(ATTEMPT_MS));
      await watch.changed(timeoutOf(backoffDelay(POLL, polls++)));
      const notice = watch.latest();
      if (notice !== undefined) return notice;
      const answer = await unlessTransient(deps.nc, deps.read({ endpoint, id, sourceSeq }, timeoutOf(ATTEMPT_MS)));
      if (answer?.quarantined !== undefined) return { state: "rejected", error: answer.quarantined };
      if (answer?.status?.id === id) return answer.status;
    } while (performance.now() < deadline);
    throw new CotalError(ErrorCode.DeadlineExceeded, "no decision arrived in time");
  } catch (thrown) {
    const cause = toCotalError(thrown);
    // Only if the first append was refused is it certain that nothing was stored.
    if (polls === 0 && cause.outcome === Outcome.NotExecuted) throw cause;
    throw new CotalError(cause.code, `the goal ${id} may still be accepted by ${endpoint}: ${cause.message}`, {
      outcome: Outcome.Unknown,
      next: `submit it again with the same id, or check it with cotal goal show ${id}`,
      details: [{ kind: GOAL_DETAIL, endpoint, id }],
      cause,
    });
  } finally {
    watch.stop();
  }
}

/** Returns the stream sequence, or `undefined` if the broker is unavailable. */
async function append(
  { nc, submitter }: GoalDeps,
  { endpoint, command, subject, bytes }: Submission,
  timeoutMs: number,
): Promise<number | undefined> {
  const action = `submit to ${endpoint}`;
  try {
    return numberIn(parseApiResponse((await request(nc, subject, bytes, { timeoutMs })).data, action), "seq");
  } catch (thrown) {
    const error = toPublishError(thrown, action);
    if (error.code === ErrorCode.Unavailable && !nc.isClosed()) return undefined;
    if (error.code !== ErrorCode.PermissionDenied) throw error;
    const { reason, next } = missingGrant(submitter, { endpoint, command });
    const message = `this credential may not submit ${endpoint} ${command}: ${reason}`;
    throw new CotalError(error.code, message, { outcome: Outcome.NotExecuted, next, details: error.details });
  }
}
