/**
 * Creates a member's durable consumers in an open space, where no service does it. Existing consumers are used
 * unchanged.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { type ConsumerSpec, dmConsumer, roleConsumer } from "../../core/broker/consumers/durables.ts";
import { ensureConsumer, streamState, verifyConsumer } from "../../core/broker/streams/ensure.ts";
import { spaceNames } from "../../core/contract/names.ts";
import type { Identity } from "../../identity/client/identity.ts";

/** Creates the DM consumer, starting at the next message. Later sessions with the same uid reuse it. */
export async function ensureOpenInbox(nc: NatsConnection, { space, principal, uid }: Identity): Promise<void> {
  // The start sequence 1 is a placeholder, which `exists` ignores.
  const alreadyExists = await exists(nc, dmConsumer(space, principal, uid, 1));
  if (alreadyExists) return;
  const { lastSeq } = await streamState(nc, spaceNames(space).dm);
  const spec = dmConsumer(space, principal, uid, lastSeq + 1);
  try {
    await ensureConsumer(nc, spec);
  } catch (error) {
    // Another process with this identity may have just created it with a different start sequence.
    if (!(await exists(nc, spec))) throw error;
  }
}

export async function ensureOpenRole(nc: NatsConnection, space: string, role: string): Promise<void> {
  const spec = roleConsumer(space, role);
  if (await exists(nc, spec)) return;
  try {
    await ensureConsumer(nc, spec);
  } catch (error) {
    if (!(await exists(nc, spec))) throw error;
  }
}

/** Only the stream and name matter. `verifyConsumer` reports a missing consumer as drift in the field `consumer`. */
async function exists(nc: NatsConnection, spec: ConsumerSpec): Promise<boolean> {
  const [first] = await verifyConsumer(nc, spec);
  return first?.field !== "consumer";
}
