/**
 * Freezes an endpoint instance's gate while a process registers the instance or takes it over, and opens it afterwards
 * (§13.1). No credential can be issued for the instance in between. A frozen gate stores the operation that froze it.
 * That operation is an `activation` (the instance's first registration), a `takeover` or a `retirement`.
 *
 * Invariants
 * 1. If another process froze the gate and never opened it, the caller first finishes that operation, without issuing a
 *    credential for it, and then starts its own. A gate frozen for retirement is never reopened.
 * 2. Finishing another's operation or advancing the epoch requires `barrier` to pass. It throws while the instance's
 *    previous process still has a usable credential or connection.
 */
import { mapConcurrent } from "../../../core/async/map-concurrent.ts";
import { CotalError, ErrorCode, notExecuted } from "../../../core/contract/errors.ts";
import { dotForm, generateLifecycleUid } from "../../../core/contract/principals.ts";
import { stepEndpointGate } from "../../rows/endpoint-gate-machine.ts";
import {
  EndpointCredentialRow,
  EndpointGateRow,
  EndpointNameRow,
  RegistrationStage,
  endpointKey,
  instancePrincipal,
} from "../../rows/endpoints.ts";
import { readReservation, reserve } from "../lifecycle/reservation.ts";
import { instanceActivationId, startedCurrentEpoch, instanceReplacedError, instanceTakeoverId } from "./keys.ts";
import { readLogin } from "./login.ts";
import type { BeginRequest, PendingRegistration, OpenRequest, RegistrationLedgerDeps } from "./types.ts";
import { LEDGER_CONCURRENCY, type Row, createOrRead, readRow, parseLedgerRow } from "../store.ts";

/** Throws unless the operator has assigned the name to this owner. Returns the revision of the assignment. */
export async function requireName(
  { ledger }: RegistrationLedgerDeps,
  { endpoint, owner }: Pick<BeginRequest, "endpoint" | "owner">,
): Promise<number> {
  const name = await readRow(ledger, "auth", endpointKey.name(endpoint), EndpointNameRow);
  if (name?.value.owner === owner && name.value.endpoint === endpoint) return name.revision;
  throw notExecuted(
    ErrorCode.PermissionDenied,
    `the name ${endpoint} is not assigned to ${owner}`,
    `ask the operator of the space: cotal endpoint assign ${endpoint} --owner ${owner}`,
  );
}

/** Freezes the gate of a new or existing instance. Throws `conflict` if it should be retried. */
export async function freezeInstanceGate(
  deps: RegistrationLedgerDeps,
  request: BeginRequest,
): Promise<PendingRegistration> {
  const nameRevision = await requireName(deps, request);
  return request.instanceId === undefined
    ? createInstance(deps, request, nameRevision)
    : takeOver(deps, request, request.instanceId);
}

async function createInstance(
  deps: RegistrationLedgerDeps,
  request: BeginRequest,
  nameRevision: number,
): Promise<PendingRegistration> {
  const { ledger, random, now } = deps;
  const { endpoint, owner, userKey } = request;
  const opId = instanceActivationId(userKey);
  // Store the random instance ID under the caller's nkey first, so that a retry gets the same ID.
  const staged = await createOrRead(ledger, "auth", endpointKey.stage(opId), RegistrationStage, {
    v: 1,
    opId,
    endpoint,
    owner,
    instanceId: generateLifecycleUid(random),
  });
  const { instanceId } = staged.value;
  if (staged.value.endpoint !== endpoint || staged.value.owner !== owner) {
    throw notExecuted(ErrorCode.AlreadyExists, "this key was registered for another endpoint", "generate a new key");
  }
  const who = instancePrincipal(owner, instanceId);
  const reserved = await reserve(ledger, { v: 1, lifecycleUid: instanceId, ...who, opId, at: now() });
  if (reserved.opId !== opId)
    throw notExecuted(ErrorCode.AlreadyExists, "the instance id is taken", "generate a new key");
  const { value } = await createOrRead(ledger, "auth", endpointKey.gate(endpoint, instanceId), EndpointGateRow, {
    state: "frozen",
    generation: 0,
    processEpoch: 1,
    registrationRevision: 0,
    nameAuthorityRevision: nameRevision,
    principal: dotForm(who),
    op: { opId, kind: "activation" },
  });
  // `generation` counts how often the gate has opened, so 1 means that no takeover has followed this registration.
  const isOwnOperation = value.state === "open" ? value.generation === 1 : value.op.opId === opId;
  if (!isOwnOperation) throw instanceReplacedError(endpoint, instanceId);
  return { instanceId, opId, epoch: value.processEpoch };
}

/**
 * Freezes an existing instance's gate, revokes its credentials and returns the epoch to open it at. It calls itself
 * after each change to the gate, so a first attempt and a retry both continue from the stored state.
 */
