/**
 * Serves the commands for instance authorities. In the background, it revokes authorities that have expired, and
 * finishes revocations that were interrupted.
 */
import { nowSeconds } from "../../../shared/core/keys/lifetimes.ts";
import { repeat } from "../../../shared/core/async/retry.ts";
import { pollInterval } from "../../../shared/core/async/timings.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { type Call, callBuiltin } from "../../../shared/endpoints/client/caller.ts";
import { PROVISIONER_CLUSTER } from "../../../shared/spaces/contract/provisioner.ts";
import { revokeAuthority } from "./operations.ts";
import { createKeyedQueue } from "../../../shared/core/async/keyed-queue.ts";
import { readLogin } from "../../../shared/identity/server/instances/login.ts";
import { instanceReplacedError } from "../../../shared/identity/server/instances/keys.ts";
import { EndpointName } from "../../../shared/endpoints/contract/wire/grammar.ts";
import { AuthorityRow, isInForce } from "../../../shared/identity/rows/authorities.ts";
import { recordFilter } from "../../../shared/endpoints/rows/record-kinds.ts";
import {
  AUTHORITY_CLUSTER,
  type CheckArgs,
  type Registration,
  type RegistrationStep,
} from "../../../shared/identity/contract/authorities.ts";
import { type HandlerTable, handlersOf } from "../../../shared/endpoints/server/handlers.ts";
import { type SpaceScope, stopSignal } from "../../../shared/daemon/scope.ts";
import { instanceSentinel } from "../../../shared/profiles/instance-jwt.ts";
import { newKey } from "../../../shared/core/keys/keys.ts";
import { BOOTSTRAP_PROFILE } from "../../../shared/identity/contract/bootstrap-login.ts";
import { sentinelUser } from "../../../shared/identity/keys/sentinel.ts";
import { platformOwner } from "../../../shared/identity/keys/owner.ts";
import { requireInstance } from "../edge/instance-admission.ts";
import type { AuthKeys } from "../keys.ts";
import { restrictTo } from "../managed/commands.ts";
import { denied } from "../managed/delegator.ts";
import type { Authority } from "../authority/authority-type.ts";
import { type AuthorityDeps, assertPrimary } from "../authority/dependencies.ts";
import { registrationDeps } from "../authority/instances.ts";
import type { AuthoritySample } from "../telemetry/authorities.ts";
import { admitEnvironment, assertBootstrapCaller, bindAgent, bootstrapStatus } from "./environments.ts";
import {
  type RegistrationDeps,
  assignPlatform,
  registerManager,
  registerOwnManager,
  registerPlatform,
  registerWithView,
} from "./registration.ts";
import { type Caller, type Principal, samePrincipal } from "../../../shared/core/contract/principals.ts";
import { CONNECTION_CHECK_DEADLINE_MS } from "../../../shared/messaging/contract/delivery-shapes.ts";
import { DELIVERY_CLUSTER } from "../../../shared/messaging/contract/delivery.ts";
import { builtinContract } from "../../../shared/profiles/builtin-contracts.ts";

type CheckDeps = AuthorityDeps & { readonly authority: Pick<Authority, "check"> };

const SWEEP_MS = pollInterval(15_000);

export function startAuthorities(
  scope: SpaceScope,
  authorityDeps: CheckDeps & Pick<RegistrationDeps, "registerAtBroker">,
  keys: AuthKeys,
  onSample: AuthoritySample,
  calls: () => Call | undefined,
): HandlerTable {
  const { space, log } = scope;
  const deps: RegistrationDeps = {
    ...authorityDeps,
    platformOwner: platformOwner(keys.ownerSecret, space, authorityDeps.frontAccount),
    sentinel: (login) =>
      instanceSentinel(space, login, { account: keys.file.auth, signer: keys.authSigner, nowSeconds: nowSeconds() }),
    register: (instanceId, epoch) => registerWithProvisioner(calls(), instanceId, epoch),
    contractDigests: () => builtinContract(EndpointName.Manager).clusterDigests,
    liveness: (who) => livenessOf(calls(), who),
  };
  // Each accepts only that daemon as the caller, and runs its requests one at a time per key.
  const [forEdge, forManager] = [restrictTo(deps, EndpointName.Auth), restrictTo(deps, EndpointName.Manager)];
  const forOperator = async <T>({ principal }: Caller, run: () => Promise<T>): Promise<T> => {
    if (!deps.isReservedOwner(principal.owner)) throw denied("only the operator may do this", "ask the operator");
    return assertPrimary(deps).then(run);
  };
  const enqueue = createKeyedQueue();
  const logged = ({ kind }: RegistrationStep, registration: Registration): Registration => {
    const { instanceId, owner, epoch } = registration;
    if (kind === "activate") log.info("A remote manager has registered", { instanceId, owner, epoch });
    return registration;
  };
  void sweepUntilStopped(scope, deps, onSample);
  return handlersOf(AUTHORITY_CLUSTER, {
    "manager-register": async (args, { caller }) => {
      const key = `${args.owner} ${args.family === "manager-service" ? args.installation : args.environmentId}`;
      return logged(args.request, await forEdge(caller, key, () => registerManager(deps, args)));
    },
    "manager-register-own": async (args, { caller }) => {
      const register = (): Promise<Registration> =>
        assertPrimary(deps).then(() => registerOwnManager(deps, caller, args));
      return logged(args.request, await enqueue(caller.principal.owner, register));
    },
    "manager-register-view": async (args, { caller }) => {
      const register = (): Promise<Registration> =>
        assertPrimary(deps).then(() => registerWithView(deps, caller, args));
      return logged(args.request, await enqueue(caller.principal.owner, register));
    },
    "bootstrap-status": async ({ environmentId }, { caller }) => {
      assertBootstrapCaller(caller, environmentId);
      return bootstrapStatus(deps, caller.principal.owner, environmentId);
    },
    "environment-register": async (args, { caller }) => {
      assertBootstrapCaller(caller, args.environmentId);
      const request = { ...args, family: "environment-manager", owner: caller.principal.owner } as const;
      const register = (): Promise<Registration> => assertPrimary(deps).then(() => registerManager(deps, request));
      return logged(args.request, await enqueue(caller.uid, register));
    },
    "manager-check": (args, { caller }) =>
      forManager(caller, args.instanceId, () => checkRemoteManager(authorityDeps, args)),
    "environment-admit": (args, { caller }) =>
      forOperator(caller, async () => {
        const { owner, instanceId } = await admitEnvironment(deps, args);
        return { instanceId, sentinel: bootstrapSentinel(keys, owner, instanceId, args.expires) };
      }),
    "platform-assign": ({ predecessor }, { caller }) => forOperator(caller, () => assignPlatform(deps, predecessor)),
    "platform-register": (args, { caller }) => forOperator(caller, () => registerPlatform(deps, args)),
    "authority-revoke": async ({ instanceId }, { caller, from }) => {
      await forOperator(caller, () => revokeInstanceAuthority(deps, instanceId));
      log.info("Revoked an instance authority", { instanceId, by: from });
      return {};
    },
  });
}

