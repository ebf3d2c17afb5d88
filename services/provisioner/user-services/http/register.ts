/**
 * The operation `register` of an unattended service (§13.1). Until the owner approves, it makes a proposal whose host is
 * the owner's actor `cli`. Afterwards the same request registers the instance.
 *
 * Invariants
 * 1. A request id stays with its first proposal, and so gets that proposal's denial or revocation again.
 * 2. The instance's key is derived from the request, so a repeat finds its registration and never advances the epoch.
 * 3. Admitting a registration and activating the previous one write the same row, so only one of the two succeeds.
 */
import { createHash } from "node:crypto";
import { ErrorCode } from "../../../../shared/core/contract/errors.ts";
import type { Caller } from "../../../../shared/core/contract/principals.ts";
import { encodeUserKey } from "../../../../shared/core/keys/keys.ts";
import { endpointKey, instancePrincipal } from "../../../../shared/identity/rows/endpoints.ts";
import { type ServiceStatus, isApproved } from "../../../../shared/user-services/contract/commands.ts";
import type { AuthorityRequest, ForwardedAnswer } from "../../../../shared/user-services/contract/http.ts";
import type { IntentsRow, Proposal, Witness } from "../../../../shared/user-services/rows.ts";
import { grantsOf } from "../../context.ts";
import { assertCustomEndpointName } from "../../endpoints/endpoint-names.ts";
import { enforceRateLimit } from "../../endpoints/registration.ts";
import { registerApproved } from "../instance.ts";
import { hasContract, propose } from "../propose.ts";
import { type ServiceContext, isSameInstance, proposalsOf, statusOf, withStatuses } from "../store.ts";
import { Denial, approvalRevoked, denyingContract, denyingRefusals } from "./denials.ts";
import {
  type Instance,
  changeInstance,
  findIntent,
  isSameWitness,
  readInstance,
  registrationPending,
  rootOfHost,
  runningRegistration,
  withIntent,
} from "./intents.ts";
import {
  type Operation,
  authorityOperation,
  bindOperation,
  completeOperation,
  findOperation,
  proposalDigest,
} from "./operations.ts";

type Request = AuthorityRequest<"register">;
type Attempt = { readonly host: Caller; readonly operation: Operation; readonly request: Request };

const NEW_REQUEST = "register with a new request id to propose it again";

export async function register(context: ServiceContext, host: Caller, request: Request): Promise<ForwardedAnswer> {
  await denyingRefusals(async () => assertCustomEndpointName(request.endpoint));
  const attempt = { host, request, operation: authorityOperation(host.principal.owner, request) };
  const proposal = await proposalOf(context, attempt);
  const status = await statusOf(context, proposal);
  if (status.approval !== undefined) {
    const { approval, instanceId: proposalId } = status;
    return {
      state: "approval-required",
      proposalId,
      proposalDigest: proposalDigest(proposal),
      approval,
      service: status,
    };
  }
  if (!isApproved(status)) throw closed(status);
  return { state: "registered", witness: await registerInstance(context, proposal, attempt) };
}

function closed({ endpoint, state, note }: ServiceStatus): Denial {
  if (state === "revoking" || state === "revoked") return approvalRevoked(endpoint);
  const message = `the proposal for ${endpoint} is ${state}${note === undefined ? "" : `: ${note}`}`;
  return new Denial(state === "expired" ? "proposal-expired" : "proposal-refused", message, NEW_REQUEST);
}

/** Returns the proposal that this request id belongs to, and chooses or makes one if it is new. */
async function proposalOf(context: ServiceContext, attempt: Attempt): Promise<Proposal> {
  const { host, operation, request } = attempt;
  const instanceId =
    (await findOperation(context, operation))?.value.instanceId ??
    (await completeOperation(context, operation, { instanceId: await chooseProposal(context, attempt) })).instanceId;
  const proposal = (await proposalsOf(context, operation.owner)).find((one) => one.instanceId === instanceId);
  if (proposal?.host.uid === host.uid) return proposal;
  // Only proposals that have ended are dropped from the list.
  throw new Denial("proposal-expired", `this request's proposal for ${request.endpoint} has ended`, NEW_REQUEST);
}

