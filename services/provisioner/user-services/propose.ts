/**
 * Accepts a proposal for a user-owned service, and lists it among its owner's approvals (§13.1).
 *
 * Invariants
 * 1. A refused proposal writes nothing. Until an accepted one is approved, nothing is published or allowed for it.
 * 2. Repeating a waiting or approved proposal returns it, so a restarted host needs no new approval.
 * 3. An endpoint and instance name have at most one waiting proposal.
 * 4. Repeating a request id returns its proposal in any state, for as long as that is listed. Each host has its own ids.
 */
import { retryOnConflict } from "../../../shared/core/broker/errors.ts";
import { authorityInstanceId } from "../../../shared/identity/server/authorities.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { encodeJson } from "../../../shared/core/contract/json.ts";
import { generateNonce, type Caller } from "../../../shared/core/contract/principals.ts";
import { contractInvalid } from "../../../shared/endpoints/contract/schema/limits.ts";
import { isGoverned } from "../../../shared/endpoints/contract/schema/traits.ts";
import { EndpointName } from "../../../shared/endpoints/contract/wire/grammar.ts";
import { AUTHORITIES } from "../../../shared/identity/rows/authorities.ts";
import { recordKey } from "../../../shared/endpoints/rows/record-kinds.ts";
import { type ServiceArgs, type ServiceStatus, isApproved } from "../../../shared/user-services/contract/commands.ts";
import { type Proposal, ProposalsRow, SERVICE_FAMILY } from "../../../shared/user-services/rows.ts";
import { artifactFetcher } from "../endpoints/artifacts.ts";
import { specOf } from "../endpoints/instance-records.ts";
import { assertCustomEndpointName } from "../endpoints/endpoint-names.ts";
import { checkGovernanceHead } from "../endpoints/governance.ts";
import { enforceRateLimit } from "../endpoints/registration.ts";
import { readSubmittedContract } from "../endpoints/submitted-contract.ts";
import {
  type ServiceContext,
  isLive,
  isSameInstance,
  recordsOf,
  runStep,
  statusOf,
  withStatuses,
  withdraw,
} from "./store.ts";

/** The auth service applies the same limit when an instance registers. */
const { maxPerOwner: MAX_SERVICES_PER_OWNER = Infinity } = AUTHORITIES[SERVICE_FAMILY];
const MAX_WAITING_PER_OWNER = 32;
const MAX_LIVE_PER_OWNER = MAX_SERVICES_PER_OWNER + MAX_WAITING_PER_OWNER;
const MAX_WAITING_PER_SPACE = 256;
const MAX_COMMANDS = 64;
/** How many ended services stay listed, and how many of those that have a request id. */
const HISTORY = 8;
const HISTORY_WITH_IDS = 32;
const IDS_PER_PROPOSAL = 8;
/** Left free in an owner's row, so that every revocation can be recorded. */
const BYTES_FOR_REVOCATIONS = MAX_LIVE_PER_OWNER * 256;
const PROPOSAL_LIFETIME_MS = 86_400_000;

type Entry = { readonly proposal: Proposal; readonly status: ServiceStatus };

const hasEnded = ({ status }: Entry): boolean => !isLive(status) && status.state !== "revoking";
const sortedSet = (digests: readonly string[]): string[] => [...new Set(digests)].toSorted();

export const hasContract = (proposal: Proposal, digests: readonly string[]): boolean =>
  proposal.clusterDigests.join() === sortedSet(digests).join();

/** `beforeWriting` runs once the proposal has passed its checks, and again if the write has to be repeated. */
export async function propose(
  context: ServiceContext,
  caller: Caller,
  args: ServiceArgs<"propose">,
  beforeWriting?: () => Promise<void>,
): Promise<ServiceStatus> {
  const { proposal, status } = await findOrCreate(context, caller, args, beforeWriting);
  if (isSameInstance(args, proposal) && hasContract(proposal, args.clusterDigests)) return status;
  const message = `the request id ${args.requestId} was used for another endpoint, instance name or contract`;
  throw notExecuted(ErrorCode.Conflict, message, "use a new request id");
}

