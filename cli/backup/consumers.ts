/**
 * Reads the positions of inboxes and role queues for a backup.
 *
 * Inboxes are found through their read lists. A list of consumers would leave out those that sleep, and could skip
 * others, because its pages shift when a consumer is deleted.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { mapConcurrent } from "../../shared/core/async/map-concurrent.ts";
import { consumersOf } from "../../shared/core/broker/consumers/list.ts";
import { kvKeyOf } from "../../shared/core/contract/broker-subjects.ts";
import { parseJson } from "../../shared/core/contract/json.ts";
import { spaceNames } from "../../shared/core/contract/names.ts";
import { AclRow } from "../../shared/identity/rows/ledger.ts";
import { type Lifecycle, parseLifecycle } from "../../shared/messaging/rows.ts";
import { bucketOf } from "../../shared/core/broker/storage/bucket.ts";
import { INBOX_PARTS, type InboxPart, InboxRow, inboxKey } from "../../shared/identity/rows/inboxes.ts";
import { type InboxState, readInbox } from "../../shared/messaging/server/inbox-state.ts";
import type { ConsumerLine, Content } from "../../shared/backup/format.ts";
import { retryWhileLeaderless } from "../../shared/backup/messages.ts";
import { currentRows } from "../../shared/backup/stored-rows.ts";
import { ownStartSeq } from "../../shared/core/broker/consumers/durable-state.ts";

const CONCURRENCY = 32;

export async function* consumerLines(nc: NatsConnection, space: string): AsyncGenerator<ConsumerLine> {
  const owners = await inboxOwners(nc, space);
  for (const part of INBOX_PARTS) {
    const lines = await mapConcurrent(owners, CONCURRENCY, (owner) =>
      retryWhileLeaderless(() => inboxLine(nc, space, owner, part)),
    );
    for (const line of lines) if (line !== undefined) yield line;
  }
  yield* await retryWhileLeaderless(() => roleQueueLines(nc, space));
}

/**
 * An inbox with one replica is restored without consumers, so that a restore does not create thousands of Raft groups.
 * Its actor's next sign-in creates them. Only an actor that signs in has an `InboxRow`.
 */
async function inboxLine(
  store: NatsConnection,
  space: string,
  owner: Lifecycle,
  part: InboxPart,
): Promise<ConsumerLine | undefined> {
  const state = await readInbox({ store, space }, owner, part);
  if (state === undefined) return undefined;
  const line = consumerLine(part, state);
  if (state.isAsleep || state.config["num_replicas"] !== 1) return line;
  const row = await bucketOf({ store, space }, "records").read(inboxKey(owner.uid), InboxRow);
  return row === undefined ? line : { ...line, asleep: true };
}

async function roleQueueLines(nc: NatsConnection, space: string): Promise<ConsumerLine[]> {
  const lines: ConsumerLine[] = [];
  for await (const queue of consumersOf(nc, spaceNames(space).task)) lines.push(consumerLine("task", queue));
  return lines;
}

async function inboxOwners(nc: NatsConnection, space: string): Promise<Lifecycle[]> {
  const { acl } = spaceNames(space).bucket;
  const owners: Lifecycle[] = [];
  for await (const { subject, data } of currentRows(nc, acl, ">")) {
    const lifecycle = parseLifecycle(kvKeyOf(acl, subject) ?? "");
    // `durables` says that the lifecycle has an inbox.
    if (lifecycle !== undefined && AclRow.safeParse(parseJson(data)).data?.durables === true) owners.push(lifecycle);
  }
  return owners;
}

function consumerLine(part: Content, state: InboxState): ConsumerLine {
  const { name, startSeq, floorSeq, deliveredSeq, unacked } = state;
  // A consumer that was created before its inbox's start would resume among the messages of an earlier actor with the same name.
  const lowest = !state.isAsleep && ownStartSeq(state) < startSeq ? startSeq : 1;
  // Resume after the ack floor, or else at the configured start. A stream that lost its newest messages can leave the
  // consumer below that start; then resume at its first unacknowledged message.
  const next = Math.max(lowest, floorSeq > 0 ? floorSeq + 1 : Math.min(startSeq, deliveredSeq - unacked + 1));
  return state.isAsleep ? { part, name, next, asleep: true } : { part, name, next, owed: state.pending + unacked };
}
