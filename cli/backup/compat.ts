/** Backs up a space that an earlier release still runs, or has run. */
import type { NatsConnection } from "@nats-io/transport-node";
import { retryWhileLeaderless } from "../../shared/backup/messages.ts";
import { ownStartSeq } from "../../shared/core/broker/consumers/durable-state.ts";
import { isCode } from "../../shared/core/broker/errors.ts";
import { streamState } from "../../shared/core/broker/streams/ensure.ts";
import { ErrorCode } from "../../shared/core/contract/errors.ts";
import type { InboxState } from "../../shared/messaging/server/inbox-state.ts";

/** Returns 0 if the stream is missing. A space of 0.1.0 has no streams for serving and workflows. */
export async function lastSeqOfAddedStream(nc: NatsConnection, stream: string): Promise<number> {
  try {
    return (await retryWhileLeaderless(() => streamState(nc, stream))).lastSeq;
  } catch (thrown) {
    if (isCode(thrown, ErrorCode.NotFound)) return 0;
    throw thrown;
  }
}

/** Version 0.6.0 could wake an inbox before its start, among the messages of an earlier actor with the same name. */
export const wokeBeforeItsStart = (state: InboxState): boolean =>
  !state.isAsleep && ownStartSeq(state) < state.startSeq;
