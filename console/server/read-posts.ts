/** Reads across all the channels that the caller may read, whether they are registered or not. */
import { malformedReply } from "../../shared/core/contract/errors.ts";
import type { Call } from "../../shared/endpoints/client/caller.ts";
import type { ReadCommand } from "../../shared/endpoints/client/builtin-digests.ts";
import { EndpointName } from "../../shared/endpoints/contract/wire/names.ts";
import { MessageKind, readDelivery } from "../../shared/messaging/contract/message.ts";
import { ChannelsAnswer, HistoryAnswer } from "../../shared/messaging/contract/reads-shapes.ts";
import { type InboxItem, makeItem } from "../../shared/messaging/client/inbox/item.ts";
import { olderThan } from "../../shared/messaging/client/channels/history.ts";

type Client = { readonly call: Call };

export type PostRange = {
  readonly last: number;
  readonly fromSeq?: number | undefined;
  readonly upToSeq?: number | undefined;
};

export type PostPage = {
  /** Oldest first. A page can be short, or empty, although older posts exist. */
  readonly posts: readonly (InboxItem & {
    readonly channel: string;
    readonly seq: number;
    readonly storedAt: number;
  })[];
  /** The number of stored posts that are invalid or too large to return. */
  readonly unreadable: number;
  /** The `upToSeq` of the next page. Absent once the start of the range is reached. */
  readonly olderUpToSeq: number | undefined;
};

/** Returns the newest posts of a range. */
export async function readPosts({ call }: Client, range: PostRange): Promise<PostPage> {
  const args = { channel: ">", readable: true, ...range };
  const page = HistoryAnswer.parse((await call(EndpointName.Delivery, "history" satisfies ReadCommand, args)).data);
  const posts = page.messages.flatMap(({ subject, data, headers = [], seq, storedAt }) => {
    const read = readDelivery(subject, Buffer.from(data), headers);
    if (!read.ok || read.delivery.kind !== MessageKind.Channel) return [];
    return [{ ...makeItem(read.delivery, { historical: true, seq }), channel: read.delivery.target, seq, storedAt }];
  });
  const next = page.olderUpToSeq ?? olderThan(page, range.last) ?? 0;
  if (next >= (range.upToSeq ?? Infinity) && next > 0) throw malformedReply("the history cursor did not advance");
  return {
    posts,
    unreadable: (page.unreadable ?? 0) + page.messages.length - posts.length,
    olderUpToSeq: next < Math.max(1, range.fromSeq ?? 1) ? undefined : next,
  };
}

/** Lists the channels that have stored posts. */
export async function readActiveChannels({ call }: Client): Promise<{ channels: string[]; isComplete: boolean }> {
  const { data } = await call(EndpointName.Delivery, "channels" satisfies ReadCommand, { active: true });
  const { active } = ChannelsAnswer.parse(data);
  if (active !== undefined) return active;
  throw malformedReply("the reply to channels lacks the active ones");
}
