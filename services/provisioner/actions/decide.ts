/**
 * The canonicalizer: turns each untrusted submission into one stored decision (§13.4).
 *
 * Invariants
 * 1. Every write is a create or a compare-and-set, so any number of processes may decide the same submission at once.
 * 2. The writes happen in this order: the obligation row; the claim on the goal id or on a pool slot; the decision; the
 *    pool item. After a crash in between, the submission is redelivered and the remaining writes are made.
 * 3. A rejection is permanent, so it never results from a cached contract or a broker failure. Failures are thrown.
 */
import { createFact } from "../../../shared/actions/server/facts.ts";
import { leaderGet } from "../../../shared/core/broker/storage/reads.ts";
import { notAChild } from "../../../shared/endpoints/contract/target-check.ts";
import type { BodyTarget } from "../../../shared/endpoints/contract/wire/envelope.ts";
import { AuthzMode } from "../../../shared/endpoints/contract/wire/modes.ts";
import { grantsOf } from "../context.ts";
import { isChildOf } from "../endpoints/target-modes.ts";
import { admitSubmission, recordDecision, retiredTarget } from "../../../shared/actions/server/submissions.ts";
import { digestOf } from "../../../shared/core/contract/canonical.ts";
import { CotalError, ErrorCode, notExecuted, toCotalError } from "../../../shared/core/contract/errors.ts";
import { isCoreEndpoint } from "../../../shared/endpoints/contract/wire/names.ts";
import {
  type AcceptanceFact,
  BindFact,
  DecisionFact,
  EFFECTS_ROUTE,
  QuarantineFact,
  factCaller,
  factError,
  goalStatusOf,
  rejectionFact,
} from "../../../shared/actions/contract/facts.ts";
import { bindSubject, decisionSubject, factSubject } from "../../../shared/actions/contract/subjects.ts";
import { type Journal, authorize, isRetiredSender, notify, rememberAcceptance } from "../goal-store/context.ts";
import { type Invalid, type Malformed, type Submission, type Valid, validate } from "./validate.ts";
import { presentsHandle } from "../../../shared/delegation/contract/handles.ts";
import { handleRefusal } from "./presented-handle.ts";
import { itemKey, poolOfRoute, poolRoute } from "../../../shared/pools/contract/subjects.ts";
import { MAX_ITEM_BYTES, encodeItem } from "../../../shared/pools/rows.ts";
import { admissionOf } from "../pools/admission.ts";
import type { PoolSettings } from "../../../shared/endpoints/contract/schema/documents.ts";
import { isRunActor } from "../../../shared/identity/rows/runs.ts";
import { isOverQuota } from "../../../shared/daemon/retention.ts";
import { announceConflict, announceDecision, announceEarlierResult } from "../goal-store/announce.ts";
import { copyCorrelation } from "../../../shared/endpoints/contract/wire/envelope.ts";

/** Room for the headers of a fact, and for the target's revision. */
const FACT_OVERHEAD_BYTES = 512;
/**
 * For a submission up to this size, the resulting fact or pool item is not measured: even five times as much fits any
 * supported `max_payload`.
 */
const SMALL_SUBMISSION_BYTES = 32 * 1024;

/** Returns the stored fact. Only then may the submission be acknowledged. */
export async function decide(
  journal: Journal,
  endpoint: string,
  submission: Submission,
): Promise<DecisionFact | QuarantineFact> {
  const { contracts } = journal;
  const validateAfresh = async () => validate(submission, await contracts.refresh(endpoint));
  const cached = validate(submission, contracts.cached(endpoint));
  if (cached.kind !== "valid") return decideValidated(journal, endpoint, submission, await validateAfresh());
  const verdict = await admit(journal, cached, submission);
  if (verdict instanceof CotalError) {
    // Another provisioner may have registered a revision that changes the command's capability or capacity.
    const current = await validateAfresh();
    const isRevised = current.kind !== "valid" || current.command !== cached.command;
    if (isRevised) return decideValidated(journal, endpoint, submission, current);
  }
  return record(journal, cached, verdict);
}

async function decideValidated(
  journal: Journal,
  endpoint: string,
  submission: Submission,
  checked: Valid | Invalid | Malformed,
): Promise<DecisionFact | QuarantineFact> {
  if (checked.kind === "malformed") return quarantine(journal, endpoint, submission, checked);
  return record(journal, checked, checked.kind === "valid" ? await admit(journal, checked, submission) : checked.error);
}

