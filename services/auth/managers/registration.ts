/**
 * Registers managers that run outside the deployment (§13.6). Each request is one step: `prepare` shuts out the
 * previous process, `activate` writes the service record, opens the instance's gate and issues a credential, and
 * `renew` extends it before it expires.
 *
 * Invariant: the caller's credentials alone determine the family (a person's remote manager, an environment's manager
 * or a hosting platform's control manager) and the owner, and so the instance. Credentials of one family never reach
 * an instance of another.
 */
import { activateInstance, renewInstance, stageInstance } from "./operations.ts";
import {
  type AuthorityRef,
  authorityInstanceId,
  bindAuthority,
  readAuthority,
  requireAuthority,
} from "../../../shared/identity/server/authorities.ts";
import { readLogin } from "../../../shared/identity/server/instances/login.ts";
import type { RegistrationLedgerDeps } from "../../../shared/identity/server/instances/types.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { EndpointName } from "../../../shared/endpoints/contract/wire/names.ts";
import { Scope } from "../../../shared/endpoints/contract/wire/views.ts";
import type { InstanceLogin } from "../../../shared/identity/rows/logins.ts";
import type {
  Assignment,
  OwnRegisterArgs,
  PlatformArgs,
  RegisterArgs,
  Registration,
  RegistrationStep,
} from "../../../shared/identity/contract/authorities.ts";
import type { Caller } from "../../../shared/core/contract/principals.ts";
import { denied, requireDelegator } from "../managed/delegator.ts";
import type { AuthorityDeps } from "../authority/dependencies.ts";
import { registrationDeps } from "../authority/instances.ts";
import { authenticateEnvironment } from "./environments.ts";

export type RegistrationDeps = AuthorityDeps & {
  readonly platformOwner: string;
  /** Whether the operator lets people register managers over NATS. */
  readonly registerAtBroker: boolean;
  readonly sentinel: (login: InstanceLogin) => string;
  /** Publishes the manager's contract and writes its service record. Returns the record's revision. */
  readonly register: (instanceId: string, epoch: number) => Promise<number>;
};

export const REGISTER_AT_BROKER_VARIABLE = "COTAL_AUTH_REGISTER_AT_BROKER";

const endpoint = EndpointName.Manager;

export async function registerManager(deps: RegistrationDeps, args: RegisterArgs): Promise<Registration> {
  if (args.family === "environment-manager")
    return runStep(deps, await authenticateEnvironment(deps, args), args.request);
  const { family, owner, actor, installation, name, request } = args;
  const { value: grant } = await requireDelegator(deps.ledger, { owner, actor }, Scope.Supervise);
  if (grant.kind !== "interactive") throw denied("only a person may run a manager", "sign in: cotal login");
  const ref = { family, owner, instanceId: authorityInstanceId(family, owner, installation) };
  if (request.kind === "prepare")
    await deps.lifecycleQueue(owner, () => bindAuthority(deps, { ...ref, endpoint, name }));
  else if ((await readAuthority(deps.ledger, ref.instanceId)) === undefined) {
    throw notExecuted(ErrorCode.Expired, "this manager is not registered", "prepare again");
  }
  return runStep(deps, ref, request, { owner, actor, uid: grant.lifecycleUid });
}

/**
 * Registers a manager of the person who calls over NATS. The operator must allow it, because `supervise` alone is
 * otherwise not enough: the person must also reach the loopback exchange.
 */
export async function registerOwnManager(
  deps: RegistrationDeps,
  { principal, uid }: Caller,
  args: OwnRegisterArgs,
): Promise<Registration> {
  if (!deps.registerAtBroker) {
    throw denied(
      "this space lets a manager register only at its loopback exchange",
      `ask the operator to set ${REGISTER_AT_BROKER_VARIABLE}=true, or forward that port with ssh -L and pass --register-at URL`,
    );
  }
  const { owner, actor } = principal;
  // A connection of an earlier actor with this name must not act for the present one.
  await requireDelegator(deps.ledger, { owner, actor, uid }, Scope.Supervise);
  return registerManager(deps, { ...args, family: "manager-service", owner, actor });
}

function platformRef({ platformOwner: owner }: RegistrationDeps, revision: number): AuthorityRef {
  const family = "platform-control";
  return { family, owner, instanceId: authorityInstanceId(family, owner, String(revision)) };
}

/** Returns the instance ID under which a control manager may register. If the last is revoked, assigns a new one. */
export async function assignPlatform(deps: RegistrationDeps, predecessor: string | undefined): Promise<Assignment> {
  for (let assignmentRevision = 1; ; assignmentRevision += 1) {
    const ref = platformRef(deps, assignmentRevision);
    const found = (await readAuthority(deps.ledger, ref.instanceId))?.value;
    if (found?.state === "revoked") continue;
    if (found !== undefined && predecessor === undefined) await requireAuthority(deps, ref);
    else await bindAuthority(deps, { ...ref, endpoint, name: "platform", ...(predecessor && { predecessor }) });
    return { accountPublicKey: deps.frontAccount, instanceId: ref.instanceId, assignmentRevision };
  }
}

export async function registerPlatform(deps: RegistrationDeps, args: PlatformArgs): Promise<Registration> {
  const ref = platformRef(deps, args.assignmentRevision);
  if (args.accountPublicKey === deps.frontAccount && args.instanceId === ref.instanceId)
    return runStep(deps, ref, args.request);
  throw denied("the request does not match the platform's assignment", "start the control manager again");
}

/** A key whose credential has expired gets no other. Its manager must register again, which starts a new epoch. */
async function assertNotExpired(deps: RegistrationLedgerDeps, ref: AuthorityRef, userKey: string): Promise<void> {
  const login = (await readLogin(deps.ledger, ref.instanceId))?.value;
  if (login?.userKey !== userKey || deps.now() < login.expires * 1000) return;
  // A manager that was removed meanwhile must learn that instead.
  await requireAuthority(deps, ref);
  throw notExecuted(
    ErrorCode.Expired,
    `this manager's credential expired at ${new Date(login.expires * 1000).toISOString()}`,
    "cotal manager registers again by itself; another client must prepare with a new key",
  );
}

/** `host` is the signed-in actor that runs a remote manager. Revoking that actor disconnects the manager. */
function runStep(
  deps: RegistrationDeps,
  ref: AuthorityRef,
  step: RegistrationStep,
  host?: InstanceLogin["host"],
): Promise<Registration> {
  const { instanceId, owner } = ref;
  const ledger = registrationDeps(deps);
  return deps.lifecycleQueue(instanceId, async () => {
    if (!("userKey" in step)) {
      throw notExecuted(ErrorCode.Unimplemented, `${step.kind} is not implemented`, "see docs/reference/protocol.md");
    }
    if (step.kind === "prepare") return { instanceId, owner, epoch: (await stageInstance(ledger, ref, step)).epoch };
    await assertNotExpired(ledger, ref, step.userKey);
    if (step.kind === "activate")
      await activateInstance(ledger, ref, step, () => deps.register(instanceId, step.epoch));
    const login = await renewInstance(ledger, ref, {
      ...step,
      inboxNonce: step.userKey,
      commands: [],
      ...(host && { host }),
    });
    return { instanceId, owner, epoch: step.epoch, sentinel: deps.sentinel(login) };
  });
}
