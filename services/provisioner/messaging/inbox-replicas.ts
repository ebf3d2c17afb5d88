/** `inbox-replicas`: stores how many replicas the consumers of inboxes have. The auth service applies the setting. */
import { type BucketContext, bucketOf } from "../../../shared/core/broker/storage/bucket.ts";
import { streamInfo } from "../../../shared/core/broker/streams/ensure.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { recordFilter } from "../../../shared/endpoints/rows/record-kinds.ts";
import { INBOX_PARTS, INBOX_SETTING_KEY, SavedPosition } from "../../../shared/identity/rows/inboxes.ts";
import { usesOneReplica } from "../../../shared/messaging/server/inbox-state.ts";
import type { InboxReplicasAnswer, InboxReplicasArgs } from "../../../shared/spaces/contract/retention.ts";
import type { SpaceContext } from "../context.ts";

const PAGE = 1000;

/** `state` has the connection that may write the setting. */
export async function inboxReplicas(
  context: SpaceContext,
  state: BucketContext,
  { replicas }: InboxReplicasArgs,
): Promise<InboxReplicasAnswer> {
  const { settings, store, names } = context;
  if (settings.replicas === 1 || settings.auth === "open") {
    const reason = settings.replicas === 1 ? "has one replica of everything" : "is open, so nothing saves positions";
    const next = "this setting is for a space with authentication on three brokers";
    throw notExecuted(ErrorCode.FailedPrecondition, `the space ${context.space} ${reason}`, next);
  }
  if (replicas !== undefined) await bucketOf(state, "records").update(INBOX_SETTING_KEY, () => ({ replicas }));
  const streams = await Promise.all(INBOX_PARTS.map((part) => streamInfo(store, names[part])));
  const singles = [...(await savedPositions(context)).values()].filter(({ isSingle }) => isSingle);
  const byBroker: Record<string, number> = {};
  for (const { broker } of singles) if (broker !== undefined) byBroker[broker] = (byBroker[broker] ?? 0) + 1;
  const changing = singles.filter(({ broker }) => broker === undefined).length;
  const total = streams.reduce((sum, stream) => sum + stream.state.consumer_count, 0);
  return {
    replicas: (await usesOneReplica(context)) ? 1 : 3,
    consumers: { replicated: Math.max(0, total - singles.length), changing, single: singles.length - changing },
    byBroker,
  };
}

/** Returns the rows by their keys. */
export async function savedPositions(context: SpaceContext): Promise<Map<string, SavedPosition>> {
  const positions = new Map<string, SavedPosition>();
  const request = { filter: recordFilter("inboxpos"), limit: PAGE };
  for await (const { key, value } of bucketOf(context, "records").scan(SavedPosition, request))
    positions.set(key, value);
  return positions;
}
