/**
 * Creates and renews issuances (§13.15). An issuance sets an upper bound (ceiling) on one lifecycle's permissions. It
 * is valid only while its sources are: the lifecycles, grants, handles and parent issuances that it depends on. Its ID
 * is called a generation, and callers include it in their request subjects.
 *
 * It is stored in these rows, written in this order:
 * - the attempt holds its state, which starts as `prepared`
 * - the evidence holds its ceiling and sources
 * - an index row per source lets a revocation of that source find it
 * - an accepted row per credential links the credential to it
 *
 * Finally the attempt becomes `active`, and only then may the credential be handed out. A renewal repeats these steps.
 *
 * Invariants
 * 1. A generation is permanently bound to one ceiling.
 * 2. Revoking a source freezes its gate, then retires every issuance in its index. An issuance being created at that
 *    moment either sees the frozen gate, or is already in the index and is retired. Both make `issue` fail.
 * 3. An issuance also lists its ancestors' sources, so one index read finds every descendant.
 * 4. Every step is idempotent. A `prepared` attempt permits nothing and can be resumed. If a revocation interrupts
 *    `issue`, the credential that it recorded is revoked too.
 */
import { retryOnConflict } from "../../../core/broker/errors.ts";
import { type CotalError, ErrorCode, badRequest, notExecuted } from "../../../core/contract/errors.ts";
import { dotForm, principal } from "../../../core/contract/principals.ts";
import {
  AcceptedRow,
  type AttemptRow,
  IssuedEvidence,
  IssuedIndexRow,
  type IssuedPermissions,
  evidenceDigest,
  lifecycleSourceOf,
  isSameRef,
  issuedKey,
  sourceSet,
  stepAttempt,
} from "../../rows/issuances.ts";
import { ledgerKey } from "../../rows/ledger.ts";
import type { HandleSource, IssuedRef, Source } from "../../rows/sources.ts";
import { recordDerivedCredential, requireOpenGate } from "../credentials/derived.ts";
import { rollBackCredential } from "../credentials/record.ts";
import { assertGrantUnchanged } from "./live-grant.ts";
import { retireIssuance } from "./revoke.ts";
import { moveAttempt, readAttempt, readEvidence } from "./transitions.ts";
import { readReservation } from "../lifecycle/reservation.ts";
import { type LedgerStore, createOrRead } from "../store.ts";

export type IssueRequest = {
  readonly ref: IssuedRef;
  /** Sources in addition to the holder's lifecycle. */
  readonly sources: readonly Source[];
  readonly permissions: IssuedPermissions;
  /** Unix seconds. If omitted, the issuance lasts as long as its sources. */
  readonly expiresAt?: number;
  /** `expires` is in Unix seconds and must not be later than `expiresAt`. */
  readonly credential: { readonly id: string; readonly expires: number };
};

/** Throws `bad-request` if the request does not yield valid evidence. */
async function buildEvidence(store: LedgerStore, request: IssueRequest): Promise<IssuedEvidence> {
  const { ref, permissions, expiresAt } = request;
  const parents = await Promise.all(
    request.sources.flatMap((source) => (source.kind === "issued" ? [parentOf(store, source.ref)] : [])),
  );
  const parsed = IssuedEvidence.safeParse({
    version: 1,
    ref,
    sources: sourceSet([lifecycleSourceOf(ref), ...request.sources, ...parents.flatMap(({ sources }) => sources)]),
    permissions,
    ...(expiresAt === undefined ? {} : { expiresAt }),
  });
  if (!parsed.success) {
    throw badRequest(`invalid issuance: ${parsed.error.issues[0]?.message ?? ""}`);
  }
  if ([parsed.data, ...parents].some(({ expiresAt: expiry = Infinity }) => request.credential.expires > expiry)) {
    throw badRequest("a credential cannot outlive its issuance", "use an earlier expiry");
  }
  return parsed.data;
}

async function parentOf(store: LedgerStore, ref: IssuedRef): Promise<IssuedEvidence> {
  const parent = await readEvidence(store, ref);
  if (parent === undefined) throw unusableGenerationError(ref, undefined);
  return parent.value;
}

const MAX_ATTEMPTS = 8;

/**
 * Issues authority, or renews it with the same ceiling. Idempotent.
 *
 * Throws `already-exists` if the generation has another ceiling, `expired` if it or a source is no longer valid, and
 * `failed-precondition` if a lifecycle is not current or its gate is not open.
 */
export async function issue(store: LedgerStore, request: IssueRequest): Promise<IssuedEvidence> {
  return retryOnConflict(MAX_ATTEMPTS, () => issueOnce(store, request));
}

