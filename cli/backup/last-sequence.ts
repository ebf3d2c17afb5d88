import type { NatsConnection } from "@nats-io/transport-node";
import { retryWhileLeaderless } from "../../shared/backup/messages.ts";
import { ApiCode, unlessMissing } from "../../shared/core/broker/errors.ts";
import { streamState } from "../../shared/core/broker/streams/ensure.ts";

/** Returns 0 for a missing stream. The backup before an upgrade may find a space without the stream of a later feature. */
export async function lastSeqIfThere(nc: NatsConnection, stream: string): Promise<number> {
  const read = retryWhileLeaderless(() => streamState(nc, stream));
  return (await unlessMissing(ApiCode.StreamNotFound, read))?.lastSeq ?? 0;
}
