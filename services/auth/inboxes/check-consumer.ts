/**
 * Checks one consumer: saves its position, recreates it if it is missing or has lost its state, and changes its replicas.
 *
 * Invariant: a position is saved before the consumer is reduced to one replica, and is kept current until the other
 * replicas are back.
 */
import type { ConsumerInfo } from "@nats-io/jetstream";
import { apiRequest } from "../../../shared/core/broker/api.ts";
import { consumerInfo, stateOf } from "../../../shared/core/broker/consumers/durable-state.ts";
import { ApiCode, unlessMissing } from "../../../shared/core/broker/errors.ts";
import { bucketOf } from "../../../shared/core/broker/storage/bucket.ts";
import { wasRewoundSince } from "../../../shared/core/broker/storage/rollback.ts";
import { jsApi } from "../../../shared/core/contract/broker-subjects.ts";
import { isUnreachable } from "../../../shared/core/contract/errors.ts";
import {
  type InboxConsumer,
  InboxRow,
  type SavedPosition,
  inboxKey,
  positionKey,
} from "../../../shared/identity/rows/inboxes.ts";
import { inboxConsumer } from "../../../shared/messaging/server/inbox-state.ts";
import { brokerOf, firstUnsettled, skipOthersMessages, validated } from "./positions.ts";
import { type RecreateDeps, lifecycleState, recreate } from "./recreate.ts";
import type { StreamWatch } from "./stream-watch.ts";

export type Check = InboxConsumer & {
  readonly stream: Pick<StreamWatch, "lastSeq" | "atMs" | "isComplete">;
  readonly wantsOneReplica: boolean;
  /** Moves the consumer to another broker. */
  readonly wantsMove?: boolean;
};

/** After `unfinished` or `silent`, the consumer must be checked again soon. */
export type CheckResult = "done" | "unfinished" | "silent";

/** A new consumer searches the stream from its position, so an idle inbox's position is kept this close to the end. */
const MAX_BEHIND = 5000;
/** How long the creation of a consumer may follow the saving of its first position. */
const CREATION_MS = 60_000;
/** After this long, the position of a consumer that was never created is removed. A later attempt saves it again. */
const ABANDONED_MS = 3_600_000;

export async function checkConsumer(deps: RecreateDeps, check: Check): Promise<CheckResult> {
  const key = positionKey(check.owner, check.part);
  const saved = deps.positions.get(key);
  const info = await inspect(deps, check);
  if (info === "silent") return "silent";
  if (info === undefined) return replaceMissing(deps, check);
  // A returning broker briefly answers for consumers that have been replaced.
  if (Date.parse(info.created) < (saved?.consumerCreatedAt ?? 0)) return "silent";
  const hasOneReplica = info.config.num_replicas === 1;
  const isReplicated = !hasOneReplica && saved?.isSingle !== true;
  // If a missing broker prevents the change, the next sweep asks for it again.
  if (isReplicated && !(check.wantsOneReplica && check.stream.isComplete)) return "done";

  const { position, hasLostState } = await readPosition(deps, check, info, saved);
  if (hasLostState) {
    if (saved === undefined && !(await deps.positions.tryPut(key, position))) return "unfinished";
    await recreate(deps, check, position, { exists: true });
    return "unfinished";
  }
  const needsChange = hasOneReplica !== check.wantsOneReplica;
  const isChanging = isChangingReplicas(deps, info);
  const canChange = check.stream.isComplete && !isChanging;
  const willChange = canChange && (needsChange || (hasOneReplica && check.wantsMove === true));
  const row: SavedPosition = {
    ...position,
    isSingle: hasOneReplica || check.wantsOneReplica || isChanging,
    broker: willChange ? undefined : brokerOf(info),
    consumerCreatedAt: Date.parse(info.created),
  };
  if (!isSame(row, saved) && !(await deps.positions.tryPut(key, row))) return "unfinished";
  if (willChange) await (needsChange ? setReplicas(deps, info, check.wantsOneReplica) : move(deps, info));
  return needsChange || isChanging || willChange ? "unfinished" : "done";
}

