/**
 * Keeps a submission from being accepted unnoticed while the actor that it targets is being retired (§13.4). Before
 * accepting, the canonicalizer writes a `provisional` obligation row, which the retirement will find.
 *
 * Invariant: the submission's decision, which can be created only once, settles the race, and the row only copies it. A
 * retirement that finds a `provisional` row tries to create a rejection, so a canonicalizer that was delayed for any
 * length of time can no longer accept.
 */
import { type FactWriter, createFact } from "./facts.ts";
import { ErrorCode, notExecuted } from "../../core/contract/errors.ts";
import { dotForm } from "../../core/contract/principals.ts";
import type { BodyTarget } from "../../endpoints/contract/wire/envelope.ts";
import { type AcceptanceFact, DecisionFact, rejectionFact } from "../contract/facts.ts";
import { type SubmissionRef, decisionSubject } from "../contract/subjects.ts";
import { ObligationRow, obligationKey } from "../../identity/rows/obligations.ts";
import { parseRecordKey } from "../../endpoints/rows/record-kinds.ts";
import { type LedgerStore, type Row, createOrRead, readRow } from "../../identity/server/store.ts";
import {
  type Settle,
  activeHeadRevision,
  settleSelf,
  trySetState,
} from "../../identity/server/lifecycle/obligations.ts";

const keyOf = (ref: SubmissionRef, target: BodyTarget): string =>
  obligationKey.of({ ...ref, target: target.lifecycleUid });

export const retiredTarget = (target?: BodyTarget) =>
  notExecuted(ErrorCode.Expired, `${target ? dotForm(target) : "the target"} is not active under this lifecycle`);

/** Returns the revision of the target's head, or `undefined` if it is not active or not at the revision that it names. */
export async function targetRevision(ledger: LedgerStore, target: BodyTarget): Promise<number | undefined> {
  const revision = await activeHeadRevision(ledger, target, target.lifecycleUid);
  return revision === (target.mappingRevision ?? revision) ? revision : undefined;
}

/**
 * Records the obligation and returns the revision of the target's head, or `undefined` if the target is not active.
 * Submissions with the same id share the row, as they share the decision.
 */
export async function admitSubmission(
  ledger: LedgerStore,
  ref: SubmissionRef,
  target: BodyTarget,
  { fingerprint, sourceSeq, route }: AcceptanceFact,
): Promise<number | undefined> {
  const mappingRevision = await targetRevision(ledger, target);
  if (mappingRevision === undefined) return undefined;
  // `epf` means that the decision is stored in the endpoint facts stream.
  const row = { v: 1, state: "provisional", decision: "epf", opId: ref.id, fingerprint, sourceSeq, route } as const;
  await createOrRead(ledger, "records", keyOf(ref, target), ObligationRow, { ...row, mappingRevision });
  // Read the head again: a retirement that began before the row was written may have missed the row.
  return activeHeadRevision(ledger, target, target.lifecycleUid);
}

/** Moves a `provisional` row, if there is one, to the state of the stored decision. */
export async function recordDecision(
  ledger: LedgerStore,
  ref: SubmissionRef,
  target: BodyTarget,
  decision: DecisionFact,
): Promise<void> {
  const key = keyOf(ref, target);
  const row = await readRow(ledger, "records", key, ObligationRow);
  if (row?.value.state !== "provisional") return;
  const isAccepted = decision.decision === "accepted" && decision.target?.lifecycleUid === target.lifecycleUid;
  await trySetState(ledger, key, row, isAccepted ? "accepted" : "rejected");
}

/** Marks the obligation of finished work `terminal`. */
export async function closeObligation(
  ledger: LedgerStore,
  ref: SubmissionRef,
  { target }: Pick<AcceptanceFact, "target">,
): Promise<void> {
  if (target === undefined) return;
  const key = keyOf(ref, target);
  let row = await readRow(ledger, "records", key, ObligationRow);
  if (row?.value.state === "provisional") {
    await trySetState(ledger, key, row, "accepted");
    row = await readRow(ledger, "records", key, ObligationRow);
  }
  if (row?.value.state === "accepted") await trySetState(ledger, key, row, "terminal");
}

/** The submission that an obligation's key names, and its target's lifecycle UID. */
export function parseObligationKey(key: string): { readonly ref: SubmissionRef; readonly target: string } {
  const { endpoint = "", owner = "", actor = "", uid = "", id = "", target = "" } = parseRecordKey(key)?.values ?? {};
  return { ref: { endpoint, owner, actor, uid, id }, target };
}

/** Settles an obligation during a retirement. It is for either a KV write (`self`) or a submission. */
export function settleObligation(ledger: LedgerStore, facts: FactWriter): Settle {
  return async (key, row: Row<ObligationRow>) => {
    if (row.value.decision === "self") return settleSelf(ledger)(key, row);
    const { ref, target } = parseObligationKey(key);
    const rejection = rejectionFact(ref, row.value, retiredTarget(), Date.now());
    const decision = await createFact(facts, decisionSubject(facts.space, ref), DecisionFact, rejection);
    const isAccepted = decision.decision === "accepted" && decision.target?.lifecycleUid === target;
    await trySetState(ledger, key, row, isAccepted ? "accepted" : "rejected");
  };
}
