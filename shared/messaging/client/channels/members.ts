/**
 * Lists a channel's subscribers (§8) and the actors that a mention there can reach (§4).
 *
 * Only the `observer`, `admin` and `deployer` profiles may read these lists. The lists can be out of date and do not
 * guarantee delivery.
 */
import type { z } from "zod";
import { type CotalError, malformedReply } from "../../../core/contract/errors.ts";
import {
  type FeedAge,
  type FeedMember,
  MembersAnswer,
  ReachedAnswer,
  type ReachedMember,
} from "../../contract/delivery-shapes.ts";
import { EndpointName } from "../../../endpoints/contract/wire/grammar.ts";
import type { Call } from "../../../endpoints/client/caller.ts";
import type { DeliveryCommand } from "../../../endpoints/client/builtin-digests.ts";

/** The result of `readChannelMembers`. */
export type ChannelMembers = {
  /** The age and coverage of the membership feed, as of the last page. */
  readonly view: FeedAge;
  /** Sorted by id. */
  readonly members: readonly FeedMember[];
  /** Number of rows skipped because they do not parse. */
  readonly unreadable: number;
};

/** The result of `readChannelReached`. */
export type ChannelReached = {
  /** Sorted by id. Includes subscribers. */
  readonly reached: readonly ReachedMember[];
  readonly unreadable: number;
};

/**
 * Lists a channel's subscribers and durable members, from a periodic snapshot (the membership feed). If `channel` is a
 * pattern, lists those of any matching channel. Needs the observer, admin or deployer profile.
 * @example const { members } = await readChannelMembers(observer.call, "general", 5000);
 */
export async function readChannelMembers(call: Call, channel: string, deadlineMs: number): Promise<ChannelMembers> {
  let view: FeedAge = { state: "none" };
  const members: FeedMember[] = [];
  const unreadable = await readPages(call, { channel }, MembersAnswer, deadlineMs, (page) => {
    ({ view } = page);
    members.push(...page.members);
  });
  return { view, members: byId(members), unreadable };
}

/**
 * Lists actors whose read list covers the channel, whether or not they have joined it.
 * @example const { reached } = await readChannelReached(observer.call, "general", 5000);
 */
export async function readChannelReached(call: Call, channel: string, deadlineMs: number): Promise<ChannelReached> {
  const reached: ReachedMember[] = [];
  const args = { of: "reaches", channel };
  const unreadable = await readPages(call, args, ReachedAnswer, deadlineMs, (page) => {
    reached.push(...page.reached);
  });
  return { reached: byId(reached), unreadable };
}

/** Returns the number of unreadable rows. */
async function readPages<Page extends { readonly unreadable: number; readonly cursor?: number | undefined }>(
  call: Call,
  args: object,
  schema: z.ZodType<Page>,
  deadlineMs: number,
  onPage: (page: Page) => void,
): Promise<number> {
  let unreadable = 0;
  for (let cursor: number | undefined; ;) {
    const pageArgs = cursor === undefined ? args : { ...args, cursor };
    const { data } = await call(EndpointName.Delivery, "members" satisfies DeliveryCommand, pageArgs, { deadlineMs });
    const page = schema.safeParse(data).data;
    if (page === undefined || (page.cursor ?? Infinity) <= (cursor ?? 0)) throw malformed();
    unreadable += page.unreadable;
    onPage(page);
    if (page.cursor === undefined) return unreadable;
    ({ cursor } = page);
  }
}

/** A row that changes during paging appears twice; the later version wins. */
function byId<T extends { readonly id: string }>(rows: readonly T[]): T[] {
  return [...new Map(rows.map((row) => [row.id, row])).values()].toSorted((a, b) => (a.id < b.id ? -1 : 1));
}

const malformed = (): CotalError => malformedReply("the members response is malformed");
