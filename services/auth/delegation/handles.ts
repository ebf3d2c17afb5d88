/**
 * Issues, redeems, revokes and lists capability handles (§13.6). A holder can lend rights on, so a handle is presented
 * as a chain: its ancestors, then itself (the leaf). Redeeming it registers a key that can connect with those rights.
 *
 * Invariants
 * 1. A new handle passes the same verification as a presented one before it is returned.
 * 2. A redeemed credential is indexed under every handle of its chain, so revoking any of those handles revokes it,
 *    even during the redemption (`shared/identity/server/credentials/derived.ts`).
 * 3. A revocation returns only once the connections of all descendants are confirmed closed. It is safe to repeat.
 */
import { mapConcurrent } from "../../../shared/core/async/map-concurrent.ts";
import { readAnchor } from "../../../shared/delegation/server/anchors.ts";
import { recordDerivedCredential, revokeHandle } from "../../../shared/identity/server/credentials/derived.ts";
import {
  addDelegation,
  connectionNameOf,
  readDelegations,
  removeDelegation,
} from "../../../shared/delegation/server/delegations.ts";
import { readChain } from "../../../shared/delegation/server/handle-access.ts";
import { rightsOf, verifyChain } from "../../../shared/delegation/server/verify-handle.ts";
import { createOrRead } from "../../../shared/identity/server/store.ts";
import { readHead } from "../../../shared/identity/server/transitions.ts";
import { canonicalDigest } from "../../../shared/core/contract/canonical.ts";
import { ErrorCode, badRequest, notExecuted, toCotalError } from "../../../shared/core/contract/errors.ts";
import { generateNonce, parseDotForm, type Caller } from "../../../shared/core/contract/principals.ts";
import { CapabilityName } from "../../../shared/endpoints/contract/wire/capabilities.ts";
import { recordKey } from "../../../shared/endpoints/rows/record-kinds.ts";
import { handleEntry } from "../../../shared/identity/rows/sources.ts";
import { type Anchor, Revocation } from "../../../shared/delegation/contract/anchors.ts";
import type { IssueArgs, ListedHandle, RevokeArgs } from "../../../shared/delegation/contract/commands.ts";
import {
  type Chain,
  type Handle,
  HandleRow,
  MAX_LIVE_SECONDS,
  callerOf,
  fullIdOf,
  leafOf,
  parseChain,
  sourceOf,
} from "../../../shared/delegation/contract/handles.ts";
import { artifactRefused } from "../../../shared/delegation/contract/refusals.ts";
import { keyIdOf, signArtifact } from "../../../shared/delegation/client/artifacts.ts";
import { denied } from "../managed/delegator.ts";
import { readActor } from "../authority/actor-reads.ts";
import { retryLedgerConflicts } from "../authority/dependencies.ts";
import { disconnectHolders } from "../authority/disconnect.ts";
import type { DelegationDeps } from "./dependencies.ts";
import { authorizeChain } from "./parties.ts";
import type { SigningKeys } from "./signers.ts";

const DEFAULT_TTL_SECONDS = 3600;
const LIST_CONCURRENCY = 8;

/** Signs a new handle, derived from `args.parent` if that is given, and returns its chain as JSON text. */
export async function issue(
  deps: DelegationDeps,
  keyFor: SigningKeys,
  issuer: Caller,
  args: IssueArgs,
): Promise<string> {
  const parents = args.parent === undefined ? undefined : parseChain(args.parent);
  // The rights come from the first issuer in the chain.
  const [lender = issuer] = parents === undefined ? [] : (await verifyChain(deps, parents, issuer)).issuers;
  const [withheld] = (await rightsOf(deps, lender, args.grants)).withheld;
  if (withheld !== undefined) throw artifactRefused("widened", `cannot lend ${withheld}`);
  const body = await unsignedHandle(deps, args, parents && leafOf(parents));
  assertLifetime(deps, body);
  const key = await keyFor(
    issuer,
    args.grants.map(({ endpoint }) => endpoint),
  );
  const text = JSON.stringify([
    ...(parents ?? []),
    signArtifact({ ...body, issuer: { keyId: keyIdOf(key.publicKey) } }, key),
  ]);
  const chain = parseChain(text);
  const { issuers } = await authorizeChain(deps, chain, callerOf(body.holder));
  if (body.sturdy) await store(deps, chain, issuers, [issuer]);
  return text;
}

async function unsignedHandle(
  deps: DelegationDeps,
  args: IssueArgs,
  parent: Handle | undefined,
): Promise<Omit<Handle, "issuer" | "sig">> {
  const { to, grants, ttlSeconds, live = parent?.sturdy === false } = args;
  const who = parseDotForm(to);
  const head = who && (await readHead(deps.ledger, who))?.value;
  if (head?.state !== "active")
    throw notExecuted(
      ErrorCode.NotFound,
      `${to} is not an active actor`,
      "check the name; it must have connected once",
    );
  const iat = Math.max(Math.floor(deps.now() / 1000), parent?.nbf ?? parent?.iat ?? 0);
  return {
    v: 1,
    id: generateNonce(deps.random),
    space: deps.space,
    holder: { id: to, lifecycleUid: head.lifecycleUid },
    grants,
    iat,
    exp: ttlSeconds === undefined ? Math.min(iat + DEFAULT_TTL_SECONDS, parent?.exp ?? Infinity) : iat + ttlSeconds,
    parentDigest: parent && canonicalDigest(parent),
    sturdy: !live,
    epoch: live ? head.processEpoch : undefined,
  };
}

