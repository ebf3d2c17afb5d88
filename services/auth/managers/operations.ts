/**
 * The ledger operations on an instance that runs under an instance authority of any kind ("family"), such as a remote
 * manager (§13.1, §13.6). A process registers in three steps: stage, activate, then renew to get each credential.
 * The caller authenticates the request, and runs one operation per instance at a time.
 *
 * Invariants
 * 1. Every operation but revocation first checks the authority's family, owner and state.
 * 2. The process's public key identifies a registration, so each operation can be repeated after a crash.
 * 3. A revocation marks the authority before it freezes the gate. A credential that is recorded in between cannot log
 *    in, and is revoked with the others.
 */
import { retryOnConflict } from "../../../shared/core/broker/errors.ts";
import { PROFILES } from "../../../shared/profiles/matrix.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { dotForm } from "../../../shared/core/contract/principals.ts";
import { AUTHORITIES, type AuthorityRow, authorityKey } from "../../../shared/identity/rows/authorities.ts";
import { stepEndpointGate } from "../../../shared/identity/rows/endpoint-gate-machine.ts";
import {
  EndpointGateRow,
  InstanceState,
  RegistrationStage,
  endpointKey,
  instancePrincipal,
} from "../../../shared/identity/rows/endpoints.ts";
import type { InstanceLogin } from "../../../shared/identity/rows/logins.ts";
import { limitLifetime } from "../../../shared/core/keys/lifetimes.ts";
import { recordServeCredential } from "../../../shared/identity/server/instances/credential.ts";
import { openInstanceGate, revokeAll, takeOver } from "../../../shared/identity/server/instances/gate.ts";
import {
  instanceActivationId,
  instanceReplacedError,
  instanceTakeoverId,
} from "../../../shared/identity/server/instances/keys.ts";
import { recordLogin } from "../../../shared/identity/server/instances/login.ts";
import type { PendingRegistration, RegistrationLedgerDeps } from "../../../shared/identity/server/instances/types.ts";
import { type Row, createOrRead, readRow } from "../../../shared/identity/server/store.ts";
import { type AuthorityRef, readAuthority, requireAuthority } from "../../../shared/identity/server/authorities.ts";

type Deps = RegistrationLedgerDeps;
/** `userKey` is the public NATS user key of the process that runs the instance. */
type Process = { readonly userKey: string };

/**
 * `host` is the actor whose process runs the instance. It is required if the family has `isHosted` in `AUTHORITIES`,
 * and otherwise ignored. `expires`, in Unix seconds, can only shorten the lifetime that the family's profile allows.
 */
export type RenewRequest = Pick<InstanceLogin, "userKey" | "epoch" | "inboxNonce" | "commands"> &
  Partial<Pick<InstanceLogin, "host" | "expires">>;

const MAX_ATTEMPTS = 8;

export const readGate = (
  { ledger }: Pick<Deps, "ledger">,
  endpoint: string,
  instanceId: string,
): Promise<Row<EndpointGateRow> | undefined> =>
  readRow(ledger, "auth", endpointKey.gate(endpoint, instanceId), EndpointGateRow);

/** Freezes the gate for a new process, and revokes and disconnects the previous one. It issues no credential. */
export async function stageInstance(deps: Deps, ref: AuthorityRef, { userKey }: Process): Promise<PendingRegistration> {
  const { value: authority } = await requireAuthority(deps, ref);
  const { family, endpoint, owner, instanceId } = authority;
  await assertPredecessorStopped(deps, authority);
  if ((await readGate(deps, endpoint, instanceId)) === undefined) {
    const opId = instanceActivationId(userKey);
    await recordStage(deps, authority, opId);
    await createGate(deps, authority, opId);
  }
  const request = { family, endpoint, owner, userKey };
  const pending = await retryOnConflict(MAX_ATTEMPTS, () => takeOver(calloutOnly(deps), request, instanceId));
  // Tells `activateInstance` that the previous process is gone. The epoch in the key ties the row to this takeover.
  if (pending.epoch > 1) await recordStage(deps, authority, `${pending.opId}-${pending.epoch}`);
  return pending;
}

