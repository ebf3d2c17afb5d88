/**
 * Admits environments: machines or containers that run one manager with one agent, for a limited time (§13.1).
 *
 * An environment's bootstrap file holds a short-lived secret, with which its manager registers a secret of its own.
 * The ledger stores only the digests of these secrets.
 *
 * Invariant: an environment has one bootstrap secret, one manager secret and one agent, ever. The first of each is
 * stored by compare-and-set.
 */
import {
  type AuthorityRef,
  authorityInstanceId,
  bindAuthority,
  readAuthority,
  requireAuthority,
} from "../../../shared/identity/server/authorities.ts";
import type { LedgerStore, Row } from "../../../shared/identity/server/store.ts";
import { ErrorCode, badRequest, notExecuted } from "../../../shared/core/contract/errors.ts";
import { EndpointName } from "../../../shared/endpoints/contract/wire/names.ts";
import { type AuthorityRow, authorityKey } from "../../../shared/identity/rows/authorities.ts";
import type {
  AdmitArgs,
  BootstrapStatus,
  CheckArgs,
  RegisterArgs,
} from "../../../shared/identity/contract/authorities.ts";
import type { Caller } from "../../../shared/core/contract/principals.ts";
import { bootstrapCaller } from "../../../shared/identity/contract/bootstrap-login.ts";
import { denied } from "../managed/delegator.ts";
import type { AuthorityDeps } from "../authority/dependencies.ts";
import { excessPermission, normalisePermissions } from "../authority/envelope.ts";
import { readGate, stagedEpoch } from "./operations.ts";
import { stagedKey } from "./requests.ts";

const family = "environment-manager";
const BOOTSTRAP_SECONDS = 300;
const NEXT = "create a new environment";

const refOf = (owner: string, environmentId: string): AuthorityRef => ({
  family,
  owner,
  instanceId: authorityInstanceId(family, owner, environmentId),
});

async function update(
  { ledger }: AuthorityDeps,
  { value, revision }: Row<AuthorityRow>,
  change: Partial<AuthorityRow>,
): Promise<void> {
  await ledger.cas("records", authorityKey(value.instanceId), { ...value, ...change }, revision);
}

/** Creates the instance authority. Called again with `bootstrapDigest` once the environment is running. */
export async function admitEnvironment(deps: AuthorityDeps, args: AdmitArgs): Promise<AuthorityRef> {
  const { owner, environmentId: name, expires, bootstrapDigest: digest } = args;
  const now = Math.floor(deps.now() / 1000);
  if (deps.isReservedOwner(owner))
    throw badRequest(`${owner} is not a user's owner token`, "use the one that cotal whoami shows");
  if (expires <= now) throw badRequest("the environment's expiry is in the past");
  const ref = refOf(owner, name);
  const agent = { actor: args.agent.actor, ...normalisePermissions(args.agent) };
  const found = await bindAuthority(deps, { ...ref, endpoint: EndpointName.Manager, name, expires, agent });
  const { bootstrap } = found.value;
  if (digest === undefined || digest === bootstrap?.digest) return ref;
  if (bootstrap !== undefined) throw notExecuted(ErrorCode.Conflict, `${name} already has a bootstrap file`, NEXT);
  await update(deps, found, { bootstrap: { digest, expires: now + BOOTSTRAP_SECONDS } });
  return ref;
}

type EnvironmentSecrets = Omit<Extract<RegisterArgs, { family: typeof family }>, "family" | "request">;

/** An unknown environment and a wrong secret get the same error. */
export async function requireBootstrap(ledger: LedgerStore, proof: EnvironmentSecrets): Promise<AuthorityRef> {
  const ref = refOf(proof.owner, proof.environmentId);
  if ((await readAuthority(ledger, ref.instanceId))?.value.bootstrap?.digest === proof.bootstrapDigest) return ref;
  throw notExecuted(ErrorCode.Unauthenticated, "invalid environment or secret", NEXT);
}

/** Authenticates an environment's manager. The first to present the bootstrap secret registers its own secret. */
export async function authenticateEnvironment(deps: AuthorityDeps, proof: EnvironmentSecrets): Promise<AuthorityRef> {
  const { managerDigest } = proof;
  const ref = await requireBootstrap(deps.ledger, proof);
  const found = await requireAuthority(deps, ref);
  assertMayUseBootstrap(found.value, managerDigest, deps.now());
  if (found.value.managerDigest === undefined) await update(deps, found, { managerDigest });
  return ref;
}

/** Throws unless this manager has already used the bootstrap file, or the file is still unused and valid. */
export function assertMayUseBootstrap(authority: AuthorityRow, managerDigest: string, nowMs: number): void {
  if (authority.managerDigest === managerDigest) return;
  if (authority.managerDigest !== undefined)
    throw notExecuted(ErrorCode.Conflict, "another manager has used the bootstrap file", NEXT);
  if ((authority.bootstrap?.expires ?? 0) * 1000 <= nowMs) throw denied("the bootstrap file has expired", NEXT);
}

/** Returns the answer of the environment's `prepare`, for a manager that has lost it. It writes nothing. */
export async function bootstrapStatus(
  deps: Pick<AuthorityDeps, "ledger" | "now">,
  owner: string,
  environmentId: string,
): Promise<BootstrapStatus> {
  const { endpoint, instanceId } = (await requireAuthority(deps, refOf(owner, environmentId))).value;
  if ((await readGate(deps, endpoint, instanceId))?.value.state === "open")
    throw notExecuted(ErrorCode.FailedPrecondition, `${environmentId} has completed its registration`, "send renew");
  const userKey = await stagedKey(deps.ledger, instanceId);
  const epoch = userKey === undefined ? undefined : await stagedEpoch(deps, endpoint, instanceId, userKey);
  if (userKey === undefined || epoch === undefined) return { state: "pending" };
  return { state: "prepared", instanceId, owner, epoch, userKey };
}

/** Throws unless the caller logged in with the bootstrap file of this environment. */
export function assertBootstrapCaller({ principal, uid }: Caller, environmentId: string): void {
  const expected = bootstrapCaller(principal.owner, refOf(principal.owner, environmentId).instanceId);
  if (uid === expected.uid && principal.actor === expected.principal.actor) return;
  throw denied(`only the manager of the environment ${environmentId} may register it`, NEXT);
}

/**
 * Throws unless `enrols`, the agent to be enrolled, is the environment's one agent. The first call stores the digest of
 * its secret. Does nothing for an instance authority that is not an environment's.
 */
export async function bindAgent(
  deps: AuthorityDeps,
  found: Row<AuthorityRow>,
  enrols: NonNullable<CheckArgs["enrols"]>,
): Promise<void> {
  const { name, agent, agentDigest } = found.value;
  if (agent === undefined) return;
  const excess = enrols.actor === agent.actor ? excessPermission(agent, enrols) : `it is not named ${agent.actor}`;
  if (excess !== undefined) throw denied(`the environment ${name} may not run this agent: ${excess}`, NEXT);
  if (agentDigest === undefined) return update(deps, found, { agentDigest: enrols.secretDigest });
  if (agentDigest !== enrols.secretDigest) throw denied(`the environment ${name} has already run its agent`, NEXT);
}
