/**
 * Looks up a caller's issuance and checks that it is still valid, for the endpoint that serves the request (§13.15).
 *
 * The request subject carries the issuance's ID, called a generation. Two rows are stored under it. The "evidence"
 * holds the permissions and their sources: the lifecycles, grants, handles and parent issuances that they depend on.
 * The "attempt" holds the state (`prepared`, `active` or `retired`) and a digest of the evidence.
 *
 * Invariants
 * 1. The issuance must be active and unexpired, the digest must match, and every source must still be valid. The state
 *    is read before and after checking the sources, to catch a revocation in between.
 * 2. Anything else is an error with a reason. Nothing is cached, and the caller's own claims are not trusted.
 * 3. A caller whose subject has no generation has no issuance and gets a distinct error.
 */
import { CotalError, ErrorCode, Outcome, notExecuted } from "../../../core/contract/errors.ts";
import { dotForm, principal, type Caller } from "../../../core/contract/principals.ts";
import { type IssuedEvidence, evidenceDigest } from "../../rows/issuances.ts";
import type { IssuedRef, Source } from "../../rows/sources.ts";
import { requireOpenGate, requireLiveHandle } from "../credentials/derived.ts";
import { readAttempt, readEvidence } from "./transitions.ts";
import { assertGrantUnchanged } from "./live-grant.ts";
import type { LedgerStore } from "../store.ts";

/** Error detail kind for a caller without an issuance. */
export const UNBOUND_CALLER = "ai.cotal.ep.unbound-caller-authority";

export type ResolvedAuthority = {
  readonly evidence: IssuedEvidence;
  /** Revision of the attempt row. */
  readonly revision: number;
};

/** A concurrent renewal rewrites the attempt row and forces a retry. */
const MAX_TRIES = 4;

/** Resolves the caller identified by a request's subject. Throws `permission-denied` if it has no generation. */
export async function callerAuthority(
  store: Pick<LedgerStore, "read">,
  space: string,
  { principal: { owner, actor }, uid, generation }: Caller,
  /** Unix seconds. */
  now: number,
): Promise<ResolvedAuthority> {
  if (generation !== undefined) return resolveIssued(store, { space, owner, actor, uid, generation }, now);
  throw new CotalError(ErrorCode.PermissionDenied, "this command requires issued authority", {
    outcome: Outcome.NotExecuted,
    next: "call with an issued credential, on the versioned rail",
    details: [{ kind: UNBOUND_CALLER }],
  });
}

/**
 * Throws:
 * - `permission-denied` if the generation was never issued
 * - `expired` if it is expired or retired, or a source handle or grant is no longer valid
 * - `failed-precondition` if a source lifecycle is not current or its gate is closed
 * - `unavailable` if the attempt row keeps changing
 */
export async function resolveIssued(
  store: Pick<LedgerStore, "read">,
  ref: IssuedRef,
  now: number,
): Promise<ResolvedAuthority> {
  for (let tries = 1; tries <= MAX_TRIES; tries += 1) {
    const revision = await activeRevision(store, ref, undefined);
    const evidence = await requireEvidence(store, ref, now);
    await Promise.all(evidence.sources.map((source) => assertSourceValid(store, source, now)));
    if ((await activeRevision(store, ref, evidence)) === revision) return { evidence, revision };
  }
  throw refuse(ErrorCode.Unavailable, ref, "is being renewed too often to resolve", "try again");
}

async function activeRevision(
  store: Pick<LedgerStore, "read">,
  ref: IssuedRef,
  expected: IssuedEvidence | undefined,
): Promise<number> {
  const attempt = await readAttempt(store, ref);
  if (attempt === undefined || attempt.value.state === "prepared") throw neverIssued(ref);
  if (attempt.value.state === "retired") throw noLongerValid(ref);
  if (expected === undefined || attempt.value.evidence === evidenceDigest(expected)) return attempt.revision;
  throw refuse(
    ErrorCode.FailedPrecondition,
    ref,
    "has evidence that does not match its attempt",
    "the row is corrupt; compare it with a backup, or restore the space",
  );
}

async function requireEvidence(store: Pick<LedgerStore, "read">, ref: IssuedRef, now: number): Promise<IssuedEvidence> {
  const evidence = await readEvidence(store, ref);
  if (evidence === undefined) throw neverIssued(ref);
  const { expiresAt } = evidence.value;
  if (expiresAt !== undefined && expiresAt <= now) throw noLongerValid(ref);
  return evidence.value;
}

async function assertSourceValid(store: Pick<LedgerStore, "read">, source: Source, now: number): Promise<void> {
  switch (source.kind) {
    case "lifecycle":
      await requireOpenGate(store, principal(source.owner, source.actor), source.uid);
      return;
    case "grant":
      return assertGrantUnchanged(store, source);
    case "handle":
      await requireLiveHandle(store, source);
      return;
    case "issued":
      // No recursion is needed, because an issuance also lists its ancestors' sources.
      await activeRevision(store, source.ref, await requireEvidence(store, source.ref, now));
  }
}

const neverIssued = (ref: IssuedRef): CotalError =>
  refuse(ErrorCode.PermissionDenied, ref, "was never issued", "ask the service that minted the credential to issue it");

const noLongerValid = (ref: IssuedRef): CotalError =>
  refuse(ErrorCode.Expired, ref, "is no longer valid", "request a new issuance with a new generation");

function refuse(code: ErrorCode, { owner, actor, generation }: IssuedRef, reason: string, next: string): CotalError {
  return notExecuted(code, `the generation ${generation} of ${dotForm({ owner, actor })} ${reason}`, next);
}
