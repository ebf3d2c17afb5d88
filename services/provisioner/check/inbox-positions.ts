/** Reports consumers that have one replica, but whose position nobody saves. They work until their broker is lost. */
import { retry } from "../../../shared/core/async/retry.ts";
import type { DurableState } from "../../../shared/core/broker/consumers/durable-state.ts";
import { type SavedPosition, positionKey } from "../../../shared/identity/rows/inboxes.ts";
import { inboxConsumer, inboxOwnerOf } from "../../../shared/messaging/server/inbox-state.ts";
import type { Finding } from "../../../shared/spaces/contract/provisioner-shapes.ts";
import type { SpaceContext } from "../context.ts";
import { savedPositions } from "../messaging/inbox-replicas.ts";
import { warning } from "../finding.ts";

/** A position is normally saved within seconds of an ack. */
const OVERDUE_MS = 60_000;
/** Two rounds of the monitor, and well within the time that doctor waits for this check. */
const NEXT_SAVE = { delay: 500, timeoutMs: 5000 };

type Positions = ReadonlyMap<string, SavedPosition>;

/** `brokerNow` is in epoch milliseconds. */
export async function unsavedPositions(
  context: SpaceContext,
  durables: Iterable<DurableState>,
  brokerNow: number,
): Promise<Finding[]> {
  const singles = [...durables].filter(({ config }) => config["num_replicas"] === 1);
  if (singles.length === 0 || context.settings.replicas === 1) return [];
  const positions = await savedPositions(context);
  const behind = singles.flatMap((durable) => {
    const key = positionKeyOf(context.space, durable);
    if (key === undefined) return [];
    const saved = positions.get(key);
    if (saved !== undefined && saved.next > durable.floorSeq) return [];
    const isOverdue = saved === undefined || brokerNow - (durable.settledAt ?? brokerNow) > OVERDUE_MS;
    return [{ name: durable.name, isOverdue }];
  });
  if (behind.length === 0) return [];
  const overdue = behind.filter(({ isOverdue }) => isOverdue);
  if (overdue.length > 0) return [unsavedWarning(overdue)];
  // An inbox that keeps getting acks is never overdue, so also make sure that something saves positions at all.
  return (await isAnySaved(context, positions, brokerNow)) ? [] : [unsavedWarning(behind)];
}

function positionKeyOf(space: string, { name }: DurableState): string | undefined {
  const owner = inboxOwnerOf(name);
  if (owner === undefined) return undefined;
  return positionKey(owner, inboxConsumer(space, owner, "dm").name === name ? "dm" : "dlv");
}

/** Whether a position was saved recently, or is saved within the next seconds. */
async function isAnySaved(context: SpaceContext, positions: Positions, brokerNow: number): Promise<boolean> {
  const hasRecent = (rows: Positions): boolean =>
    [...rows.values()].some(({ readAt }) => brokerNow - readAt <= OVERDUE_MS);
  if (hasRecent(positions)) return true;
  return hasRecent(await retry({ ...NEXT_SAVE, until: hasRecent }, () => savedPositions(context)));
}

function unsavedWarning(consumers: readonly { readonly name: string }[]): Finding {
  return warning(
    "inbox positions",
    `consumers with one replica have no current saved position (${consumers.length}, such as ${consumers[0]?.name}), so the loss of their broker would stop them or repeat old messages`,
    "check that an auth service is the primary, and read its log",
  );
}