/** Writes the row that ties the operation `opId`, which derives from the process's key, to this instance. */
async function recordStage(
  { ledger }: Deps,
  { endpoint, owner, instanceId }: AuthorityRow,
  opId: string,
): Promise<void> {
  const { value } = await createOrRead(ledger, "auth", endpointKey.stage(opId), RegistrationStage, {
    v: 1,
    opId,
    endpoint,
    owner,
    instanceId,
  });
  if (value.instanceId === instanceId) return;
  throw notExecuted(ErrorCode.Conflict, "this key was registered for another instance", "generate a new key");
}

const registrationIdOf = (userKey: string, epoch: number): string =>
  (epoch === 1 ? instanceActivationId : instanceTakeoverId)(userKey);

/**
 * Whether `stageInstance` has completed for this key and epoch. A frozen gate is not enough, because staging can fail
 * after freezing it, while the previous process is still connected.
 */
async function isStaged(
  { ledger }: Pick<Deps, "ledger">,
  instanceId: string,
  { userKey, epoch }: Process & { readonly epoch: number },
): Promise<boolean> {
  const opId = registrationIdOf(userKey, epoch);
  const key = endpointKey.stage(epoch === 1 ? opId : `${opId}-${epoch}`);
  return (await readRow(ledger, "auth", key, RegistrationStage))?.value.instanceId === instanceId;
}

/** Returns the epoch at which this key has been staged, if it has yet to activate. */
export async function stagedEpoch(
  deps: Pick<Deps, "ledger">,
  endpoint: string,
  instanceId: string,
  userKey: string,
): Promise<number | undefined> {
  const gate = (await readGate(deps, endpoint, instanceId))?.value;
  if (gate?.state !== "frozen") return undefined;
  const epoch = gate.processEpoch + (gate.op.kind === "takeover" ? 1 : 0);
  const isOwn = gate.op.opId === registrationIdOf(userKey, epoch);
  return isOwn && (await isStaged(deps, instanceId, { userKey, epoch })) ? epoch : undefined;
}

/**
 * Opens the gate at the epoch that `stageInstance` returned. `renewInstance` then issues the first credential.
 * `register` writes the instance's service record, if its caller has not, and returns that record's revision.
 */
export async function activateInstance(
  deps: Deps,
  ref: AuthorityRef,
  {
    userKey,
    epoch,
    registrationRevision = 0,
  }: Process & { readonly epoch: number; readonly registrationRevision?: number },
  register = (): Promise<number> => Promise.resolve(registrationRevision),
): Promise<void> {
  const { value: authority } = await requireAuthority(deps, ref);
  const { endpoint, instanceId } = authority;
  await assertPredecessorStopped(deps, authority);
  const opId = registrationIdOf(userKey, epoch);
  if (!(await isStaged(deps, instanceId, { userKey, epoch }))) {
    throw notExecuted(ErrorCode.FailedPrecondition, "this registration has not been prepared", "prepare it first");
  }
  const opening = { endpoint, instanceId, opId, epoch, registrationRevision: await register() };
  await retryOnConflict(MAX_ATTEMPTS, () => openInstanceGate(deps, opening));
}

/** Records or extends the current process's credential. The caller signs the result with `instanceSentinel`. */
export async function renewInstance(deps: Deps, ref: AuthorityRef, request: RenewRequest): Promise<InstanceLogin> {
  const {
    family,
    endpoint,
    owner,
    instanceId,
    expires: lastExpiry = Infinity,
  } = (await requireAuthority(deps, ref)).value;
  const { profile, isHosted } = AUTHORITIES[family];
  const host = isHosted ? request.host : { ...instancePrincipal(owner, instanceId), uid: instanceId };
  if (host?.owner !== owner) throw notExecuted(ErrorCode.PermissionDenied, "only its owner may host this instance");
  const { userKey, epoch, inboxNonce, commands } = request;
  const expires = Math.min(
    request.expires ?? Infinity,
    lastExpiry,
    Math.floor(deps.now() / 1000) + limitLifetime(PROFILES[profile].lifeSeconds),
  );
  const login = { endpoint, instanceId, epoch, commands, userKey, inboxNonce, expires, host };
  await recordLogin(deps.ledger, login, "callout");
  // Shared by the attempts, so that one that finds the gate closed revokes the row that an earlier one created.
  const wrote = { row: false };
  await retryOnConflict(MAX_ATTEMPTS, () => recordServeCredential(deps, { ...login, owner }, wrote));
  return login;
}

