/**
 * The `members` command (§8): lists a channel's members as of the last scan (`feed.ts`), with that scan's age.
 *
 * The age is measured entirely by the broker's clock, so clock skew cannot make a stalled feed look fresh.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { type Bucket, bucketOf } from "../../../shared/core/broker/storage/bucket.ts";
import { streamState } from "../../../shared/core/broker/streams/ensure.ts";
import { parseJson } from "../../../shared/core/contract/json.ts";
import { overlap } from "../../../shared/core/contract/channels.ts";
import { parseDotForm } from "../../../shared/core/contract/principals.ts";
import { FEED_VIEW_KEY, FeedRow, FeedView } from "../../../shared/messaging/contract/membership-feed.ts";
import {
  type FeedAge,
  type FeedMember,
  MAX_SHOWN_PATTERNS,
  type MembersAnswer,
  type MembersArgs,
} from "../../../shared/messaging/contract/delivery-shapes.ts";
import { listingPage } from "./page.ts";

export async function readMembers(
  nc: NatsConnection,
  space: string,
  { channel, cursor }: Omit<MembersArgs, "of">,
): Promise<MembersAnswer> {
  const bucket = bucketOf({ store: nc, space }, "membership");
  const view = await ageOf(nc, bucket);
  const { shown, ...rest } = await listingPage(bucket, { cursor }, ({ key, data }) => {
    if (key === FEED_VIEW_KEY) return undefined;
    const row = FeedRow.safeParse(parseJson(data)).data;
    return row === undefined || parseDotForm(key) === undefined ? "unreadable" : memberOf(key, row, channel);
  });
  return { view, members: shown, ...rest };
}

/** `omitted` counts subscriptions that did not fit in the feed. Any might match, so such a principal is listed. */
function memberOf(
  id: string,
  { live, durable, omitted, observedAt }: FeedRow,
  channel: string,
): FeedMember | undefined {
  const matching = (patterns: readonly string[]): string[] =>
    patterns.filter((pattern) => overlap(pattern, channel)).slice(0, MAX_SHOWN_PATTERNS);
  const member = { id, live: matching(live), durable: matching(durable), omitted, observedAt };
  return member.live.length + member.durable.length + omitted === 0 ? undefined : member;
}

/** Reads the `FeedView` row, which every scan rewrites. Its `gap` is the reason if that scan was incomplete. */
async function ageOf(nc: NatsConnection, feed: Bucket): Promise<FeedAge> {
  const [view, { atMs }] = await Promise.all([feed.readIfValid(FEED_VIEW_KEY, FeedView), streamState(nc, feed.stream)]);
  if (view === undefined) return { state: "none" };
  return { state: "seen", ageMs: Math.max(0, atMs - view.timeMs), gap: view.value.gap };
}
