/** Reports consumers that have one replica, but whose position nobody saves. They work until their broker is lost. */
import type { DurableState } from "../../../shared/core/broker/consumers/durable-state.ts";
import { positionKey } from "../../../shared/identity/rows/inboxes.ts";
import { inboxConsumer, inboxOwnerOf } from "../../../shared/messaging/server/inbox-state.ts";
import type { Finding } from "../../../shared/spaces/contract/provisioner-shapes.ts";
import type { SpaceContext } from "../context.ts";
import { savedPositions } from "../messaging/inbox-replicas.ts";
import { warning } from "./finding.ts";

/** A position is normally saved within seconds of an ack. */
const OVERDUE_MS = 60_000;

/** `brokerNow` is in epoch milliseconds. */
export async function unsavedPositions(
  context: SpaceContext,
  durables: Iterable<DurableState>,
  brokerNow: number,
): Promise<Finding[]> {
  const singles = [...durables].filter(({ config }) => config["num_replicas"] === 1);
  if (singles.length === 0 || context.settings.replicas === 1) return [];
  const positions = await savedPositions(context);
  const unsaved = singles.filter(({ name, floorSeq, settledAt = brokerNow }) => {
    const owner = inboxOwnerOf(name);
    if (owner === undefined) return false;
    const part = inboxConsumer(context.space, owner, "dm").name === name ? "dm" : "dlv";
    const saved = positions.get(positionKey(owner, part));
    return saved === undefined || (saved.next <= floorSeq && brokerNow - settledAt > OVERDUE_MS);
  });
  const [first] = unsaved;
  if (first === undefined) return [];
  return [
    warning(
      "inbox positions",
      `consumers with one replica have no current saved position (${unsaved.length}, such as ${first.name}), so the loss of their broker would stop them or repeat old messages`,
      "check that an auth service of version 0.7.0 or later is the primary, and read its log",
    ),
  ];
}
