/**
 * Registers, renews and revokes the instance of a user-owned service (§13.1). Each can be repeated after a crash.
 * A proposal asks the owner to let one actor, its `host`, serve an endpoint. The owner answers through a checkpoint.
 */
import { z } from "zod";
import type { RegisterAnswer } from "../../../shared/spaces/contract/provisioner-shapes.ts";
import { retryOnConflict } from "../../../shared/core/broker/errors.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { recordKey } from "../../../shared/endpoints/rows/record-kinds.ts";
import { RegistrationStatus } from "../../../shared/endpoints/rows/instances.ts";
import {
  type ServiceArgs,
  type ServiceStatus,
  StagedInstance,
  isApproved,
} from "../../../shared/user-services/contract/commands.ts";
import { type Proposal, ProposalsRow, type Revocation, SERVICE_FAMILY } from "../../../shared/user-services/rows.ts";
import type { Registration } from "../context.ts";
import { writeStatus } from "../endpoints/instance-records.ts";
import { registerService, renewService } from "../endpoints/registration.ts";
import { hasContract } from "./propose.ts";
import {
  type ServiceContext,
  isLive,
  isSameInstance,
  proposalsOf,
  recordsOf,
  runStep,
  statusOf,
  withStatuses,
  withdraw,
} from "./store.ts";
import { type Caller, dotForm } from "../../../shared/core/contract/principals.ts";

/** All of an owner's services can be replaced at once, and each writes the same row. */
const ATTEMPTS = 64;

const denied = (message: string) =>
  notExecuted(ErrorCode.PermissionDenied, message, "start the service to propose it again");

export async function assertMayHost(
  context: ServiceContext,
  { uid }: Pick<Caller, "uid">,
  proposal: Proposal,
): Promise<void> {
  if (proposal.host.uid !== uid) throw denied(`${proposal.endpoint} was proposed by another actor`);
  const status = await statusOf(context, proposal);
  if (!isApproved(status)) throw denied(`the service ${proposal.endpoint} is ${status.state}`);
}

export async function registerApproved(
  context: ServiceContext,
  caller: Caller,
  proposal: Proposal,
  { request }: ServiceArgs<"register">,
): Promise<RegisterAnswer> {
  await assertMayHost(context, caller, proposal);
  const { endpoint, instanceId } = proposal;
  const approved = { ...context, registration: throughAuthority(context, proposal, request.userKey) };
  // Only a renewal names an epoch.
  if ("epoch" in request) return renewService(approved, caller, { ...request, endpoint, instanceId });
  if (request.endpoint !== endpoint || !hasContract(proposal, request.clusterDigests)) {
    throw denied("this is not the contract that was approved");
  }
  return registerService(approved, caller, request);
}

/**
 * An ordinary registration calls `begin` (freeze the gate), `open`, `recordLogin` and `enter` (record the credential).
 * This replaces them with steps that the auth service runs on the service's instance authority.
 */
function throughAuthority(context: ServiceContext, proposal: Proposal, userKey: string): Registration {
  return {
    ...context.registration,
    family: SERVICE_FAMILY,
    recordLogin: async (login) => z.string().parse((await runStep(context, proposal, { op: "renew", login })).jwt),
    ledger: {
      ...context.registration.ledger,
      begin: async () => {
        await revokePredecessors(context, proposal);
        return StagedInstance.parse((await runStep(context, proposal, { op: "stage", userKey })).staged);
      },
      open: async ({ epoch, registrationRevision }) => {
        await runStep(context, proposal, { op: "activate", userKey, epoch, registrationRevision });
      },
      // The step `renew` has already recorded the credential.
      enter: () => Promise.resolve(),
    },
  };
}

/** An earlier contract or host of the same instance name keeps serving until its successor registers. */
async function revokePredecessors(context: ServiceContext, successor: Proposal): Promise<void> {
  const proposals = await proposalsOf(context, successor.host.owner);
  const position = proposals.findIndex(({ instanceId }) => instanceId === successor.instanceId);
  const earlier = proposals.filter((proposal, index) => index < position && isSameInstance(successor, proposal));
  const revocation = { by: dotForm(successor.host), at: context.now(), cause: "replaced" } as const;
  const recorded = await recordRevocation(context, earlier, revocation);
  await Promise.all(recorded.map((proposal) => revokeService(context, proposal)));
}

/**
 * Records the revocation for the proposals that have neither ended nor have a record, by compare-and-set. Returns all of
 * them as they are stored, so concurrent revokers get the same record.
 */
export async function recordRevocation(
  context: ServiceContext,
  proposals: readonly Proposal[],
  revocation: Revocation,
): Promise<Proposal[]> {
  const live = (await withStatuses(context, proposals)).filter(({ status }) => isLive(status));
  const liveIds = new Set(live.map(({ proposal }) => proposal.instanceId));
  const needsRecord = (proposal: Proposal) => liveIds.has(proposal.instanceId) && proposal.revocation === undefined;
  const stored = new Map<string, Proposal>();
  for (const owner of new Set(proposals.map(({ host }) => host.owner))) {
    const key = recordKey("services", { owner });
    await retryOnConflict(ATTEMPTS, async () => {
      const { value, revision } = await recordsOf(context).require(key, ProposalsRow);
      const next = value.proposals.map((proposal) => (needsRecord(proposal) ? { ...proposal, revocation } : proposal));
      if (value.proposals.some(needsRecord))
        await recordsOf(context.state).put(key, { proposals: next }, { ifRevision: revision });
      for (const proposal of next) stored.set(proposal.instanceId, proposal);
    });
  }
  return proposals.map((proposal) => stored.get(proposal.instanceId) ?? proposal);
}

/** Withdraws a proposal or revokes its approval. Throws until the instance is confirmed disconnected. */
export async function revokeService(context: ServiceContext, proposal: Proposal): Promise<ServiceStatus> {
  // Withdraw first, so that the owner cannot approve the proposal after its status is read below.
  await withdraw(context, proposal);
  const status = await statusOf(context, proposal);
  if (isApproved(status) || status.state === "revoking") await runStep(context, proposal, { op: "revoke" });
  await markStopped(context, proposal);
  return statusOf(context, proposal);
}

/** A revoked instance can no longer report that it has stopped, and a scatter would wait for its reply. */
export async function markStopped(context: ServiceContext, proposal: Proposal): Promise<void> {
  const reported = (await recordsOf(context).read(recordKey("svc", proposal, "status"), RegistrationStatus))?.value;
  if (reported && reported.state !== "stopped") await writeStatus(context, proposal, { ...reported, state: "stopped" });
}
