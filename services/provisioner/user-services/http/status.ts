/**
 * The operation `status` of an unattended service (§13.1). An ID token reads its owner's requests and instances. A
 * service's token reads only those of its own registration. Anything else is `not-found`, like what does not exist.
 */
import { canonicalDigest } from "../../../../shared/core/contract/canonical.ts";
import { type ServiceStatus, isApproved } from "../../../../shared/user-services/contract/commands.ts";
import type { AuthorityRequest, Proved, RegistrationState } from "../../../../shared/user-services/contract/http.ts";
import type { Intent, Proposal, Witness } from "../../../../shared/user-services/rows.ts";
import { type ServiceContext, isSameInstance, proposalsOf, withStatuses } from "../store.ts";
import { Denial } from "./denials.ts";
import { type Instance, readInstance } from "./intents.ts";
import { authorityOperationId, proposalDigest, readOperation } from "./operations.ts";

type Service = Instance & { readonly proposal: Proposal; readonly status: ServiceStatus };

const NOT_FOUND = { state: "not-found" } as const;
const REVOKING = { state: "revoking", phase: "deny-new-landed" } as const;

const isRevoked = ({ status }: Service): boolean => status.state === "revoking" || status.state === "revoked";

export async function readStatus(
  context: ServiceContext,
  proved: Proved,
  request: AuthorityRequest<"status">,
): Promise<RegistrationState> {
  const { target } = request;
  if (target.kind === "operation" && target.operation === "revoke")
    throw new Denial("unsupported", "a revocation has no status here", "use operation-read of the host route");
  const witness = proved.kind === "service" ? proved.witness : undefined;
  const { owner } = proved.kind === "service" ? proved.witness : proved.person;
  const services = await servicesOf(context, owner, request, witness);
  if (target.kind === "instance") {
    const latest = services.findLast(({ status }) => isApproved(status)) ?? services.findLast(isRevoked);
    return latest === undefined ? NOT_FOUND : instanceState(latest, witness);
  }
  const operationId = authorityOperationId(owner, { ...request, ...target });
  for (const service of services) {
    const intent = service.row.intents.find((one) => one.operationId === operationId);
    if (intent === undefined) continue;
    if (witness !== undefined && intent.witness?.digest !== canonicalDigest(witness)) return NOT_FOUND;
    return intentState(service, intent);
  }
  const bound = witness === undefined ? (await readOperation(context, operationId))?.value : undefined;
  if (bound === undefined) return NOT_FOUND;
  if (bound.instanceId === undefined) return { state: "registering", phase: "admitted" };
  const service = services.find(({ proposal }) => proposal.instanceId === bound.instanceId);
  // Only proposals that have ended are dropped from the list.
  if (service === undefined) return { state: "refused", reason: "proposal-expired" };
  return proposalState(service, target.requestId);
}

async function servicesOf(
  context: ServiceContext,
  owner: string,
  name: Pick<Proposal, "endpoint" | "name">,
  witness: Witness | undefined,
): Promise<Service[]> {
  const proposals = (await proposalsOf(context, owner)).filter(
    (proposal) =>
      isSameInstance(name, proposal) && (witness === undefined || witness.instanceId === proposal.instanceId),
  );
  const listed = await withStatuses(context, proposals);
  return Promise.all(listed.map(async (entry) => ({ ...entry, ...(await readInstance(context, entry.proposal)) })));
}

/** The state of the registration that this request id has made, if that is the current one. */
function registrationState({ current, status }: Service, requestId: string): RegistrationState {
  const currentRequestId = current?.witness.requestId;
  if (current === undefined || currentRequestId !== requestId)
    return { state: "superseded", requestId, currentRequestId };
  return { state: status.state === "ready" ? "ready" : "registered", witness: current.witness };
}

const atBarrier = ({ row }: Service): RegistrationState => ({
  state: "registering",
  phase: "barrier",
  requestId: row.pending?.requestId,
});

function instanceState(service: Service, witness: Witness | undefined): RegistrationState {
  if (isRevoked(service)) return REVOKING;
  if (service.isFrozen) return atBarrier(service);
  const registered = witness ?? service.current?.witness;
  if (registered !== undefined) return registrationState(service, registered.requestId);
  const { pending } = service.row;
  if (pending !== undefined) return { state: "registering", phase: "admitted", requestId: pending.requestId };
  return { state: "approved-unregistered", proposalDigest: proposalDigest(service.proposal) };
}

function intentState(service: Service, { operationId, requestId, operation, witness }: Intent): RegistrationState {
  if (isRevoked(service)) return REVOKING;
  if (service.row.pending?.operationId === operationId)
    return { state: "registering", phase: service.isFrozen ? "barrier" : "admitted", requestId };
  if (operation === "register" || witness === undefined) return registrationState(service, requestId);
  const state = registrationState(service, witness.requestId);
  return service.isFrozen && state.state !== "superseded" ? atBarrier(service) : state;
}

/** The state of a `register` request that has only made or found its proposal. */
function proposalState(service: Service, requestId: string): RegistrationState {
  const { proposal, status, current } = service;
  const digest = proposalDigest(proposal);
  if (isRevoked(service)) return REVOKING;
  if (status.state === "proposed")
    return { state: "proposed", proposalId: proposal.instanceId, proposalDigest: digest };
  if (!isApproved(status))
    return { state: "refused", reason: status.state === "expired" ? "proposal-expired" : "proposal-refused" };
  return current === undefined
    ? { state: "approved-unregistered", proposalDigest: digest }
    : registrationState(service, requestId);
}
