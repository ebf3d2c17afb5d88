/** The form of the `watch` read that waits for a direct message to the caller. */
import { waitForEntry } from "../../../shared/core/broker/storage/long-poll.ts";
import { streamState } from "../../../shared/core/broker/streams/ensure.ts";
import type { Caller } from "../../../shared/core/contract/principals.ts";
import type { WatchAnswer, WatchArgs } from "../../../shared/endpoints/contract/records.ts";
import { readInbox } from "../../../shared/messaging/server/inbox-state.ts";
import { type StreamPosition, entriesAfter } from "../../../shared/core/broker/storage/leader.ts";
import { isReplyWatch } from "../../../shared/messaging/contract/direct-watch.ts";
import { readDelivery } from "../../../shared/messaging/contract/message.ts";
import { requestIdOf } from "../../../shared/requests/contract/requests.ts";
import type { Mediator } from "./dependencies.ts";

const PAGE_MESSAGES = 200;

export async function watchDirect(
  mediator: Mediator,
  caller: Caller,
  args: WatchArgs,
  stopping: AbortSignal,
): Promise<WatchAnswer> {
  const { store, names, subjects } = mediator;
  const { cursor, wait } = args;
  await mediator.acl(caller);
  if (wait && cursor !== undefined) {
    const inbox = await readInbox(mediator, caller, "dm");
    // An actor must learn nothing about the messages to an earlier actor with its name.
    const start = inbox?.startSeq ?? (mediator.isOpen ? 1 : (await streamState(store, names.dm)).lastSeq + 1);
    const position = {
      stream: names.dm,
      filter: subjects.instTo(caller.principal),
      after: Math.max(cursor, start - 1),
    };
    await waitForEntry(store, position, stopping);
    if (isReplyWatch(args)) return listReplies(mediator, position);
  }
  return { events: [], cursor: (await streamState(store, names.dm)).lastSeq, more: false, gap: false };
}

async function listReplies({ store }: Mediator, position: StreamPosition): Promise<WatchAnswer> {
  const repliedTo = new Set<string>();
  let cursor = position.after;
  let count = 0;
  for await (const { seq, subject, data } of entriesAfter(store, position)) {
    const read = readDelivery(subject, data);
    const id = read.ok ? requestIdOf(read.delivery.message.replyTo) : undefined;
    if (id !== undefined) repliedTo.add(id);
    cursor = seq;
    count += 1;
    if (count === PAGE_MESSAGES) break;
  }
  return { events: [], repliedTo: [...repliedTo], cursor, more: count === PAGE_MESSAGES, gap: false };
}
