/**
 * Creates and revokes issuances (recorded upper bounds on a lifecycle's permissions) and credentials obtained through
 * delegation handles (§13.15, §13.1). No command or route calls it yet.
 *
 * Invariants
 * 1. Only the authority plane writes, and only for its own space. Any auth process can call `resolve`.
 * 2. An issuance names the grant that its permissions came from, so narrowing the grant invalidates it.
 * 3. A revocation succeeds only once the credentials are invalid and their holders are confirmed disconnected. Until
 *    then it throws, keeps what it has revoked, and resumes when called again.
 */
import { type DerivedEntry, recordDerivedCredential } from "../../../shared/identity/server/credentials/derived.ts";
import { holdersOf } from "../../../shared/identity/server/credentials/family.ts";
import { type IssueRequest, issue, renew } from "../../../shared/identity/server/issuance/issuance.ts";
import { retireIssuance, revokeHandle } from "../../../shared/identity/server/issuance/revoke.ts";
import { type ResolvedAuthority, callerAuthority } from "../../../shared/identity/server/issuance/resolve.ts";
import { ErrorCode, badRequest, notExecuted } from "../../../shared/core/contract/errors.ts";
import { dotForm, principal, samePrincipal, type Caller } from "../../../shared/core/contract/principals.ts";
import { isSameRef } from "../../../shared/identity/rows/issuances.ts";
import type { CredentialRow } from "../../../shared/identity/rows/ledger.ts";
import type { HandleSource, IssuedRef } from "../../../shared/identity/rows/sources.ts";
import { readActor } from "./actor-reads.ts";
import { disconnectHolders } from "./disconnect.ts";
import { type PlaneDeps, assertHoldsPlane, retryLedgerConflicts } from "./dependencies.ts";

export type Issuance = {
  /** The credential may be handed out once this resolves. */
  readonly issue: (request: IssueRequest) => Promise<void>;
  /** Keeps the issuance if its permissions are unchanged. Otherwise replaces it, using `next` as the new ID. */
  readonly renew: (request: IssueRequest & { readonly next: string }) => Promise<IssuedRef>;
  /** Looks up the issuance named in a caller's request subject. Throws unless it is still valid. */
  readonly resolve: (caller: Caller) => Promise<ResolvedAuthority>;
  /** Revokes an issuance and everything derived from it. */
  readonly withdraw: (ref: IssuedRef) => Promise<void>;
  /** Records a credential derived from handles. It may be handed out once this resolves. */
  readonly redeem: (entry: DerivedEntry) => Promise<void>;
  readonly revokeHandle: (handle: HandleSource) => Promise<void>;
};

export function createIssuance(deps: PlaneDeps): Issuance {
  const { ledger, space } = deps;
  const writeAsPlaneHolder = async <T>(run: () => Promise<T>): Promise<T> => {
    await assertHoldsPlane(deps);
    return retryLedgerConflicts(deps, run);
  };
  const assertSameSpace = ({ space: refSpace }: IssuedRef): void => {
    if (refSpace !== space)
      throw badRequest("the issuance belongs to another space", "ask the auth service of that space");
  };
  const revokeAndDisconnect = async (run: () => Promise<readonly CredentialRow[]>): Promise<void> =>
    disconnectHolders(deps, holdersOf(await writeAsPlaneHolder(run)));
  return {
    issue: async (request) => {
      assertSameSpace(request.ref);
      await assertCurrentGrantSource(deps, request);
      await writeAsPlaneHolder(() => issue(ledger, request));
    },
    renew: async (request) => {
      assertSameSpace(request.ref);
      await assertCurrentGrantSource(deps, request);
      const renewed = await writeAsPlaneHolder(() => renew(ledger, request));
      // The actor may still be connected with the replaced issuance's permissions.
      if (!isSameRef(renewed, request.ref)) await disconnectHolders(deps, [principal(renewed.owner, renewed.actor)]);
      return renewed;
    },
    resolve: (caller) => callerAuthority(ledger, space, caller, Math.floor(deps.now() / 1000)),
    withdraw: async (ref) => {
      assertSameSpace(ref);
      await revokeAndDisconnect(() => retireIssuance(ledger, ref, `withdrawn-${ref.generation}`));
    },
    redeem: (entry) => writeAsPlaneHolder(() => recordDerivedCredential(ledger, entry)),
    revokeHandle: (handle) => revokeAndDisconnect(() => revokeHandle(ledger, handle)),
  };
}

/** Throws unless `sources` lists the current revision of the actor's grant. Static spaces store none, so they pass. */
async function assertCurrentGrantSource({ ledger }: PlaneDeps, { ref, sources }: IssueRequest): Promise<void> {
  const who = principal(ref.owner, ref.actor);
  const row = await readActor(ledger, who);
  if (row === undefined) return;
  const listsCurrentGrant = sources.some(
    (source) => source.kind === "grant" && samePrincipal(source, who) && source.revision === row.revision,
  );
  if (listsCurrentGrant) return;
  throw notExecuted(
    ErrorCode.FailedPrecondition,
    `an issuance for ${dotForm(who)} must name the current revision of its grant`,
    "read the grant, derive the permissions from it, and include its revision in the sources",
  );
}
