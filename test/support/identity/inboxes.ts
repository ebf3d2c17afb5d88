/** Reads and changes the rows about inboxes, so that a test need not wait for tokens to expire. */
import type { NatsConnection } from "@nats-io/transport-node";
import type { InboxEvent } from "../../../services/auth/inboxes/dependencies.ts";
import { InboxMonitor } from "../../../services/auth/inboxes/monitor.ts";
import { sweepInboxes } from "../../../services/auth/inboxes/sweep.ts";
import { bucketOf } from "../../../shared/core/broker/storage/bucket.ts";
import { type WriteCrashPoint, createWriter } from "../../../shared/core/broker/storage/write.ts";
import { deleteConsumer } from "../../../shared/core/broker/streams/ensure.ts";
import type { Caller } from "../../../shared/core/contract/principals.ts";
import {
  INBOX_PARTS,
  INBOX_SETTING_KEY,
  type InboxPart,
  InboxRow,
  SavedPosition,
  inboxKey,
  isIdle,
  positionKey,
} from "../../../shared/identity/rows/inboxes.ts";
import { inboxConsumer, readInbox } from "../../../shared/messaging/server/inbox-state.ts";

const records = (store: NatsConnection, space = "main") => bucketOf({ store, space }, "records");

export const readInboxRow = async (store: NatsConnection, uid: string, space = "main") =>
  (await records(store, space).read(inboxKey(uid), InboxRow))?.value;

export const savedPosition = async (store: NatsConnection, owner: Caller, part: InboxPart = "dm") =>
  (await records(store).read(positionKey(owner, part), SavedPosition))?.value;

/** The broker of each saved position. */
export async function savedBrokers(store: NatsConnection): Promise<(string | undefined)[]> {
  const rows = await Array.fromAsync(records(store).scan(SavedPosition, { filter: "inboxpos.>", limit: 1000 }));
  return [...new Map(rows.map(({ key, value }) => [key, value.broker])).values()];
}

/** Unlike the command, this also works on one broker. */
export const setInboxReplicas = (store: NatsConnection, replicas: 1 | 3) =>
  records(store).update(INBOX_SETTING_KEY, () => ({ replicas }));

/** With one replica, or without consumers. */
export async function isAsleep(store: NatsConnection, uid: string, space = "main"): Promise<boolean> {
  const row = await readInboxRow(store, uid, space);
  if (row?.state === "asleep") return true;
  if (!isIdle(row)) return false;
  const positions = await records(store, space).list(`inboxpos.*.*.${uid}.*`, SavedPosition);
  return positions.filter(({ value }) => value.isSingle).length === 2;
}

/** Makes the row say that the actor's last token expired long ago. The actor must not use an earlier token afterwards. */
export async function expireTokens(store: NatsConnection, uid: string, space = "main"): Promise<void> {
  await records(store, space).update(inboxKey(uid), (stored) => {
    const row = InboxRow.safeParse(stored).data;
    return row?.state === "asleep" ? row : { v: 1, state: "awake", usableUntil: 1 };
  });
}

/** Leaves an inbox as a restore or version 0.6.0 does: its row has the positions, and its consumers are gone. */
export async function sleepWithoutConsumers(store: NatsConnection, owner: Caller): Promise<void> {
  const row = { v: 1, state: "asleep", sleptAt: Date.now() };
  for (const part of INBOX_PARTS) {
    const { deliveredSeq, startSeq, createdAt } = await readInbox({ store, space: "main" }, owner, part);
    row[part] = { next: deliveredSeq + 1, startSeq, createdAt };
  }
  await records(store).update(inboxKey(owner.uid), () => row);
  for (const part of INBOX_PARTS) {
    const { stream, name } = inboxConsumer("main", owner, part);
    await deleteConsumer(store, stream, name);
  }
}

/** For the auth service's code in the test's process, on the test's connection. */
export function inboxDeps(store: NatsConnection, crashAt?: WriteCrashPoint) {
  const events: InboxEvent[] = [];
  return {
    space: "main",
    store,
    writer: createWriter({ nc: store, crashAt }),
    cleaner: () => Promise.resolve({ nc: store, close: () => Promise.resolve() }),
    unreadReply: "unread",
    idleSeconds: 3600,
    isStatic: false,
    onEvent: (event: InboxEvent) => void events.push(event),
    events,
  };
}

/** Runs a sweep and a round of a new monitor, and returns the kinds of their events. */
export async function monitorOnce(store: NatsConnection, settings = {}): Promise<string[]> {
  const deps = { ...inboxDeps(store), ...settings };
  const monitor = new InboxMonitor(deps);
  await monitor.refresh();
  await sweepInboxes(deps, monitor);
  await monitor.round();
  return deps.events.map(({ kind }) => kind);
}
