/**
 * Shuts a session down gracefully: stops pulling, releases unread messages, waits for handlers and acks, publishes
 * offline presence, and drains the connection.
 *
 * Each step has a timeout, and together they take less than 5 s.
 */
import { waitSettled } from "../../core/async/wait.ts";
import { retry } from "../../core/async/retry.ts";
import type { Connection } from "../../core/broker/connection/connect.ts";
import type { DurableReader } from "./inbox/durable.ts";
import type { Readers } from "./inbox/inbox.ts";
import type { InboxItem } from "./inbox/item.ts";
import type { Mailbox } from "./inbox/mailbox.ts";
import type { PresenceWriter } from "./presence/presence.ts";
import type { Publisher } from "./publish/publisher.ts";

export type ShutdownDeps = {
  readonly connection: Connection;
  readonly durables: readonly DurableReader[];
  readonly mailbox: Mailbox<InboxItem>;
  readonly readers: Readers;
  /** How many messages have yet to be passed to the publisher. */
  readonly unsent: () => number;
  readonly publisher: Publisher;
  readonly presence: PresenceWriter;
  readonly stopComponents: () => void;
};

const HANDLING_MS = 2800;
const PUB_ACKS_MS = 500;
const OFFLINE_MS = 500;
const CONNECTION_MS = 800;
const POLL_MS = 10;

export async function shutDown(deps: ShutdownDeps): Promise<void> {
  const { connection, durables, mailbox, publisher, presence } = deps;
  const pulls = Promise.all(durables.map((durable) => durable.stopPulling()));
  for (const item of mailbox.close()) item.nak(0);
  await Promise.all([
    waitSettled(pulls, HANDLING_MS),
    deps.readers.idle(HANDLING_MS),
    retry(
      { until: Boolean, delay: POLL_MS, timeoutMs: HANDLING_MS },
      () => deps.unsent() === 0 && durables.every((durable) => durable.held() === 0),
    ),
  ]);
  // Release messages that are still unacknowledged, so that the next session receives them.
  for (const durable of durables) durable.nakAll();
  await publisher.settled(PUB_ACKS_MS);
  if (connection.isUp()) await presence.offline(OFFLINE_MS);
  deps.stopComponents();
  await connection.drain(CONNECTION_MS);
  await connection.closed;
}