async function record(
  journal: Journal,
  checked: Valid | Invalid,
  verdict: AcceptanceFact | CotalError,
): Promise<DecisionFact> {
  const { ref } = checked;
  const { correlation } = checked.kind === "valid" ? checked.request : checked;
  const proposed =
    verdict instanceof CotalError
      ? { ...rejectionFact(ref, checked, verdict, Date.now()), correlation: copyCorrelation(correlation) }
      : verdict;
  // Returns the earlier decision if there is one, so `decision === proposed` means that this call stored it.
  const decision = await createFact(journal, decisionSubject(journal.space, ref), DecisionFact, proposed);
  if (decision.decision === "accepted") {
    const pool = poolOfRoute(decision.route);
    if (pool === undefined) rememberAcceptance(journal, ref, decision);
    else
      await admissionOf(journal, { endpoint: ref.endpoint, pool }).complete(
        itemKey(ref),
        decision,
        decision === proposed,
      );
  }
  notify(journal, ref, goalStatusOf(ref.endpoint, decision));
  const repeat = decision.fingerprint === checked.fingerprint ? "duplicate" : "conflict";
  if (repeat === "conflict") announceConflict(journal, ref, checked, copyCorrelation(correlation));
  // A client that follows only decisions waits for the first one, and compares its fingerprint.
  if (repeat === "duplicate" || journal.isStrict !== true) announceDecision(journal, ref, decision);
  if (checked.kind === "valid" && checked.target !== undefined && journal.ledger !== undefined) {
    await recordDecision(journal.ledger, ref, checked.target, decision);
  }
  if (decision !== proposed && repeat === "duplicate") await announceEarlierResult(journal, ref, decision);
  journal.hooks.onDecision(decision === proposed ? decision.decision : repeat);
  return decision;
}

/** The mode `ledger` needs no such check, because `authorize` reads the ledger for every submission. */
async function isExcludedByChildMode(journal: Journal, { ref, address }: Valid, target: BodyTarget): Promise<boolean> {
  if (address.target?.mode !== AuthzMode.Child || journal.isOpen) return false;
  return !(await isChildOf(grantsOf(journal), { principal: ref, uid: ref.uid }, target));
}

/** Returns the acceptance to store, or the reason to reject. */
async function admit(journal: Journal, valid: Valid, { data }: Submission): Promise<AcceptanceFact | CotalError> {
  const { ref, target, request } = valid;
  if (await isRetiredSender(journal, ref)) return notExecuted(ErrorCode.PermissionDenied, "the caller was retired");
  const capability = requiredCapability(valid);
  const revision = await authorize(journal, ref, capability);
  if (revision === undefined) {
    return notExecuted(ErrorCode.PermissionDenied, `the caller does not have the capability ${capability}`);
  }
  const refusal = presentsHandle(request.auth) ? await handleRefusal(journal, valid.address, request.auth) : undefined;
  if (refusal !== undefined) return refusal;
  if (target !== undefined && (await isExcludedByChildMode(journal, valid, target))) return notAChild(target);
  const overQuota = await quotaRefusal(journal, ref);
  if (overQuota !== undefined) return overQuota;
  const fact = acceptanceOf(valid, { revision, epoch: journal.self.epoch });
  const tooLarge = data.length > SMALL_SUBMISSION_BYTES ? sizeRefusal(journal, valid, fact) : undefined;
  if (tooLarge !== undefined) return tooLarge;
  if (target !== undefined && journal.ledger !== undefined) {
    const mappingRevision = await admitSubmission(journal.ledger, ref, target, fact);
    if (mappingRevision === undefined) return retiredTarget(target);
    fact.target = { owner: target.owner, actor: target.actor, lifecycleUid: target.lifecycleUid, mappingRevision };
  }
  if (valid.command.pool !== undefined) return (await reserveSlot(journal, valid, valid.command.pool)) ?? fact;
  if (request.goalId === undefined || (await bindGoal(journal, valid, request.goalId))) return fact;
  return notExecuted(ErrorCode.Conflict, `the goal ${request.goalId} already exists for a different request`);
}

/** The steps of a workflow run are never rejected, because the quota was checked when the run started. */
async function quotaRefusal(journal: Journal, { owner, actor }: Valid["ref"]): Promise<CotalError | undefined> {
  try {
    if (!isRunActor(actor)) await journal.checkQuota(owner);
    return undefined;
  } catch (error) {
    if (isOverQuota(error)) return toCotalError(error);
    throw error;
  }
}

