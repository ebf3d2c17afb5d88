/**
 * Reads user-owned services, and creates and cancels their checkpoints. Each service starts as a proposal: a request
 * that an actor (its `host`) may serve an endpoint, which the owner approves or denies through a checkpoint.
 *
 * Invariant: a service's state is not stored. It is derived from the proposal's checkpoint until the service first
 * registers or is revoked, and then from its instance authority. No crash can therefore leave it out of date.
 */
import type { z } from "zod";
import { type Bucket, type BucketContext, bucketOf } from "../../../shared/core/broker/storage/bucket.ts";
import { approvalId } from "../../../shared/checkpoints/client/approvals.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { type Principal, dotForm } from "../../../shared/core/contract/principals.ts";
import { EndpointName } from "../../../shared/endpoints/contract/wire/names.ts";
import { AuthorityRow, authorityKey } from "../../../shared/identity/rows/authorities.ts";
import { HeadRow } from "../../../shared/identity/rows/ledger.ts";
import { recordFilter, recordKey } from "../../../shared/endpoints/rows/record-kinds.ts";
import { RegistrationStatus } from "../../../shared/endpoints/rows/instances.ts";
import {
  type AuthorityStep,
  type ServiceStatus,
  type StepAnswer,
  isApproved,
} from "../../../shared/user-services/contract/commands.ts";
import { CallerPolicyRow, type Proposal, ProposalsRow } from "../../../shared/user-services/rows.ts";
import {
  type CheckpointStore,
  type StoredCheckpoint,
  createCheckpoint,
  findCheckpoint,
  presentCheckpoint,
  settle,
} from "../checkpoints/store.ts";
import { arm, disarm } from "../checkpoints/timers.ts";
import type { WaitingList } from "../checkpoints/waiting.ts";
import type { Registration, SpaceContext } from "../context.ts";

export type ServiceContext = SpaceContext & {
  /** Has the auth service change a service's ledger rows (see `runStep`). */
  readonly registration: Required<Pick<Registration, "serviceStep">>;
  /** Uses the connection with the `state-writer` profile. */
  readonly state: CheckpointStore & { readonly waiting: WaitingList };
};

export function requireSignIn(context: SpaceContext, state: ServiceContext["state"]): ServiceContext {
  const { registration } = context;
  if (registration?.serviceStep === undefined) {
    const next = "host the endpoint without the service option";
    throw notExecuted(ErrorCode.FailedPrecondition, "user-owned services need a space with sign-in", next);
  }
  return { ...context, state, registration: { ...registration, serviceStep: registration.serviceStep } };
}

export const recordsOf = (context: BucketContext): Bucket => bucketOf(context, "records");

/** Skips damaged rows, so that one owner's row cannot block other owners. */
export const scanRows = <T>(context: ServiceContext, filter: string, schema: z.ZodType<T>, cursor = 1) =>
  recordsOf(context).scan(schema, { filter, cursor, limit: 8, via: "leader" });

export const proposalsOf = async (context: ServiceContext, owner: string): Promise<Proposal[]> =>
  (await recordsOf(context).read(recordKey("services", { owner }), ProposalsRow))?.value.proposals ?? [];

/** Whether an owner's row still has the proposal. Also true if the row is unreadable. */
export async function isListed(context: BucketContext, owner: string, instanceId: string): Promise<boolean> {
  const row = await recordsOf(context).get(recordKey("services", { owner }));
  if (row === undefined) return false;
  return ProposalsRow.safeParse(row.value).data?.proposals.some((one) => one.instanceId === instanceId) ?? true;
}

export async function activeUid(context: ServiceContext, actor: Principal): Promise<string | undefined> {
  const head = (await recordsOf(context).read(recordKey("lifecycle", actor), HeadRow))?.value;
  return head?.state === "active" ? head.lifecycleUid : undefined;
}

/** Yields the lifecycles that may call the endpoint, with only its grants. Some may have been retired. */
export async function* granteesOf(context: ServiceContext, endpoint: string): AsyncGenerator<CallerPolicyRow> {
  for await (const { value } of scanRows(context, recordFilter("servicepolicy"), CallerPolicyRow)) {
    const grants = value.grants.filter((grant) => grant.endpoint === endpoint);
    if (grants.length > 0) yield { grantee: value.grantee, grants };
  }
}

