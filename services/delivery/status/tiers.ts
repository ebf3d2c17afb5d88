/**
 * Pending counts for the three inbox tiers (direct messages, channel copies and role requests), and fan-out progress
 * (§8). Counts come from the broker; only the oldest pending message is read, for its time.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { consumersOf } from "../../../shared/core/broker/consumers/list.ts";
import { consumerCount } from "../../../shared/core/broker/consumers/count.ts";
import { directCount } from "../../../shared/core/broker/storage/pages.ts";
import type { InboxPart } from "../../../shared/identity/rows/inboxes.ts";
import { readInbox } from "../../../shared/messaging/server/inbox-state.ts";
import { type DurableState, durableState } from "../../../shared/core/broker/consumers/durable-state.ts";
import { streamState } from "../../../shared/core/broker/streams/ensure.ts";
import { type GroupCountSetting, currentMarkers } from "../../../shared/messaging/server/markers.ts";
import { leaderNext } from "../../../shared/core/broker/storage/reads.ts";
import { dlvDurable, dmDurable, roleDurable, spaceNames } from "../../../shared/core/contract/names.ts";
import { parseSubject, spaceSubjects } from "../../../shared/core/contract/subjects.ts";
import { ROLE_TOKEN } from "../../../shared/core/contract/grammar.ts";
import { subjectCounts } from "../../../shared/core/broker/streams/subject-counts.ts";
import { mapConcurrent } from "../../../shared/core/async/map-concurrent.ts";
import type {
  FanoutState,
  OmittedRoles,
  TierPending,
} from "../../../shared/messaging/contract/delivery-status-shapes.ts";
import { type Lifecycle, groupOf } from "../../../shared/messaging/rows.ts";
import { chatPositions } from "../../../shared/core/broker/storage/rollback.ts";

export type DeliveryStatusDeps = {
  readonly store: NatsConnection;
  readonly space: string;
  /** Reads the configured number of member groups. */
  readonly setting: GroupCountSetting;
};

type Store = Pick<DeliveryStatusDeps, "store" | "space">;

export type ConsumerLocation = { readonly stream: string; readonly durable: string; readonly filter: string };

export const dmLocation = (space: string, { principal, uid }: Lifecycle): ConsumerLocation => ({
  stream: spaceNames(space).dm,
  durable: dmDurable(principal, uid),
  filter: spaceSubjects(space).instTo(principal),
});

export const copiesLocation = (space: string, { principal, uid }: Omit<Lifecycle, "key">): ConsumerLocation => ({
  stream: spaceNames(space).dlv,
  durable: dlvDurable(principal, uid),
  filter: spaceSubjects(space).dlv(principal, uid),
});

export const roleLocation = (space: string, role: string): ConsumerLocation => ({
  stream: spaceNames(space).task,
  durable: roleDurable(role),
  filter: spaceSubjects(space).svcTo(role),
});

export async function rolePending({ store, space }: Store, role: string): Promise<TierPending> {
  const location = roleLocation(space, role);
  return pendingAt(store, location, await durableState(store, location.stream, location.durable), {
    tier: "role",
    role,
  });
}

export async function inboxPending(deps: Store, lifecycle: Lifecycle, part: InboxPart): Promise<TierPending> {
  const location = (part === "dm" ? dmLocation : copiesLocation)(deps.space, lifecycle);
  const label = { tier: part === "dm" ? "dm" : "durable" } as const;
  const found = await readInbox(deps, lifecycle, part);
  if (found?.isAsleep !== true) return pendingAt(deps.store, location, found, label);
  const pending = await countFrom(deps.store, location, part, found.deliveredSeq + 1);
  return pendingAt(deps.store, location, { ...found, pending }, label);
}

/** Counts the messages that wait for a sleeping inbox. The stream of direct messages allows no direct gets. */
async function countFrom(store: NatsConnection, location: ConsumerLocation, part: InboxPart, fromSeq: number) {
  const { stream, filter } = location;
  if (part === "dlv") return directCount(store, stream, filter, fromSeq);
  const hasAny = (await leaderNext(store, stream, filter, fromSeq)) !== undefined;
  return hasAny ? consumerCount(store, stream, filter, { fromSeq }) : 0;
}

