/**
 * Finds the possible recipients of a post (§4, §7): members of its channel at the time, and actors that it mentions.
 *
 * The result is used only for reporting. The fan-out writer decides who gets a copy.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { bucketOf } from "../../../shared/core/broker/storage/bucket.ts";
import { defaultAgentName } from "../../../shared/core/contract/agent-names.ts";
import { parseJson } from "../../../shared/core/contract/json.ts";
import { canonicalDigest, digestHex } from "../../../shared/core/contract/canonical.ts";
import { covers } from "../../../shared/core/contract/channels.ts";
import { CopyKind } from "../../../shared/core/contract/headers.ts";
import { type Lifecycle, MemberRow, memberOf } from "../../../shared/messaging/rows.ts";
import { currentReadLists } from "../../../shared/identity/server/read-lists.ts";
import { inboxOf } from "./pending.ts";

export type CandidateRecipient = { readonly lifecycle: Lifecycle; readonly why: CopyKind };

/** `whole` is false if the row limit was reached. */
export type CandidateRecipients = { readonly candidates: readonly CandidateRecipient[]; readonly whole: boolean };

const PAGE = 500;
/** Maximum rows scanned in the membership bucket. */
const MAX_ROWS = 10_000;
/** Each segment of a channel name costs one filtered scan. With more segments than this, scan all rows once instead. */
const MAX_FILTERS = 16;

export type PostRouting = {
  readonly channel: string;
  /** The post's sequence in CHAT. */
  readonly seq: number;
  readonly mentions: readonly string[];
};

/** Results are sorted by lifecycle key, which serves as the paging cursor. */
export async function findCandidateRecipients(
  nc: NatsConnection,
  space: string,
  post: PostRouting,
): Promise<CandidateRecipients> {
  const found = new Map<string, CandidateRecipient>();
  const whole = await addMembers(nc, space, post, found);
  await addMentioned(nc, space, post, found);
  const candidates = [...found.values()].toSorted((a, b) => (a.lifecycle.key < b.lifecycle.key ? -1 : 1));
  return { candidates, whole };
}

async function addMembers(
  nc: NatsConnection,
  space: string,
  { channel, seq }: PostRouting,
  found: Map<string, CandidateRecipient>,
): Promise<boolean> {
  const members = bucketOf({ store: nc, space }, "members");
  let rows = 0;
  for (const filter of filtersOf(channel)) {
    for await (const { key, kind, data } of members.rows({ filter, limit: PAGE })) {
      rows += 1;
      if (rows > MAX_ROWS) return false;
      // Here `marker` means a KV tombstone.
      const lifecycle = kind === "marker" ? undefined : memberOf(key);
      if (lifecycle === undefined || !coversPost(data, { channel, seq })) continue;
      found.set(lifecycle.key, { lifecycle, why: CopyKind.Durable });
    }
  }
  return true;
}

/** Key filters for the memberships that cover the channel. A key is `owner.actor.uid.<digest of the pattern>`. */
function filtersOf(channel: string): string[] {
  if (channel.split(".", MAX_FILTERS + 1).length > MAX_FILTERS) return [">"];
  return [...patternsOf(channel)].map((pattern) => `*.*.*.${digestHex(canonicalDigest(pattern))}`);
}

/** Yields the channel and each `prefix.>` pattern that contains it. */
function* patternsOf(channel: string): Generator<string> {
  yield channel;
  for (let dot = channel.indexOf("."); dot !== -1; dot = channel.indexOf(".", dot + 1)) {
    yield `${channel.slice(0, dot)}.>`;
  }
}

/** Whether the membership covers the post. A join in progress counts, because it will once it completes. */
function coversPost(data: Uint8Array, { channel, seq }: Pick<PostRouting, "channel" | "seq">): boolean {
  const row = MemberRow.safeParse(parseJson(data)).data;
  if (row === undefined || !covers([row.pattern], channel)) return false;
  return seq > row.join && (row.state !== "left" || seq <= row.leave);
}

async function addMentioned(
  nc: NatsConnection,
  space: string,
  { channel, mentions }: PostRouting,
  found: Map<string, CandidateRecipient>,
): Promise<void> {
  if (mentions.length === 0) return;
  const names = new Set(mentions.flatMap((name) => [name, defaultAgentName(name)]).map((name) => name.toLowerCase()));
  for (const { lifecycle, row } of (await currentReadLists(nc, space)).flatMap(inboxOf)) {
    if (found.has(lifecycle.key) || !names.has(row.name.toLowerCase())) continue;
    if (covers(row.allowSubscribe, channel)) found.set(lifecycle.key, { lifecycle, why: CopyKind.Mention });
  }
}
