/** Reads the position of an inbox's consumer, whether the inbox is awake or asleep (`identity/rows/inboxes.ts`). */
import type { NatsConnection } from "@nats-io/transport-node";
import { type DurableState, durableState } from "../../core/broker/consumers/durable-state.ts";
import { type ConsumerSpec, dlvConsumer, dmConsumer } from "../../core/broker/consumers/durables.ts";
import { bucketOf } from "../../core/broker/storage/bucket.ts";
import { type Caller, principal } from "../../core/contract/principals.ts";
import { ErrorCode, notExecuted } from "../../core/contract/errors.ts";
import {
  INBOX_SETTING_KEY,
  type InboxPart,
  type InboxPosition,
  InboxRow,
  InboxSetting,
  SavedPosition,
  inboxKey,
  positionKey,
} from "../../identity/rows/inboxes.ts";
import { ledgerKey } from "../../identity/rows/ledger.ts";

/** Nothing counts the waiting messages of a sleeping inbox, so it has no `pending`. */
export type InboxState =
  | (DurableState & { readonly isAsleep?: undefined })
  | (Omit<DurableState, "config" | "pending"> & { readonly isAsleep: true });

type Store = { readonly store: NatsConnection; readonly space: string };

/** `next` is the first sequence to deliver. It matters only when the consumer is created. */
export function inboxConsumer(space: string, owner: Caller, part: InboxPart, next = 1): ConsumerSpec {
  return (part === "dm" ? dmConsumer : dlvConsumer)(space, owner.principal, owner.uid, next);
}

/** The consumer that continues at a saved position. */
export function consumerAt(
  space: string,
  owner: Caller,
  part: InboxPart,
  { next, isSingle }: SavedPosition,
): ConsumerSpec {
  const spec = inboxConsumer(space, owner, part, next);
  return isSingle ? { ...spec, config: { ...spec.config, num_replicas: 1 } } : spec;
}

/** Whether the operator has given the consumers of every inbox one replica. */
export async function usesOneReplica(context: Store): Promise<boolean> {
  return (await bucketOf(context, "records").read(INBOX_SETTING_KEY, InboxSetting))?.value.replicas === 1;
}

/** Call for a consumer that does not exist. Throws `unavailable` if the auth service is going to create it again. */
export async function assertNotBeingRecreated(context: Store, owner: Caller, part: InboxPart): Promise<void> {
  if ((await bucketOf(context, "records").read(positionKey(owner, part), SavedPosition)) === undefined) return;
  const readList = await bucketOf(context, "acl").get(ledgerKey.acl(owner.principal, owner.uid));
  if (readList === undefined || readList.deleted) return;
  throw notExecuted(
    ErrorCode.Unavailable,
    `the consumer ${inboxConsumer(context.space, owner, part).name} is being created again`,
    "try again in a minute; if this lasts, check that an auth service is the primary",
  );
}

/** Returns the lifecycle whose inbox has a consumer of this name, if the name has that form. */
export function inboxOwnerOf(consumer: string): Caller | undefined {
  const [, owner, actor, uid] = /^(?:dm|dlv)_(\w+)-(\w+)-(\w+)$/.exec(consumer) ?? [];
  return owner && actor && uid ? { principal: principal(owner, actor), uid } : undefined;
}

/** Returns `undefined` if the lifecycle has no inbox. */
export async function readInbox(context: Store, owner: Caller, part: InboxPart): Promise<InboxState | undefined> {
  const { stream, name } = inboxConsumer(context.space, owner, part);
  const awake = await durableState(context.store, stream, name);
  if (awake !== undefined) return awake;
  const row = (await bucketOf(context, "records").read(inboxKey(owner.uid), InboxRow))?.value;
  if (row?.state === "asleep") return sleepingState(name, row[part]);
  // An inbox that is awake now may have woken after the first read.
  const woken = row && (await durableState(context.store, stream, name));
  if (woken === undefined) await assertNotBeingRecreated(context, owner, part);
  return woken;
}

/** Every message of the inbox up to this sequence is settled. */
export const settledSeq = ({ unacked, floorSeq, deliveredSeq }: InboxState): number =>
  unacked > 0 ? floorSeq : deliveredSeq;

function sleepingState(name: string, { next, startSeq, createdAt, deliveredAt, settledAt }: InboxPosition): InboxState {
  return {
    isAsleep: true,
    name,
    openPulls: 0,
    deliveries: 0,
    unacked: 0,
    redelivered: 0,
    startSeq,
    createdAt,
    deliveredSeq: next - 1,
    floorSeq: next - 1,
    isInOrder: true,
    deliveredAt,
    settledAt,
  };
}
