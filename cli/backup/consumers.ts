/**
 * Reads the positions of inboxes and role queues for a backup.
 *
 * Inboxes are found through their read lists. A list of consumers would leave out those that sleep, and could skip
 * others, because its pages shift when a consumer is deleted.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { mapConcurrent } from "../../shared/core/async/map-concurrent.ts";
import { ownStartSeq } from "../../shared/core/broker/consumers/durable-state.ts";
import { consumersOf } from "../../shared/core/broker/consumers/list.ts";
import { kvKeyOf } from "../../shared/core/contract/broker-subjects.ts";
import { parseJson } from "../../shared/core/contract/json.ts";
import { spaceNames } from "../../shared/core/contract/names.ts";
import { AclRow } from "../../shared/identity/rows/ledger.ts";
import { type Lifecycle, parseLifecycle } from "../../shared/messaging/rows.ts";
import { INBOX_PARTS, type InboxState, readInbox } from "../../shared/messaging/server/inbox-state.ts";
import type { ConsumerLine, Content } from "../../shared/backup/format.ts";
import { retryWhileLeaderless } from "../../shared/backup/messages.ts";
import { currentRows } from "../../shared/backup/stored-rows.ts";

const CONCURRENCY = 32;

export async function* consumerLines(nc: NatsConnection, space: string): AsyncGenerator<ConsumerLine> {
  const owners = await inboxOwners(nc, space);
  for (const part of INBOX_PARTS) {
    const states = await mapConcurrent(owners, CONCURRENCY, (owner) =>
      retryWhileLeaderless(() => readInbox({ store: nc, space }, owner, part)),
    );
    for (const state of states) if (state !== undefined) yield consumerLine(part, state);
  }
  yield* await retryWhileLeaderless(() => roleQueueLines(nc, space));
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
  // Version 0.6.0 could wake an inbox before its start, among the messages of an earlier actor with the same name.
  const lowest = !state.isAsleep && ownStartSeq(state) < startSeq ? startSeq : 1;
  // Resume after the ack floor, or else at the configured start. A stream that lost its newest messages can leave the
  // consumer below that start; then resume at its first unacknowledged message.
  const next = Math.max(lowest, floorSeq > 0 ? floorSeq + 1 : Math.min(startSeq, deliveredSeq - unacked + 1));
  return state.isAsleep ? { part, name, next, asleep: true } : { part, name, next, owed: state.pending + unacked };
}