/** A request that is denied here writes nothing. */
async function chooseProposal(context: ServiceContext, attempt: Attempt): Promise<string> {
  const { host, operation, request } = attempt;
  const { endpoint, name, clusterDigests, artifacts, expected } = request;
  const own = (await proposalsOf(context, operation.owner)).filter(
    (proposal) => proposal.host.uid === host.uid && isSameInstance(request, proposal),
  );
  const interrupted = own.find(({ requestIds }) => requestIds?.includes(operation.operationId));
  if (interrupted !== undefined) return interrupted.instanceId;

  const approved = (await withStatuses(context, own)).filter(({ status }) => isApproved(status));
  const same = approved.find(({ proposal }) => hasContract(proposal, clusterDigests))?.proposal;
  if (same !== undefined) {
    // Only checks. The intent is stored once the request id is tied to this proposal.
    admit(context, await readInstance(context, same), attempt);
    return same.instanceId;
  }
  if (approved.length > 0 && expected.state !== "any") {
    const next = 'to propose this contract in its place, expect {"state": "any"}';
    throw new Denial("approval-mismatch", "this is not the contract that was approved", next);
  }
  if (expected.state === "registered") throw unexpectedRegistration();
  const args = { op: "propose", endpoint, name, clusterDigests, artifacts, requestId: operation.operationId } as const;
  const bind = async (): Promise<void> => {
    // A new request id leaves a permanent row even if it only finds a waiting proposal.
    enforceRateLimit(context, operation.owner);
    await bindOperation(context, operation);
  };
  const reasons = { [ErrorCode.Unimplemented]: "unsupported-runtime" } as const;
  return (await denyingContract(() => propose(context, host, args, bind), reasons)).instanceId;
}

const unexpectedRegistration = (): Denial =>
  new Denial("conflict", "the instance's registration is not the expected one", "read it with the operation status");

/** Returns the row with this request as its pending registration, or the row itself if the request has completed. */
function admit(context: ServiceContext, { row, current }: Instance, { operation, request }: Attempt): IntentsRow {
  const { operationId } = operation;
  const { requestId, expected } = request;
  const isRepeat = findIntent(row, operation) !== undefined;
  if (current?.operationId === operationId) return row;
  const witness = expected.state === "registered" ? expected.witness : undefined;
  if (row.pending?.operationId !== operationId) {
    if (current?.isActivated === true && expected.state !== "any") {
      const next = "restart with renew, or with activate and an ID token; status returns the witness";
      throw new Denial("registration-active", "this instance has been activated", next);
    }
    if (isRepeat) throw new Denial("conflict", "a later registration has replaced this one", "use a new request id");
    if (runningRegistration(context, row) !== undefined) throw registrationPending();
    if (expected.state !== "any" && !isSameWitness(witness, current?.witness)) throw unexpectedRegistration();
  }
  const admitted = withIntent(context, row, operation, { operation: "register", requestId, witness });
  return { ...admitted, pending: { operationId, requestId, at: context.now() } };
}

async function registerInstance(context: ServiceContext, proposal: Proposal, attempt: Attempt): Promise<Witness> {
  const { operationId } = attempt.operation;
  const admitted = await changeInstance(context, proposal, (instance) => admit(context, instance, attempt));
  if (admitted.registration?.operationId === operationId) return admitted.registration.witness;
  const hostCredentialId = await rootOfHost(context, proposal);
  const witness = await takeInstance(context, proposal, attempt);
  await changeInstance(context, proposal, ({ row }) => {
    if (row.registration?.operationId === operationId) return row;
    if (row.pending?.operationId !== operationId) throw registrationPending();
    return { intents: row.intents, registration: { operationId, witness, hostCredentialId, isActivated: false } };
  });
  return witness;
}

async function takeInstance(context: ServiceContext, proposal: Proposal, attempt: Attempt): Promise<Witness> {
  const { endpoint, name, instanceId } = proposal;
  const { host, operation, request } = attempt;
  const { clusterDigests, artifacts, requestId } = request;
  // A hash as the public key, so that nobody can log in with the key instead of a token.
  const userKey = encodeUserKey(createHash("sha256").update(`${instanceId} ${operation.operationId}`).digest());
  const args = { op: "register", instanceId, request: { endpoint, userKey, clusterDigests, artifacts } } as const;
  const { epoch, registrationRevision } = await denyingContract(() => registerApproved(context, host, proposal, args), {
    // Another process took the instance over between two attempts.
    [ErrorCode.AlreadyExists]: "conflict",
  });
  const assignment = await grantsOf(context).read("auth", endpointKey.name(endpoint));
  if (assignment.kind !== "value")
    throw new Denial("permission-denied", `${endpoint} is not assigned to you`, "ask the operator to assign it");
  return {
    space: context.space,
    ...instancePrincipal(operation.owner, instanceId),
    lifecycleUid: instanceId,
    credentialId: userKey,
    endpoint,
    name,
    instanceId,
    processEpoch: epoch,
    registrationRevision,
    nameRevision: assignment.revision,
    requestId,
  };
}