async function pendingAt(
  store: NatsConnection,
  { stream, filter }: ConsumerLocation,
  found: Omit<DurableState, "config"> | undefined,
  label: Pick<TierPending, "tier" | "role">,
): Promise<TierPending> {
  if (found === undefined) {
    const counts = await subjectCounts(store, stream, filter);
    return { ...label, state: "missing", stored: counts.bySubject.reduce((sum, [, messages]) => sum + messages, 0) };
  }
  const { pending: waiting, unacked: handed, redelivered, deliveredAt, settledAt } = found;
  // `handed` counts unacknowledged deliveries. If there are any, the oldest pending message follows the ack floor.
  const from = handed > 0 ? found.floorSeq : found.deliveredSeq;
  const oldest = waiting + handed === 0 ? undefined : await leaderNext(store, stream, filter, from + 1);
  return {
    ...label,
    state: "known",
    waiting,
    handed,
    redelivered,
    ...(oldest === undefined ? {} : { oldestAt: oldest.timeMs }),
    ...(deliveredAt === undefined ? {} : { deliveredAt }),
    ...(settledAt === undefined ? {} : { settledAt }),
  };
}

/** Maximum roles per reply, busiest first. Those with a consumer take priority, so invented roles cannot hide them. */
const MAX_QUEUES = 128;

export type Queues = { readonly queues: TierPending[]; readonly rolesLeft: OmittedRoles };

/** Pending counts by role. `rolesLeft` counts omitted roles; `whole` is false if the broker truncated its list. */
export async function queuesOf({ store, space }: DeliveryStatusDeps): Promise<Queues> {
  const { task } = spaceNames(space);
  const { bySubject, isComplete: whole } = await subjectCounts(store, task, spaceSubjects(space).svcAll);
  const roles = new Set(
    bySubject.flatMap(([subject]) => parseSubject(subject)?.rest ?? []).filter((role) => ROLE_TOKEN.test(role)),
  );
  const consumers = new Set<string>();
  for await (const { name } of consumersOf(store, task)) consumers.add(name);
  const [granted, ungranted] = [true, false].map((hasConsumer) =>
    [...roles].filter((role) => consumers.has(roleDurable(role)) === hasConsumer),
  );
  const selected = [...(granted ?? []), ...(ungranted ?? [])].slice(0, MAX_QUEUES);
  const queues = await mapConcurrent(selected, CONCURRENCY, (role) => rolePending({ store, space }, role));
  return { queues, rolesLeft: { roles: roles.size - selected.length, whole } };
}

const CONCURRENCY = 32;

export type FanoutProgress = { readonly asOf: number; readonly fanout: FanoutState };

/** Fan-out progress and the broker's clock. Reports the group of `lifecycle`, or by default the slowest group. */
export async function fanoutProgress(deps: DeliveryStatusDeps, lifecycle?: string): Promise<FanoutProgress> {
  const { asOf, fanout, groups } = await readGroupPositions(deps);
  return { asOf, fanout: lifecycle === undefined ? fanout : { ...fanout, copied: lastCopiedSeq(groups, lifecycle) } };
}

/** For each member group, the last chat sequence that has been copied. */
export type GroupPositions = readonly number[];

/** The last chat sequence copied for this lifecycle's group. */
export const lastCopiedSeq = (groups: GroupPositions, lifecycle: string): number =>
  groups[groupOf(lifecycle, groups.length)] ?? 0;

export async function readGroupPositions({ store, space, setting }: DeliveryStatusDeps) {
  const markers = await currentMarkers(store, space, setting);
  const { atMs: asOf, lastSeq: stored } = await streamState(store, spaceNames(space).chat);
  // If the chat stream has lost its newest posts, `validate` moves a position back to the last one that survived.
  const { validate } = chatPositions(store, space);
  const positions = await Promise.all(
    markers.map(({ row, timeMs }) => validate(Math.min(row?.sequence ?? 0, stored), timeMs)),
  );
  return { asOf, fanout: { stored, copied: Math.min(...positions) }, groups: positions };
}
