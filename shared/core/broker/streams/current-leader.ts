/**
 * Checks that a connection's leader reads are current. A server that is cut off from its peers goes on answering as a
 * stream's leader for about fifteen seconds, although the others elect a new one after four.
 *
 * A read that is followed by a write on the same connection needs no such check, because that write fails.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { ErrorCode, notExecuted } from "../../contract/errors.ts";
import { streamSetup } from "./ensure.ts";

/** A leader hears from its replicas every second, and no replica starts an election within four. */
const MAX_SILENCE_NS = 2.5e9;

/** Throws `unavailable` unless the server that answers for the stream has just heard from a majority of its replicas. */
export async function assertCurrentLeader(nc: NatsConnection, stream: string): Promise<void> {
  if (nc.info?.cluster === undefined) return;
  const { config, cluster } = await streamSetup(nc, stream);
  // `active` is the time since a replica's last reply, or 0 if it has never replied to this leader.
  const heard = (cluster?.replicas ?? []).filter(({ active }) => active > 0 && active < MAX_SILENCE_NS);
  if (cluster?.leader && (heard.length + 1) * 2 > config.num_replicas) return;
  throw notExecuted(ErrorCode.Unavailable, `the leader of ${stream} may have been replaced`, "try again");
}

/** Runs a leader read, and returns `undefined` only if the current leader lacks the row. Otherwise it may just be new. */
export async function readConfirmed<T>(
  nc: NatsConnection,
  stream: string,
  read: () => Promise<T | undefined>,
): Promise<T | undefined> {
  const found = await read();
  if (found !== undefined) return found;
  await assertCurrentLeader(nc, stream);
  // The connection may have moved to another server since the first read.
  return read();
}