export async function takeOver(
  deps: RegistrationLedgerDeps,
  request: BeginRequest,
  instanceId: string,
): Promise<PendingRegistration> {
  const { ledger } = deps;
  const { endpoint, owner, userKey } = request;
  // Throws if the ID is reserved for a service that is managed elsewhere (`../lifecycle/reservation.ts`).
  await readReservation(ledger, instanceId);
  const key = endpointKey.gate(endpoint, instanceId);
  // Read the credential first. In the other order, a takeover in between could make a current one look obsolete.
  const credential = await readRow(
    ledger,
    "auth",
    endpointKey.cred(endpoint, instanceId, userKey),
    EndpointCredentialRow,
  );
  const gate = await readRow(ledger, "auth", key, EndpointGateRow);
  if (gate?.value.principal !== dotForm(instancePrincipal(owner, instanceId))) {
    throw notExecuted(
      ErrorCode.NotFound,
      `${endpoint} has no instance ${instanceId} that belongs to this owner`,
      "omit the instance ID to register a new instance",
    );
  }
  const { value } = gate;
  if (value.authorityFamily !== request.family) {
    throw notExecuted(
      ErrorCode.PermissionDenied,
      `instance ${instanceId} was registered under another kind of authority`,
    );
  }
  const opId = instanceTakeoverId(userKey);
  if (
    credential !== undefined &&
    (credential.value.state !== "active" || credential.value.processEpoch !== value.processEpoch)
  ) {
    // This nkey's credential is revoked or from an earlier epoch, so it can never serve again. Leave the gate alone.
    throw notExecuted(ErrorCode.AlreadyExists, `this key has served ${instanceId} before`, "generate a new key");
  }
  if (value.state === "open") {
    if (credential !== undefined || (await startedCurrentEpoch(deps, value, { instanceId, userKey }))) {
      // The same process is retrying after a lost response.
      return { instanceId, opId: value.lastTakeoverOpId ?? opId, epoch: value.processEpoch };
    }
    const frozen = stepEndpointGate(value, { to: "frozen", op: { opId, kind: "takeover" } });
    if (frozen.kind !== "move") throw instanceReplacedError(endpoint, instanceId);
    await ledger.cas("auth", key, frozen.row, gate.revision);
    // Start again, this time taking the path below for a frozen gate.
    return takeOver(deps, request, instanceId);
  }
  if (value.state === "retired" || value.op.kind === "retirement") {
    throw notExecuted(
      ErrorCode.FailedPrecondition,
      `the instance ${instanceId} of ${endpoint} is ${value.state} (${value.op.kind})`,
      "omit the instance ID to register a new instance",
    );
  }
  const { kind } = value.op;
  const pending = { instanceId, opId: value.op.opId, epoch: value.processEpoch + (kind === "takeover" ? 1 : 0) };
  const isOwnOperation = value.op.opId === (kind === "activation" ? instanceActivationId(userKey) : opId);
  // Shut out the previous process. There is none if the caller is resuming its own first registration.
  if (!(isOwnOperation && kind === "activation")) {
    const revoked = await revokeAll(deps, request, instanceId, gate);
    await deps.barrier(instancePrincipal(owner, instanceId), revoked, (await readLogin(ledger, instanceId))?.value);
  }
  if (isOwnOperation) return pending;
  // Complete the other process's stalled operation, then start this one (invariant 1).
  await openInstanceGate(deps, { ...pending, endpoint, registrationRevision: value.registrationRevision });
  return takeOver(deps, request, instanceId);
}

/** Revokes and returns every credential of the instance up to the frozen epoch. */
export async function revokeAll(
  { ledger }: RegistrationLedgerDeps,
  { endpoint }: Pick<BeginRequest, "endpoint">,
  instanceId: string,
  { value: frozen, revision }: Row<EndpointGateRow>,
): Promise<EndpointCredentialRow[]> {
  // The scan must see every row that was written before the gate was frozen.
  const after = { key: endpointKey.gate(endpoint, instanceId), revision };
  const family = endpointKey.credsOf(endpoint, instanceId);
  const rows = await ledger.scan({ bucket: "auth", family, after }, (key, found) => {
    const row = parseLedgerRow("auth", key, found, EndpointCredentialRow);
    if (row === undefined)
      throw notExecuted(ErrorCode.FailedPrecondition, `the ledger row ${key} is missing`, "run cotal doctor");
    return { key, row };
  });
  // A row from a later epoch means that another process finished this operation after the gate was read.
  if (rows.some(({ row }) => row.value.processEpoch > frozen.processEpoch)) {
    throw new CotalError(ErrorCode.Conflict, "another operation has changed the gate");
  }
  await mapConcurrent(
    rows.filter(({ row }) => row.value.state === "active"),
    LEDGER_CONCURRENCY,
    ({ key, row }) => ledger.cas("auth", key, { ...row.value, state: "revoked" }, row.revision),
  );
  return rows.map(({ row }) => ({ ...row.value, state: "revoked" }));
}

/** Opens the gate at the epoch that `freezeInstanceGate` returned. */
export async function openInstanceGate(deps: RegistrationLedgerDeps, request: OpenRequest): Promise<void> {
  const { ledger } = deps;
  const { endpoint, instanceId, opId, epoch: processEpoch, registrationRevision } = request;
  const step = { opId, processEpoch, registrationRevision };
  const key = endpointKey.gate(endpoint, instanceId);
  const gate = await readRow(ledger, "auth", key, EndpointGateRow);
  const move = gate === undefined ? undefined : stepEndpointGate(gate.value, { to: "open", ...step });
  if (gate === undefined || move === undefined || move.kind === "refused")
    throw instanceReplacedError(endpoint, instanceId);
  if (move.kind === "move") await ledger.cas("auth", key, move.row, gate.revision);
}
