/**
 * The operations `activate`, `renew` and `ready` of an unattended service (§13.1). A repeat stores no second intent, but
 * passes every check again, and has its effect again.
 */
import { ErrorCode } from "../../../../shared/core/contract/errors.ts";
import { samePrincipal } from "../../../../shared/core/contract/principals.ts";
import { instancePrincipal } from "../../../../shared/identity/rows/endpoints.ts";
import { isApproved } from "../../../../shared/user-services/contract/commands.ts";
import type { AuthorityRequest, ForwardedAnswer } from "../../../../shared/user-services/contract/http.ts";
import type { IntentsRow, Proposal, Witness } from "../../../../shared/user-services/rows.ts";
import { writeStatus } from "../../endpoints/instance-records.ts";
import { markStopped, registerApproved } from "../instance.ts";
import { type ServiceContext, activeUid, isSameInstance, proposalsOf, statusOf } from "../store.ts";
import { Denial, approvalRevoked, denyingRefusals } from "./denials.ts";
import {
  type Instance,
  changeInstance,
  findIntent,
  isSameWitness,
  registrationPending,
  runningRegistration,
  withIntent,
} from "./intents.ts";
import { type Operation, authorityOperation } from "./operations.ts";

type Request = AuthorityRequest<"activate" | "renew" | "ready">;

/** `owner` has been proved. The request's witness has not, if that was done with an ID token. */
export async function serve(context: ServiceContext, owner: string, request: Request): Promise<ForwardedAnswer> {
  const { witness } = request;
  const proposal = (await proposalsOf(context, owner)).find(
    (one) => one.instanceId === witness.instanceId && isSameInstance(request, one),
  );
  if (proposal === undefined || !namesInstance(witness, owner, proposal))
    throw new Denial("permission-denied", `you have no such instance of ${request.endpoint}`, "register it first");
  await assertInForce(context, proposal);
  const operation = authorityOperation(owner, request);
  await changeInstance(context, proposal, (instance) => admit(context, instance, operation, request));
  if (request.operation === "ready") return reportReady(context, proposal, request);

  const { endpoint, instanceId, processEpoch: epoch, credentialId: userKey } = witness;
  const { uid, ...principal } = proposal.host;
  const args = { op: "register", instanceId, request: { endpoint, instanceId, epoch, userKey } } as const;
  await denyingRefusals(() => registerApproved(context, { principal, uid }, proposal, args), {
    [ErrorCode.Expired]: "stale-witness",
  });
  return { state: "renewed", witness };
}

function namesInstance(witness: Witness, owner: string, proposal: Proposal): boolean {
  const { instanceId } = proposal;
  const isItsActor =
    samePrincipal(witness, instancePrincipal(owner, instanceId)) && witness.lifecycleUid === instanceId;
  return isItsActor && isSameInstance(witness, proposal);
}

async function assertInForce(context: ServiceContext, proposal: Proposal): Promise<void> {
  const { endpoint, host } = proposal;
  const status = await statusOf(context, proposal);
  if (status.state === "revoking" || status.state === "revoked") throw approvalRevoked(endpoint);
  if (!isApproved(status))
    throw new Denial("permission-denied", `the proposal for ${endpoint} is ${status.state}`, "see cotal service list");
  if ((await activeUid(context, host)) === host.uid) return;
  const next = "once the owner can sign in again, register with a new request id";
  throw new Denial("approval-revoked", `the actor ${host.actor} of the owner of ${endpoint} was revoked`, next);
}

function admit(context: ServiceContext, instance: Instance, operation: Operation, request: Request): IntentsRow {
  const { row, current, isFrozen } = instance;
  // A changed body is a conflict in any state.
  findIntent(row, operation);
  if (current === undefined || !isSameWitness(current.witness, request.witness))
    throw new Denial("stale-witness", "this is not the instance's current registration", "stop, or register again");
  const isActivation = request.operation === "activate" && !current.isActivated;
  if (isFrozen || (isActivation && runningRegistration(context, row) !== undefined)) throw registrationPending();
  if (!current.isActivated && !isActivation)
    throw new Denial("permission-denied", "this registration has not been activated", "send activate first");
  const admitted = withIntent(context, row, operation, request);
  // Dropping `pending` keeps an abandoned registration from resuming.
  return isActivation ? { intents: admitted.intents, registration: { ...current, isActivated: true } } : admitted;
}

async function reportReady(
  context: ServiceContext,
  proposal: Proposal,
  { witness }: Request,
): Promise<ForwardedAnswer> {
  const status = {
    epoch: witness.processEpoch,
    state: "ready",
    observedSpecRevision: witness.registrationRevision,
    reportedAt: Math.floor(context.now() / 1000),
  };
  await denyingRefusals(() => writeStatus(context, proposal, status), { [ErrorCode.Expired]: "stale-witness" });
  if (isApproved(await statusOf(context, proposal))) return { state: "ready" };
  // The write may have replaced that of a concurrent revocation.
  await markStopped(context, proposal);
  throw approvalRevoked(proposal.endpoint);
}