function sizeRefusal({ store }: Journal, { command }: Valid, fact: AcceptanceFact): CotalError | undefined {
  if (command.pool !== undefined) {
    if (encodeItem(fact).length <= MAX_ITEM_BYTES) return undefined;
    return notExecuted(ErrorCode.ResourceExhausted, `the item would exceed ${MAX_ITEM_BYTES} bytes`);
  }
  const maxBytes = (store.info?.max_payload ?? Infinity) - FACT_OVERHEAD_BYTES;
  if (Buffer.byteLength(JSON.stringify(fact)) <= maxBytes) return undefined;
  return notExecuted(ErrorCode.ResourceExhausted, "the accepted request would exceed the broker's max_payload");
}

/** Returns the reason to reject if the pool is full. */
async function reserveSlot(
  journal: Journal,
  { ref, command: { name: pool } }: Valid,
  { capacity }: PoolSettings,
): Promise<CotalError | undefined> {
  if (await admissionOf(journal, { endpoint: ref.endpoint, pool }).reserve(itemKey(ref))) return undefined;
  return notExecuted(ErrorCode.ResourceExhausted, `the pool ${pool} is full: its capacity is ${capacity}`);
}

/** Returns the capability as a grant names it. Only a built-in (core) endpoint's command can require none. */
function requiredCapability({ ref: { endpoint }, command: { capability } }: Valid): string | undefined {
  if (isCoreEndpoint(endpoint)) return capability;
  return capability === undefined ? endpoint : `${endpoint}:${capability}`;
}

function acceptanceOf(valid: Valid, authzDecision: AcceptanceFact["authzDecision"]): AcceptanceFact {
  const { ref, fingerprint, request, command, target, sourceSeq, address } = valid;
  const ts = Date.now();
  return {
    v: 1,
    id: ref.id,
    decision: "accepted",
    fingerprint,
    request,
    caller: factCaller(ref),
    authz: address.target?.mode,
    target,
    contractDigests: { input: command.inputDigest, output: command.outputDigest },
    authzDecision,
    route: command.pool === undefined ? EFFECTS_ROUTE : poolRoute(command.name),
    readinessDeadlineMs: command.action?.readinessDeadlineMs,
    requires: command.action?.reauthorize === true ? requiredCapability(valid) : undefined,
    sourceSeq,
    ts,
    ...(command.pool && { workExpiry: ts + command.pool.expiryMs }),
  };
}

/** Claims the goal id for this request. Returns false if it already belongs to a different request. */
async function bindGoal(journal: Journal, { ref, fingerprint, sourceSeq }: Valid, goalId: string): Promise<boolean> {
  const proposed: BindFact = { v: 1, id: ref.id, fingerprint, sourceSeq, ts: Date.now() };
  const bind = await createFact(journal, bindSubject(journal.space, { ...ref, goalId }), BindFact, proposed);
  if (bind.fingerprint === fingerprint) return true;
  if (bind.id === ref.id) await decideWinner(journal, ref.endpoint, bind);
  return false;
}

/**
 * Decides the submission that claimed the goal id, reading it from the submission stream (`epj`). Submissions with the
 * same request id share one decision, so rejecting the conflicting submission first would reject the winner too.
 */
async function decideWinner(journal: Journal, endpoint: string, bind: BindFact): Promise<void> {
  const entry = await leaderGet(journal.store, journal.names.epj, bind.sourceSeq);
  if (entry === undefined) return;
  const submission = { ...entry, headerNames: entry.headers?.keys() ?? [] };
  const winner = validate(submission, await journal.contracts.refresh(endpoint));
  if (winner.kind !== "valid" || winner.fingerprint !== bind.fingerprint) return;
  await record(journal, winner, await admit(journal, winner, submission));
}

async function quarantine(
  journal: Journal,
  endpoint: string,
  { seq: sourceSeq, data }: Submission,
  { address, error }: Malformed,
): Promise<QuarantineFact> {
  const subject = factSubject(journal.space, endpoint, { family: "quar", sourceSeq });
  const fact = await createFact(journal, subject, QuarantineFact, {
    v: 1,
    decision: "quarantined",
    sourceSeq,
    submissionDigest: digestOf(data),
    error: factError(error),
    caller: address && factCaller(address),
    ts: Date.now(),
  });
  journal.hooks.onQuarantine(endpoint, fact);
  return fact;
}
