/**
 * Mints a static credential (§9). It is returned only once its lifecycle is active and its consumers and read list
 * exist.
 *
 * Invariants
 * 1. Names, channel lists, capabilities and JWT size are validated before the first write.
 * 2. The operation ID derives from the user key, so a retry after a crash reaches the same lifecycle and no other
 *    caller can take it over.
 * 3. The caller sends only its public key, never the seed.
 * 4. An agent's whole grant is stored, because it limits the managed agents and runs that it starts (`grants.ts`).
 * 5. Capabilities are resolved to commands at every mint, so a renewal includes newly registered commands.
 */
import { ensureLifecycleDurables, ensureRoleQueue } from "../../../shared/messaging/server/lifecycle-durables.ts";
import { Account } from "../../../shared/core/contract/permission-row.ts";
import { type BuiltProfile, PROFILES, type ScopeOf } from "../../../shared/profiles/matrix.ts";
import { type ActivatedLifecycle, activate } from "../../../shared/identity/server/lifecycle/activation.ts";
import { recordRootCredential } from "../../../shared/identity/server/credentials/record.ts";
import { type ResolvedCapabilities, resolveCapabilities } from "../../../shared/identity/server/capabilities.ts";
import { adoptRestored } from "../../../shared/identity/server/lifecycle/restored.ts";
import { createOrRead } from "../../../shared/identity/server/store.ts";
import { canonicalDigest } from "../../../shared/core/contract/canonical.ts";
import { minimalList } from "../../../shared/core/contract/channels.ts";
import { CotalError, ErrorCode, Outcome, badRequest } from "../../../shared/core/contract/errors.ts";
import {
  type Principal,
  dotForm,
  generateLifecycleUid,
  generateNonce,
  principal,
  checkName,
} from "../../../shared/core/contract/principals.ts";
import { channelLists } from "./acl-lists.ts";
import { grantedCapabilities } from "../../../shared/endpoints/contract/wire/capabilities.ts";
import type { MintAnswer, MintArgs } from "../../../shared/spaces/contract/provisioner-shapes.ts";
import { AclRow, ledgerKey } from "../../../shared/identity/rows/ledger.ts";
import { mintUser } from "../../../shared/profiles/jwt.ts";
import { staticOwner, systemOwner } from "../../../shared/identity/keys/owner.ts";
import { type Authority, type SpaceContext, staticAuthority } from "../context.ts";
import type { ActorRow } from "../../../shared/identity/rows/actors.ts";
import { assertNotManaged, storeGrant } from "./grants.ts";
import type { z } from "zod";

type Profile = MintArgs["profile"];

/** A validated mint request. */
type Plan = {
  readonly profile: Profile;
  readonly principal: Principal;
  readonly name: string;
  readonly userKey: string;
  /** Readable channels; `undefined` if the profile has no ACL row. */
  readonly reads: readonly string[] | undefined;
  readonly posts: readonly string[];
  readonly role: string | undefined;
  /** Omitted if empty. */
  readonly capabilities?: readonly string[];
};

/** Readable channels of the profiles other than `agent`. */
const READS: Readonly<Record<Exclude<Profile, "agent">, readonly string[] | undefined>> = {
  observer: [">"],
  admin: [">"],
  "channel-writer": [">"],
  probe: undefined,
};

/** `managerInstance` is this provisioner's instance ID. The head stores it as the daemon that activated the actor. */
export async function mint(
  context: SpaceContext,
  managerInstance: string,
  args: MintArgs,
): Promise<z.infer<typeof MintAnswer>> {
  const authority = staticAuthority(context);
  const plan = validateRequest(context, authority, args);
  const resolved = await resolveRegistered(authority, plan);
  const seconds = Math.floor(context.now() / 1000);
  const expires = seconds + PROFILES[plan.profile].lifeSeconds;
  // Mint and discard a JWT with placeholder IDs, so that oversized permissions fail before anything is written.
  const sizeCheckIds = { uid: generateLifecycleUid(context.random), inboxNonce: generateNonce(context.random) };
  await mintJwt(context, authority, { ...plan, resolved }, sizeCheckIds, expires);
  await assertNotManaged(authority.ledger, plan.principal);

  const activated =
    (await adoptRestoredLifecycle(context, authority, plan)) ??
    (await activateLifecycle(context, authority, managerInstance, plan));
  if (plan.profile === "agent") await storeGrant(authority, grantOf(context, plan, activated.uid));
  await recordRootCredential(authority.ledger, {
    principal: plan.principal,
    uid: activated.uid,
    credentialId: plan.userKey,
    expires,
  });
  const jwt = await mintJwt(context, authority, { ...plan, resolved }, activated, expires);
  return { jwt, principal: dotForm(plan.principal), uid: activated.uid, expires };
}

/** After a restore from backup, an actor's first new credential inherits its existing lifecycle and inbox. */
async function adoptRestoredLifecycle(
  context: SpaceContext,
  { ledger }: Authority,
  plan: Plan,
): Promise<ActivatedLifecycle | undefined> {
  if (plan.reads === undefined) return undefined;
  const adopted = await adoptRestored(ledger, plan.principal, aclRow(context, plan, plan.reads));
  if (adopted !== undefined && plan.role !== undefined) {
    await ensureRoleQueue(context.store, context.writer, context.space, plan.role);
  }
  return adopted;
}