/** Denies the instance's logins at once, and throws until its connections are confirmed closed. */
export function revokeAuthority(deps: Deps, instanceId: string): Promise<void> {
  return retryOnConflict(MAX_ATTEMPTS, async () => {
    const found = await readAuthority(deps.ledger, instanceId);
    if (found === undefined) throw notExecuted(ErrorCode.NotFound, `there is no instance ${instanceId}`);
    const { value: authority } = found;
    if (authority.state === "revoked") return;
    const mark = (state: AuthorityRow["state"], revision: number): Promise<number> =>
      deps.ledger.cas("records", authorityKey(instanceId), { ...authority, state }, revision);
    const revision = authority.state === "active" ? await mark("revoking", found.revision) : found.revision;
    await retireGate(deps, authority);
    await mark("revoked", revision);
  });
}

async function retireGate(deps: Deps, authority: AuthorityRow): Promise<void> {
  const { endpoint, owner, instanceId } = authority;
  const op = { opId: `retire-${instanceId}`, kind: "retirement" } as const;
  // An instance that never registered gets a gate too, so that a registration in progress cannot create one.
  let gate = (await readGate(deps, endpoint, instanceId)) ?? (await createGate(deps, authority, op.opId));
  const step = async (change: Parameters<typeof stepEndpointGate>[1]): Promise<void> => {
    const move = stepEndpointGate(gate.value, change);
    if (move.kind === "refused") throw instanceReplacedError(endpoint, instanceId);
    if (move.kind === "done") return;
    const revision = await deps.ledger.cas("auth", endpointKey.gate(endpoint, instanceId), move.row, gate.revision);
    gate = { value: move.row, revision };
  };
  const { value: before } = gate;
  if (before.state === "retired") return;
  // Only the operation that froze a gate may open it, so end an unfinished takeover under its own id before retiring.
  if (before.state === "frozen" && before.op.kind === "takeover") {
    await step({ ...before, to: "open", opId: before.op.opId, processEpoch: before.processEpoch + 1 });
  }
  await step({ to: "frozen", op });
  const revoked = await revokeAll(deps, authority, instanceId, gate);
  await calloutOnly(deps).barrier(instancePrincipal(owner, instanceId), revoked);
  await step({ to: "retired", op });
}

/**
 * Returns `deps` with a barrier that only disconnects. An instance's credentials always pass through the auth callout,
 * which rejects revoked ones, so the barrier need not wait for them to expire.
 */
export function calloutOnly(deps: Deps): Deps {
  return { ...deps, barrier: async (holder, revoked) => (revoked.length === 0 ? undefined : deps.barrier(holder, [])) };
}

function createGate({ ledger }: Deps, authority: AuthorityRow, opId: string): Promise<Row<EndpointGateRow>> {
  const { family, endpoint, owner, instanceId } = authority;
  return createOrRead(ledger, "auth", endpointKey.gate(endpoint, instanceId), EndpointGateRow, {
    state: "frozen",
    generation: 0,
    processEpoch: 1,
    registrationRevision: 0,
    nameAuthorityRevision: 0,
    principal: dotForm(instancePrincipal(owner, instanceId)),
    authorityFamily: family,
    op: { opId, kind: "activation" },
  });
}

/** Throws if the instance that this authority replaces is still registered. Only that instance's owner may stop it. */
async function assertPredecessorStopped(deps: Deps, { endpoint, predecessor }: AuthorityRow): Promise<void> {
  if (predecessor === undefined) return;
  const gate = await readGate(deps, endpoint, predecessor);
  const status = await readRow(deps.ledger, "records", endpointKey.status(endpoint, predecessor), InstanceState);
  if ((gate?.value.state ?? "retired") === "retired" && (status?.value.state ?? "stopped") === "stopped") return;
  throw notExecuted(
    ErrorCode.FailedPrecondition,
    `the predecessor ${predecessor} is still registered`,
    "stop or remove it first",
  );
}
