/**
 * Accepts a proposal for a user-owned service, and lists it among its owner's approvals (§13.1).
 *
 * Invariants
 * 1. A refused proposal writes nothing. Until an accepted one is approved, nothing is published or allowed for it.
 * 2. Repeating a waiting or approved proposal returns it, so a restarted host needs no new approval.
 * 3. An endpoint and instance name have at most one waiting proposal.
 */
import { retryOnConflict } from "../../../shared/core/broker/errors.ts";
import { authorityInstanceId } from "../../../shared/identity/server/authorities.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { generateNonce, type Caller } from "../../../shared/core/contract/principals.ts";
import { contractInvalid } from "../../../shared/endpoints/contract/schema/limits.ts";
import { isGoverned } from "../../../shared/endpoints/contract/schema/traits.ts";
import { EndpointName } from "../../../shared/endpoints/contract/wire/grammar.ts";
import { AUTHORITIES } from "../../../shared/identity/rows/authorities.ts";
import { recordKey } from "../../../shared/endpoints/rows/record-kinds.ts";
import { type ServiceArgs, type ServiceStatus, isApproved } from "../../../shared/user-services/contract.ts";
import { type Proposal, ProposalsRow, SERVICE_FAMILY } from "../../../shared/user-services/rows.ts";
import { artifactFetcher } from "../endpoints/artifacts.ts";
import { specOf } from "../endpoints/instance-records.ts";
import { assertCustomEndpointName } from "../endpoints/endpoint-names.ts";
import { checkGovernanceHead } from "../endpoints/governance.ts";
import { enforceRateLimit } from "../endpoints/registration.ts";
import { readSubmittedContract } from "../endpoints/submitted-contract.ts";
import { type ServiceContext, isSameInstance, recordsOf, runStep, statusOf, withStatuses, withdraw } from "./store.ts";

const { maxPerOwner = Infinity } = AUTHORITIES[SERVICE_FAMILY];
const MAX_WAITING_PER_SPACE = 256;
const MAX_COMMANDS = 64;
/** How many ended services stay listed. */
const HISTORY = 8;
const PROPOSAL_LIFETIME_MS = 86_400_000;

const isLive = (status: ServiceStatus): boolean => status.state === "proposed" || isApproved(status);
const sortedSet = (digests: readonly string[]): string[] => [...new Set(digests)].toSorted();

export const hasContract = (proposal: Proposal, digests: readonly string[]): boolean =>
  proposal.clusterDigests.join() === sortedSet(digests).join();

export function propose(context: ServiceContext, caller: Caller, args: ServiceArgs<"propose">): Promise<ServiceStatus> {
  const key = recordKey("services", caller.principal);
  let draft: Proposal | undefined;
  return retryOnConflict(maxPerOwner, async () => {
    const row = await recordsOf(context).read(key, ProposalsRow);
    const all = await withStatuses(context, row?.value.proposals ?? []);
    const earlier = all.filter(({ proposal, status }) => isSameInstance(args, proposal) && isLive(status));
    const same = earlier.find(
      ({ proposal }) => proposal.host.uid === caller.uid && hasContract(proposal, args.clusterDigests),
    );
    if (same !== undefined) return same.status;

    draft ??= await draftProposal(context, caller, args);
    const ended = all.filter(({ status }) => !isLive(status) && status.state !== "revoking");
    await assertCapacity(context, all.length - ended.length);
    for (const { proposal } of earlier) await withdraw(context, proposal);
    const forgotten = ended.slice(0, -HISTORY);
    const proposals = [...all.filter((entry) => !forgotten.includes(entry)).map(({ proposal }) => proposal), draft];
    if ((await recordsOf(context.state).tryPut(key, { proposals }, { ifRevision: row?.revision })) === undefined) {
      throw notExecuted(ErrorCode.Conflict, "this owner's services changed meanwhile", "try again");
    }
    // `statusOf` also creates the checkpoint that asks the owner for approval.
    return statusOf(context, draft);
  });
}

async function draftProposal(
  context: ServiceContext,
  { principal: { owner, actor }, uid }: Caller,
  args: ServiceArgs<"propose">,
): Promise<Proposal> {
  const { endpoint, name } = args;
  assertCustomEndpointName(endpoint);
  enforceRateLimit(context, owner);
  const instanceId = authorityInstanceId(SERVICE_FAMILY, owner, generateNonce(context.random));
  const service = { instanceId, endpoint, name, host: { owner, actor, uid } };
  await runStep(context, service, { op: "check-name" });

  const [clusterDigests, published] = [sortedSet(args.clusterDigests), artifactFetcher(context)];
  const submitted = await readSubmittedContract(clusterDigests, args.artifacts, published);
  const next = "ask the operator for the capability serve, and host it without the service option";
  const unsupported = submitted.commands.find(
    (command) => command.class !== "ephemeral" || command.traits?.some(({ urn }) => isGoverned(urn)),
  );
  if (unsupported !== undefined) {
    const message = `${unsupported.name} is an action or has a guard or price, which a user-owned service cannot serve`;
    throw notExecuted(ErrorCode.Unimplemented, message, next);
  }
  if (submitted.commands.length > MAX_COMMANDS) {
    throw contractInvalid(`a user-owned service may have at most ${MAX_COMMANDS} commands`, next);
  }
  await checkGovernanceHead(context, { spec: specOf(endpoint, owner, clusterDigests), submitted, published });
  const commands = submitted.commands.map(({ name: command, modes }) => ({ command, ...(modes && { modes }) }));
  const createdAt = context.now();
  return { ...service, clusterDigests, commands, createdAt, deadline: createdAt + PROPOSAL_LIFETIME_MS };
}

/** Different owners who propose at the same moment can exceed the space's limit by one each. */
async function assertCapacity({ state: { waiting } }: ServiceContext, owned: number): Promise<void> {
  if (owned >= maxPerOwner) {
    const message = `an owner may have at most ${maxPerOwner} services and proposals`;
    throw notExecuted(ErrorCode.ResourceExhausted, message, "remove one with cotal service revoke");
  }
  await waiting.refresh();
  // A proposal's approval is a checkpoint of the provisioner endpoint.
  if (waiting.count(EndpointName.Provisioner) < MAX_WAITING_PER_SPACE) return;
  const message = `this space already has ${MAX_WAITING_PER_SPACE} waiting proposals`;
  throw notExecuted(ErrorCode.ResourceExhausted, message, "try again when some have been answered");
}