function findOrCreate(
  context: ServiceContext,
  caller: Caller,
  args: ServiceArgs<"propose">,
  beforeWriting: (() => Promise<void>) | undefined,
): Promise<Entry> {
  const key = recordKey("services", caller.principal);
  const { requestId } = args;
  let draft: Proposal | undefined;
  return retryOnConflict(MAX_LIVE_PER_OWNER, async () => {
    const row = await recordsOf(context).read(key, ProposalsRow);
    const save = (proposals: Proposal[]) => saveProposals(context, key, proposals, row?.revision);
    const all = await withStatuses(context, row?.value.proposals ?? []);
    const own = all.filter(({ proposal }) => proposal.host.uid === caller.uid);
    const repeated = own.find(({ proposal }) => requestId !== undefined && proposal.requestIds?.includes(requestId));
    if (repeated !== undefined) return repeated;

    const earlier = all.filter(({ proposal, status }) => isSameInstance(args, proposal) && isLive(status));
    const same = earlier.find((entry) => own.includes(entry) && hasContract(entry.proposal, args.clusterDigests));
    if (same !== undefined) {
      await beforeWriting?.();
      if (requestId !== undefined)
        await save(
          all.map(({ proposal }) => (proposal === same.proposal ? withRequestId(proposal, requestId) : proposal)),
        );
      return same;
    }

    draft ??= withRequestId(await draftProposal(context, caller, args), requestId);
    // The waiting proposal for this instance is about to be withdrawn.
    const remaining = all.filter((entry) => !(earlier.includes(entry) && entry.status.state === "proposed"));
    assertOwnerHasRoom(remaining, args);
    await assertSpaceHasRoom(context);
    await beforeWriting?.();
    for (const { proposal } of earlier) await withdraw(context, proposal);
    await save([...withoutOldest(all), draft]);
    // `statusOf` also creates the checkpoint that asks the owner for approval.
    return { proposal: draft, status: await statusOf(context, draft) };
  });
}

function withRequestId(proposal: Proposal, requestId: string | undefined): Proposal {
  if (requestId === undefined) return proposal;
  return { ...proposal, requestIds: [...(proposal.requestIds ?? []), requestId].slice(-IDS_PER_PROPOSAL) };
}

/** Leaves out the ended proposals that are no longer listed. */
function withoutOldest(all: readonly Entry[]): Proposal[] {
  const ended = all.filter(hasEnded);
  const withIds = ended.filter(({ proposal }) => proposal.requestIds !== undefined);
  const kept = new Set([...ended.slice(-HISTORY), ...withIds.slice(-HISTORY_WITH_IDS)]);
  return all.filter((entry) => !hasEnded(entry) || kept.has(entry)).map(({ proposal }) => proposal);
}

async function saveProposals(
  { state }: ServiceContext,
  key: string,
  proposals: Proposal[],
  ifRevision: number | undefined,
): Promise<void> {
  const maxBytes = (state.store.info?.max_payload ?? Infinity) - BYTES_FOR_REVOCATIONS;
  if (encodeJson({ proposals }).length > maxBytes) {
    const message = "this owner's services and proposals would exceed the broker's max_payload";
    throw notExecuted(ErrorCode.ResourceExhausted, message, "declare fewer commands, or ask the operator to raise it");
  }
  if ((await recordsOf(state).tryPut(key, { proposals }, { ifRevision })) === undefined)
    throw notExecuted(ErrorCode.Conflict, "this owner's services changed meanwhile", "try again");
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

/** A change to an approved service does not count as another service, because it takes that one's place. */
function assertOwnerHasRoom(all: readonly Entry[], wanted: Pick<Proposal, "endpoint" | "name">): void {
  const full = (limit: string, next: string) =>
    notExecuted(ErrorCode.ResourceExhausted, `an owner may have at most ${limit}`, next);
  const revoke = "remove one with cotal service revoke";
  if (all.filter(({ status }) => status.state === "proposed").length >= MAX_WAITING_PER_OWNER)
    throw full(`${MAX_WAITING_PER_OWNER} waiting proposals`, "answer some of those that cotal service list shows");
  const approved = all.filter(({ status }) => isApproved(status)).map(({ proposal }) => proposal);
  const instances = new Set(approved.map(({ endpoint, name }) => `${endpoint} ${name}`));
  const isChange = approved.some((proposal) => isSameInstance(wanted, proposal));
  if (!isChange && instances.size >= MAX_SERVICES_PER_OWNER)
    throw full(`${MAX_SERVICES_PER_OWNER} approved services`, revoke);
  if (all.filter((entry) => !hasEnded(entry)).length >= MAX_LIVE_PER_OWNER)
    throw full(`${MAX_LIVE_PER_OWNER} services and proposals, including approved ones that have not started`, revoke);
}

/** Different owners who propose at the same moment can exceed the space's limit by one each. */
async function assertSpaceHasRoom({ state: { waiting } }: ServiceContext): Promise<void> {
  await waiting.refresh();
  // A proposal's approval is a checkpoint of the provisioner endpoint.
  if (waiting.count(EndpointName.Provisioner) < MAX_WAITING_PER_SPACE) return;
  const message = `this space already has ${MAX_WAITING_PER_SPACE} waiting proposals`;
  throw notExecuted(ErrorCode.ResourceExhausted, message, "try again when some have been answered");
}