async function issueOnce(store: LedgerStore, request: IssueRequest): Promise<IssuedEvidence> {
  const { ref, credential } = request;
  const evidence = await buildEvidence(store, request);
  const digest = evidenceDigest(evidence);
  await assertOrdinaryUids(store, evidence.sources);
  const prepared = await moveAttempt(store, ref, { to: "prepared", ref, evidence: digest });
  if (prepared.kind === "refused") throw unusableGenerationError(ref, prepared.now?.value);
  const stored = await createOrRead(store, "issued", issuedKey.evidence(ref), IssuedEvidence, evidence);
  if (evidenceDigest(stored.value) !== digest) throw evidenceMismatch(ref);
  await Promise.all(
    evidence.sources.map((source) =>
      createOrRead(store, "issued", issuedKey.bySource(source, ref), IssuedIndexRow, { version: 1, source, ref }),
    ),
  );
  await Promise.all(evidence.sources.map((source) => fenceSource(store, source, ref)));
  await recordDerivedCredential(store, {
    principal: principal(ref.owner, ref.actor),
    uid: ref.uid,
    credentialId: credential.id,
    expires: credential.expires,
    handles: evidence.sources.filter((source): source is HandleSource => source.kind === "handle"),
    generation: ref.generation,
  });
  await linkCredential(store, ref, credential.id, digest);
  await markActive(store, request);
  return evidence;
}

/** Throws if a source's UID is under service custody (`lifecycle/reservation.ts`). Call before any write (§13.1). */
async function assertOrdinaryUids(store: LedgerStore, sources: readonly Source[]): Promise<void> {
  await Promise.all(
    sources.flatMap((source) => (source.kind === "lifecycle" ? [readReservation(store, source.uid)] : [])),
  );
}

/** Writes the accepted row. `token` is the credential's ID, and `evidence` is the digest of the evidence. */
async function linkCredential(store: LedgerStore, ref: IssuedRef, token: string, evidence: string): Promise<void> {
  const row: AcceptedRow = { version: 1, token, ref, evidence };
  const { value } = await createOrRead(store, "accepted", issuedKey.accepted(token), AcceptedRow, row);
  if (isSameRef(value.ref, ref) && value.evidence === evidence) return;
  throw notExecuted(ErrorCode.AlreadyExists, "this key is already used by another issuance", "generate a new key");
}

/** The last write. It fails if a concurrent revocation has changed the attempt. */
async function markActive(store: LedgerStore, { ref, credential }: IssueRequest): Promise<void> {
  const attempt = await readAttempt(store, ref);
  const move = stepAttempt(attempt?.value, { to: "active" });
  if (attempt === undefined || move.kind === "refused") {
    // The revocation may have scanned the credentials before this row existed.
    await rollBackCredential(store, ledgerKey.cred(ref.uid, credential.id));
    throw unusableGenerationError(ref, attempt?.value);
  }
  const row = move.kind === "move" ? move.row : attempt.value;
  await store.cas("issued", issuedKey.attempt(ref), row, attempt.revision);
}

/**
 * Checks that a source is valid, then writes its gate or attempt back unchanged: the compare-and-set fails if it was
 * revoked in between. `recordDerivedCredential` does the same for the holder's own lifecycle and for handles.
 */
async function fenceSource(store: LedgerStore, source: Source, { uid }: IssuedRef): Promise<void> {
  if (source.kind === "lifecycle" && source.uid !== uid) {
    const gate = await requireOpenGate(store, principal(source.owner, source.actor), source.uid);
    await store.cas("auth", ledgerKey.gate(source.uid), gate.value, gate.revision);
  }
  // A grant needs no write, because `resolve.ts` checks its revision whenever the issuance is used.
  if (source.kind === "grant") await assertGrantUnchanged(store, source);
  if (source.kind === "issued") {
    const attempt = await readAttempt(store, source.ref);
    // A `prepared` attempt counts as never issued.
    const isRetired = attempt?.value.state === "retired";
    if (attempt?.value.state !== "active")
      throw unusableGenerationError(source.ref, isRetired ? attempt.value : undefined);
    await store.cas("issued", issuedKey.attempt(source.ref), attempt.value, attempt.revision);
  }
}

function unusableGenerationError({ generation, ...holder }: IssuedRef, found: AttemptRow | undefined): CotalError {
  const who = dotForm(principal(holder.owner, holder.actor));
  if (found !== undefined && found.state !== "retired") {
    const message = `the generation ${generation} of ${who} has another ceiling`;
    return notExecuted(
      ErrorCode.AlreadyExists,
      message,
      "use a new generation; an existing one cannot change its ceiling",
    );
  }
  const message = `the generation ${generation} of ${who} ${found === undefined ? "was never issued" : "is no longer valid"}`;
  return notExecuted(ErrorCode.Expired, message, "request a new issuance with a new generation");
}

function evidenceMismatch(ref: IssuedRef): CotalError {
  const message = `the ledger row ${issuedKey.evidence(ref)} does not match the digest in its attempt`;
  return notExecuted(
    ErrorCode.FailedPrecondition,
    message,
    "the row is corrupt; compare it with a backup, or restore the space",
  );
}

/**
 * Renews under the same generation if the ceiling is identical (§13.15). Otherwise issues generation `next` and retires
 * the old one. The caller chooses `next` so that retries are idempotent.
 */
export async function renew(
  store: LedgerStore,
  { ref: currentRef, next, ...request }: IssueRequest & { readonly next: string },
): Promise<IssuedRef> {
  const unchanged = { ...request, ref: currentRef };
  const before = await readEvidence(store, currentRef);
  if (before !== undefined && evidenceDigest(before.value) === evidenceDigest(await buildEvidence(store, unchanged))) {
    await issue(store, unchanged);
    return currentRef;
  }
  const ref = { ...currentRef, generation: next };
  await issue(store, { ...request, ref });
  await retireIssuance(store, currentRef, `renewed-${next}`);
  return ref;
}