export const isLive = (status: ServiceStatus): boolean => status.state === "proposed" || isApproved(status);

/** Another owner's service gets the same error as one that does not exist. */
export const noService = (what: string) =>
  notExecuted(ErrorCode.NotFound, `you have no service ${what}`, "see cotal service list");

export const isSameInstance = (a: Pick<Proposal, "endpoint" | "name">, b: Proposal): boolean =>
  a.endpoint === b.endpoint && a.name === b.name;

/** Has the auth service perform one step on the service's instance authority. */
export function runStep(
  { registration }: ServiceContext,
  { host: { owner }, endpoint, name, instanceId }: Pick<Proposal, "host" | "endpoint" | "name" | "instanceId">,
  step: AuthorityStep,
): Promise<StepAnswer> {
  return registration.serviceStep({ owner, endpoint, name, instanceId, step });
}

/** Creates the checkpoint on first use. It belongs to the provisioner, so that no endpoint can answer or forge it. */
async function checkpointOf({ state }: ServiceContext, proposal: Proposal): Promise<StoredCheckpoint> {
  const { instanceId, endpoint, name, host, commands, clusterDigests, createdAt, deadline } = proposal;
  const ref = { endpoint: EndpointName.Provisioner, token: instanceId };
  const found = await findCheckpoint(state, ref);
  if (found !== undefined) return found;
  const approval = {
    prompt: `Let ${host.actor} serve ${endpoint}?`,
    owner: host.owner,
    source: "service proposal",
    details: { endpoint, name, commands: commands.map(({ command }) => command), clusterDigests },
  };
  const created = await createCheckpoint(state, { v: 1, ...ref, instanceId, epoch: 1, createdAt, deadline, approval });
  await arm(state, created);
  return created;
}

/** Does nothing if the proposal has been answered. */
export async function withdraw(context: ServiceContext, proposal: Proposal): Promise<void> {
  const checkpoint = await checkpointOf(context, proposal);
  if (checkpoint.status.state !== "waiting") return;
  const cancelled = await settle(context.state, checkpoint, { outcome: "cancelled" });
  if (cancelled !== undefined) await disarm(context.state, cancelled);
}

const STATE_OF_CHECKPOINT = {
  waiting: "proposed",
  resumed: "approved",
  denied: "denied",
  expired: "expired",
  cancelled: "withdrawn",
} as const;

export async function statusOf(context: ServiceContext, proposal: Proposal): Promise<ServiceStatus> {
  // An interrupted revocation has a record but no effect, so the record is shown only once the service has ended.
  const { endpoint, name, instanceId, revocation } = proposal;
  const commands = proposal.commands.map(({ command }) => command);
  const service = { endpoint, name, instanceId, host: dotForm(proposal.host), commands };
  const authority = (await recordsOf(context).read(authorityKey(instanceId), AuthorityRow))?.value;
  if (authority === undefined) {
    const checkpoint = await presentCheckpoint(context.state, await checkpointOf(context, proposal));
    const approval = checkpoint.state === "waiting" ? approvalId(checkpoint) : undefined;
    return {
      ...service,
      state: STATE_OF_CHECKPOINT[checkpoint.state],
      approval,
      note: checkpoint.answer?.note,
      ...(checkpoint.state === "cancelled" && { revocation }),
    };
  }
  if (authority.state !== "active") return { ...service, state: authority.state, revocation };
  const reported = (await recordsOf(context).read(recordKey("svc", proposal, "status"), RegistrationStatus))?.value
    .state;
  return { ...service, state: reported === "ready" || reported === "stopped" ? reported : "approved" };
}

export const withStatuses = (
  context: ServiceContext,
  proposals: readonly Proposal[],
): Promise<{ proposal: Proposal; status: ServiceStatus }[]> =>
  Promise.all(proposals.map(async (proposal) => ({ proposal, status: await statusOf(context, proposal) })));