function assertLifetime(
  { maxHandleSeconds }: DelegationDeps,
  { iat, exp, sturdy }: Pick<Handle, "iat" | "exp" | "sturdy">,
): void {
  const max = sturdy ? maxHandleSeconds : MAX_LIVE_SECONDS;
  if (exp - iat > max)
    throw badRequest(
      `a ${sturdy ? "" : "live "}handle may last at most ${max / 3600} hours`,
      "choose a shorter lifetime",
    );
}

/** Stores the chain, and makes it appear in `handle-list` for each actor in `listedFor`. */
async function store(
  deps: DelegationDeps,
  chain: Chain,
  issuers: readonly Caller[],
  listedFor: readonly Caller[],
): Promise<void> {
  const leaf = leafOf(chain);
  const key = recordKey("handle", { ...leaf.issuer, id: leaf.id }, "spec");
  const { value } = await createOrRead(deps.ledger, "records", key, HandleRow, { chain });
  if (leafOf(value.chain).sig !== leaf.sig)
    throw artifactRefused("replayed", `another handle has the id ${fullIdOf(leaf)}`);
  const entry = {
    source: handleEntry(sourceOf(leaf)),
    holder: leaf.holder.lifecycleUid,
    issuers: issuers.map(({ uid }) => uid),
    exp: leaf.exp,
  };
  for (const { uid } of listedFor) await retryLedgerConflicts(deps, () => addDelegation(deps.ledger, uid, entry));
}

/** Returns the sentinel with which `userKey` can connect. */
export async function redeem(deps: DelegationDeps, holder: Caller, text: string, userKey: string): Promise<string> {
  const chain = parseChain(text);
  const { issuers } = await authorizeChain(deps, chain, holder);
  for (const handle of chain) assertLifetime(deps, handle);
  await store(deps, chain, issuers, [...issuers, holder]);
  const { principal, uid } = holder;
  const expires = leafOf(chain).exp;
  await retryLedgerConflicts(deps, () =>
    recordDerivedCredential(deps.ledger, {
      principal,
      uid,
      credentialId: userKey,
      expires,
      handles: chain.map(sourceOf),
    }),
  );
  return deps.sentinel(holder, userKey, expires);
}

export async function revoke(deps: DelegationDeps, caller: Caller, args: RevokeArgs): Promise<void> {
  const { ledger } = deps;
  const [keyId = "", id = ""] = args.id.split(".");
  const handle = { issuerKeyId: keyId, id };
  const source = handleEntry(handle);
  const chain = await readChain(ledger, source);
  if (chain === undefined && args.live !== true) {
    throw notExecuted(
      ErrorCode.NotFound,
      `there is no handle ${args.id}`,
      "check the id; to revoke a live handle, pass the handle itself",
    );
  }
  const anchors = await Promise.all(
    (chain?.map(({ issuer }) => issuer.keyId) ?? [keyId]).map((each) => readAnchor(ledger, each)),
  );
  if (!(chain && leafOf(chain).holder.lifecycleUid === caller.uid)) await assertMayRevoke(deps, caller, anchors);
  await createOrRead(ledger, "records", recordKey("handle", { keyId, id }, "status"), Revocation, {
    revokedAt: Math.floor(deps.now() / 1000),
  });
  const credentials = await retryLedgerConflicts(deps, () => revokeHandle(ledger, handle));
  // The last source of a credential is the handle that was redeemed for it, and its connections are named after that.
  const redeemed = [...new Set(credentials.flatMap(({ sourceChain }) => sourceChain.slice(-1)))];
  await disconnectHolders(deps, redeemed.map(connectionNameOf));
  for (const each of new Set([source, ...redeemed])) await unlist(deps, each);
}

/** Allows the operator, any issuer in the chain, and an actor with `approve` that has the same owner as an issuer. */
async function assertMayRevoke(
  deps: DelegationDeps,
  { principal, uid }: Caller,
  anchors: readonly (Anchor | undefined)[],
): Promise<void> {
  if (deps.isReservedOwner(principal.owner) || anchors.some((anchor) => anchor?.lifecycleUid === uid)) return;
  const isOwner = anchors.some((anchor) => anchor?.owner.startsWith(`${principal.owner}.`));
  if (isOwner && (await readActor(deps.ledger, principal))?.value.capabilities.includes(CapabilityName.Approve)) return;
  throw denied("you neither issued nor hold this handle", "ask its issuer or the operator to revoke it");
}

/** Removes a handle from the `handle-list` of the first issuer and of every holder in its chain. */
async function unlist(deps: DelegationDeps, source: string): Promise<void> {
  const chain = await readChain(deps.ledger, source);
  const lender = chain && (await readAnchor(deps.ledger, chain[0].issuer.keyId))?.lifecycleUid;
  if (chain === undefined || lender === undefined) return;
  for (const uid of [lender, ...chain.map(({ holder }) => holder.lifecycleUid)]) {
    await retryLedgerConflicts(deps, () => removeDelegation(deps.ledger, uid, source));
  }
}

export async function list(deps: DelegationDeps, { uid }: Caller): Promise<ListedHandle[]> {
  const handles = await mapConcurrent(await readDelegations(deps.ledger, uid), LIST_CONCURRENCY, async ({ source }) => {
    const chain = await readChain(deps.ledger, source);
    if (chain === undefined) return [];
    const leaf = leafOf(chain);
    const problem = await verifyChain(deps, chain, callerOf(leaf.holder)).then(
      () => undefined,
      (thrown: unknown) => toCotalError(thrown).message,
    );
    return [
      {
        id: fullIdOf(leaf),
        holder: leaf.holder.id,
        endpoints: leaf.grants.map(({ endpoint }) => endpoint),
        exp: leaf.exp,
        problem,
      },
    ];
  });
  return handles.flat();
}