/** Nobody keeps this sentinel's key, because the environment proves who it is with its secrets. */
function bootstrapSentinel({ file, authSigner }: AuthKeys, owner: string, instanceId: string, expires: number): string {
  return sentinelUser({
    account: file.auth,
    signer: authSigner,
    userKey: newKey("user").publicKey,
    nowSeconds: nowSeconds(),
    holder: { tags: [`profile:${BOOTSTRAP_PROFILE}`, `owner:${owner}`, `uid:${instanceId}`], expires },
  });
}

async function registerWithProvisioner(call: Call | undefined, instanceId: string, epoch: number): Promise<number> {
  if (call === undefined) throw notExecuted(ErrorCode.Unavailable, "the auth service is starting", "try again");
  const args = { endpoint: EndpointName.Manager, instanceId, epoch, state: "ready" };
  return (await callBuiltin(call, PROVISIONER_CLUSTER, "register", args)).registrationRevision;
}

async function livenessOf(call: Call | undefined, who: Principal): ReturnType<RegistrationDeps["liveness"]> {
  if (call === undefined) return "unknown";
  const options = { deadlineMs: CONNECTION_CHECK_DEADLINE_MS };
  const { principals } = await callBuiltin(
    call,
    DELIVERY_CLUSTER,
    "principal-liveness",
    { principals: [who] },
    options,
  );
  return principals.find((verdict) => samePrincipal(verdict, who))?.state ?? "unknown";
}

export const revokeInstanceAuthority = (deps: AuthorityDeps, instanceId: string): Promise<void> =>
  deps.lifecycleQueue(instanceId, () => revokeAuthority(registrationDeps(deps), instanceId));

/**
 * Throws unless the remote manager with this instance id and epoch could log in now and, if `enrols` is given, may
 * enrol that agent.
 */
export async function checkRemoteManager(
  deps: CheckDeps,
  { instanceId, epoch, enrols }: CheckArgs,
): Promise<AuthorityRow> {
  const login = (await readLogin(deps.ledger, instanceId))?.value;
  const isCurrent = login?.endpoint === EndpointName.Manager && login.epoch === epoch;
  const found = isCurrent ? (await requireInstance(deps, login)).record : undefined;
  if (found === undefined) throw instanceReplacedError(EndpointName.Manager, instanceId);
  if (enrols !== undefined) await bindAgent(deps, found, enrols);
  return found.value;
}

/** Returns a function that revokes expired and half-revoked authorities. Each call reads only the changed rows. */
export function authoritySweep(deps: AuthorityDeps, onSample?: AuthoritySample): () => Promise<void> {
  const unrevoked = new Map<string, AuthorityRow>();
  let next: number | undefined;
  return async () => {
    for (let hasMore = true; hasMore;) {
      const page = await deps.ledgerPage("records", recordFilter("authority"), next);
      for (const { key, seq, value } of page.rows) {
        const row = AuthorityRow.safeParse(value).data;
        if (row === undefined || row.state === "revoked") unrevoked.delete(key);
        else unrevoked.set(key, row);
        next = seq + 1;
      }
      hasMore = page.cursor !== undefined;
    }
    onSample?.([...unrevoked.values()]);
    const due = [...unrevoked.values()].filter((row) => !isInForce(row, deps.now()));
    await Promise.all(due.map(({ instanceId }) => revokeInstanceAuthority(deps, instanceId)));
  };
}

async function sweepUntilStopped(scope: SpaceScope, deps: AuthorityDeps, onSample: AuthoritySample): Promise<void> {
  const [stopping, sweep] = [stopSignal(scope), authoritySweep(deps, onSample)];
  const onError = (err: unknown): void =>
    scope.log.warn("Could not finish revoking an instance authority; retrying later", { err });
  await repeat({ delay: SWEEP_MS, signal: stopping, onError }, () => (deps.isPrimary() ? sweep() : onSample([])));
}