function activateLifecycle(
  context: SpaceContext,
  { ledger }: Authority,
  managerInstance: string,
  plan: Plan,
): Promise<ActivatedLifecycle> {
  return activate(
    ledger,
    {
      opId: `mint-${plan.userKey}`,
      principal: plan.principal,
      requestDigest: canonicalDigest({ ...plan, reads: plan.reads ?? null, role: plan.role ?? null }),
      managerInstance,
      now: context.now(),
      random: context.random,
    },
    ({ uid }) => createLifecycleResources(context, plan, uid),
  );
}

function validateRequest({ space }: SpaceContext, authority: Authority, args: MintArgs): Plan {
  const { profile, userKey } = args;
  const owner = staticOwner(authority.keys.ownerSecret, args.owner);
  if (owner === systemOwner(authority.keys.ownerSecret, space)) {
    throw badRequest("this owner is reserved for the space's daemons", "use a label such as acme");
  }
  const name = checkName(args.name);
  const common = { profile, principal: principal(owner, args.actor), name, userKey };
  if (profile !== "agent") {
    const extra = (["subscribe", "allowSubscribe", "allowPublish", "role", "capabilities"] as const).find(
      (key) => args[key] !== undefined,
    );
    if (extra !== undefined) throw badRequest(`${profile} does not accept ${extra}`, "omit it, or mint an agent");
    return { ...common, reads: READS[profile], posts: [], role: undefined };
  }
  const { allowSubscribe, allowPublish } = channelLists(args);
  // Normalised, so that a renewal made from the credential's own lists is the same request.
  const capabilities = grantedCapabilities(args.capabilities ?? []);
  return {
    ...common,
    reads: minimalList(allowSubscribe),
    posts: minimalList(allowPublish),
    role: args.role,
    ...(capabilities.length === 0 ? {} : { capabilities }),
  };
}

/** Resolves capabilities to commands. Rejects an unregistered endpoint, for which nothing would be granted. */
async function resolveRegistered({ ledger }: Authority, { capabilities = [] }: Plan): Promise<ResolvedCapabilities> {
  const resolved = await resolveCapabilities(ledger, capabilities);
  const [unknown] = resolved.unregistered;
  if (unknown === undefined) return resolved;
  throw new CotalError(ErrorCode.FailedPrecondition, `the endpoint ${unknown} is not registered`, {
    outcome: Outcome.NotExecuted,
    next: "start the endpoint first (see cotal endpoints), or omit the capability",
  });
}

async function mintJwt(
  context: SpaceContext,
  { keys }: Authority,
  plan: Plan & { readonly resolved: ResolvedCapabilities },
  { uid, inboxNonce }: { readonly uid: string; readonly inboxNonce: string },
  expires: number,
): Promise<string> {
  const scope = {
    space: context.space,
    holder: { principal: plan.principal, uid },
    inboxNonce,
    plainInbox: plan.userKey,
    allowSubscribe: plan.reads ?? [],
    allowPublish: plan.posts,
    ...(plan.role === undefined ? {} : { role: plan.role }),
    commands: plan.resolved.commands,
    serves: plan.resolved.serves,
    capabilities: plan.capabilities ?? [],
  };
  const { jwt } = await mintUser<BuiltProfile>({
    profile: plan.profile,
    scope: scope as unknown as ScopeOf<BuiltProfile>,
    account: Account.Front,
    accountKey: keys.file.front,
    signer: keys.frontSigner,
    userKey: plan.userKey,
    expires,
    limits: context.settings.limits.agent,
    name: plan.name,
    ...(plan.capabilities === undefined ? {} : { capabilities: plan.capabilities }),
  });
  return jwt;
}

/** Creates the lifecycle's consumers and ACL row. Idempotent. */
async function createLifecycleResources(context: SpaceContext, plan: Plan, uid: string): Promise<void> {
  const { store, space, writer } = context;
  if (plan.profile === "agent") await ensureLifecycleDurables(store, writer, { ...plan, space, uid });
  if (plan.reads === undefined) return;
  await createAclRow(context, plan, uid, plan.reads);
}

async function createAclRow(context: SpaceContext, plan: Plan, uid: string, reads: readonly string[]): Promise<void> {
  const { ledger } = staticAuthority(context);
  const row = await createOrRead(
    ledger,
    "acl",
    ledgerKey.acl(plan.principal, uid),
    AclRow,
    aclRow(context, plan, reads),
  );
  if (row.value.credential === plan.userKey) return;
  throw new CotalError(ErrorCode.Conflict, "the read list of this lifecycle belongs to another credential", {
    outcome: Outcome.NotExecuted,
    next: "mint under another actor",
  });
}

function grantOf({ now }: SpaceContext, plan: Plan, uid: string): ActorRow {
  return {
    v: 1,
    ...plan.principal,
    lifecycleUid: uid,
    state: "active",
    kind: "interactive",
    name: plan.name,
    allowSubscribe: [...(plan.reads ?? [])],
    allowPublish: [...plan.posts],
    ...(plan.role === undefined ? {} : { role: plan.role }),
    capabilities: [...(plan.capabilities ?? [])],
    at: now(),
  };
}

function aclRow({ now }: SpaceContext, plan: Plan, reads: readonly string[]): AclRow {
  return {
    v: 1,
    name: plan.name,
    allowSubscribe: [...reads],
    ...(plan.role === undefined ? {} : { role: plan.role }),
    ...(plan.capabilities === undefined ? {} : { capabilities: [...plan.capabilities] }),
    durables: plan.profile === "agent",
    credential: plan.userKey,
    at: now(),
  };
}