async function inspect(deps: RecreateDeps, { owner, part }: Check): Promise<ConsumerInfo | undefined | "silent"> {
  const { stream, name } = inboxConsumer(deps.space, owner, part);
  try {
    return await unlessMissing(ApiCode.ConsumerNotFound, consumerInfo(deps.store, stream, name));
  } catch (thrown) {
    if (isUnreachable(thrown)) return "silent";
    throw thrown;
  }
}

const COMPARED = ["next", "startSeq", "isSingle", "broker", "consumerCreatedAt"] as const;
const isSame = (row: SavedPosition, saved: SavedPosition | undefined): boolean =>
  COMPARED.every((field) => row[field] === saved?.[field]);

function isChangingReplicas({ store }: RecreateDeps, { config, cluster }: ConsumerInfo): boolean {
  if (store.info?.cluster === undefined) return false;
  // From nats-server 2.15, replicas join one at a time, and `desired` is present until the last one has joined.
  // Until then, the loss of one broker can leave the consumer without a majority, even if its follower is `current`.
  if (cluster !== undefined && "desired" in cluster) return true;
  const followers = cluster?.replicas ?? [];
  return config.num_replicas === 1 ? followers.length > 0 : !followers.some(({ current }) => current);
}

/** `hasLostState` means that the consumer would deliver messages from before the position, as after the loss of a disk. */
async function readPosition(deps: RecreateDeps, check: Check, info: ConsumerInfo, saved: SavedPosition | undefined) {
  const { startSeq, createdAt } = stateOf(info);
  const known: SavedPosition = saved ?? {
    v: 1,
    next: startSeq,
    startSeq,
    createdAt,
    readAt: createdAt,
    isSingle: false,
  };
  const { lastSeq } = check.stream;
  let next = firstUnsettled(info);
  if (next < known.next || lastSeq - next > MAX_BEHIND) {
    const isFarBehind = lastSeq - known.next > MAX_BEHIND;
    next = await skipOthersMessages(deps, check, next, isFarBehind ? lastSeq : Math.min(lastSeq, known.next - 1));
  }
  if (next === known.next) return { position: known, hasLostState: false };
  if (next < known.next && !(await wasRewoundSince(deps.store, deps.space, info.name, known.readAt))) {
    const valid = await validated(deps, check, known);
    if (next < valid.next) return { position: valid, hasLostState: true };
  }
  const readAt = Date.parse(String(info.ts));
  return { position: { ...known, next, startSeq: Math.min(known.startSeq, next), readAt }, hasLostState: false };
}

async function replaceMissing(deps: RecreateDeps, check: Check): Promise<CheckResult> {
  const key = positionKey(check.owner, check.part);
  const saved = await deps.positions.reload(key);
  if (saved === undefined) return "done";
  const state = await lifecycleState(deps, check.owner);
  const inbox = await bucketOf(deps, "records").read(inboxKey(check.owner.uid), InboxRow);
  if (state === "active" && inbox?.value.state !== "asleep") {
    await recreate(deps, check, saved, { exists: false });
    return "unfinished";
  }
  // Unless the actor is retired, its activation or wake-up creates the consumer.
  const ageMs = check.stream.atMs - saved.readAt;
  if (state !== "retired" && ageMs < ABANDONED_MS) return ageMs < CREATION_MS ? "unfinished" : "done";
  await deps.positions.remove(key);
  return "done";
}

/** The consumer keeps its state. 0 replicas means as many as the stream has. */
async function setReplicas({ store, writer }: RecreateDeps, info: ConsumerInfo, isSingle: boolean): Promise<void> {
  const { stream_name, name, config } = info;
  const subject = jsApi.consumerCreateFiltered(stream_name, name, String(config.filter_subject));
  const body = { stream_name, action: "update", config: { ...config, num_replicas: isSingle ? 1 : 0 } };
  await writer.effect(() => apiRequest(store, subject, `change the replicas of ${name}`, body));
}

async function move({ store, onEvent }: RecreateDeps, info: ConsumerInfo): Promise<void> {
  await apiRequest(store, jsApi.consumerEvacuate(info.stream_name, info.name), `move ${info.name}`, {
    peer: brokerOf(info),
  });
  onEvent({ kind: "moved" });
}
