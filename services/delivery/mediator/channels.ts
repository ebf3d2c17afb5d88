/** The `channels` and `frontier` reads (§7), restricted to channels that the caller may read. */
import type { z } from "zod";
import { bucketOf } from "../../../shared/core/broker/storage/bucket.ts";
import { streamState } from "../../../shared/core/broker/streams/ensure.ts";
import { subjectCounts } from "../../../shared/core/broker/streams/subject-counts.ts";
import { parseSubject } from "../../../shared/core/contract/subjects.ts";
import { parseJson } from "../../../shared/core/contract/json.ts";
import { isChannel, isConcrete } from "../../../shared/core/contract/channels.ts";
import {
  ChannelConfig,
  ChannelDefaults,
  DEFAULTS_KEY,
  isSpaceKey,
  registryKey,
} from "../../../shared/messaging/contract/channel-config.ts";
import type { ChannelsArgs, FrontierArgs } from "../../../shared/messaging/contract/reads-shapes.ts";
import type { Mediator } from "./dependencies.ts";
import type { ReadAcl } from "./read-list.ts";
import { SNAPSHOT_BYTES, maxReplyBytes } from "./reply-limits.ts";
import type { Caller } from "../../../shared/core/contract/principals.ts";

const PAGE = 1000;

/** The defaults, and a page of the registered channels that the caller may read. */
export async function channels(mediator: Mediator, caller: Caller, args: z.infer<typeof ChannelsArgs>) {
  const [acl, defaults] = await Promise.all([mediator.acl(caller), readDefaults(mediator)]);
  const maxBytes = maxReplyBytes(mediator, SNAPSHOT_BYTES);
  if (args.active === true) return { defaults, channels: [], active: await activeChannels(mediator, acl, maxBytes) };
  const found: { channel: string; config: ChannelConfig }[] = [];
  const page = await bucketOf(mediator, "channels").page({ limit: PAGE, cursor: args.cursor });
  let bytes = 0;
  for (const row of page.rows) {
    if (row.kind !== "value" || isSpaceKey(row.key) || row.key === DEFAULTS_KEY || !acl.covers(row.key)) continue;
    const config = ChannelConfig.safeParse(parseJson(row.data)).data;
    if (config === undefined) continue;
    const entry = { channel: row.key, config };
    bytes += Buffer.byteLength(JSON.stringify(entry));
    if (bytes > maxBytes && found.length > 0) return { defaults, channels: found, cursor: row.seq };
    found.push(entry);
  }
  return { defaults, channels: found, ...(page.cursor === undefined ? {} : { cursor: page.cursor }) };
}

async function activeChannels({ store, names, subjects }: Mediator, acl: ReadAcl, maxBytes: number) {
  const { bySubject, isComplete } = await subjectCounts(store, names.chat, subjects.chatAll);
  const all = new Set(bySubject.map(([subject]) => parseSubject(subject)?.rest ?? ""));
  const readable = [...all].filter((channel) => isChannel(channel) && acl.covers(channel));
  let bytes = 0;
  const fitting = readable.filter((channel) => (bytes += channel.length + 3) <= maxBytes);
  return { channels: fitting.toSorted(), isComplete: isComplete && fitting.length === readable.length };
}

/** Returns the chat stream's last sequence, which separates history from live messages in a join (§7). */
export async function frontier(mediator: Mediator, caller: Caller, args: z.infer<typeof FrontierArgs>) {
  const acl = await mediator.acl(caller);
  acl.assertReadable(args.channel);
  const [{ lastSeq }, defaults, config] = await Promise.all([
    streamState(mediator.store, mediator.names.chat),
    readDefaults(mediator),
    isConcrete(args.channel) ? readConfig(mediator, args.channel) : undefined,
  ]);
  return { frontier: lastSeq, defaults, ...(config === undefined ? {} : { config }) };
}

export async function readDefaults(mediator: Mediator): Promise<ChannelDefaults> {
  return (await bucketOf(mediator, "channels").readIfValid(DEFAULTS_KEY, ChannelDefaults))?.value ?? {};
}

export async function readConfig(mediator: Mediator, channel: string): Promise<ChannelConfig | undefined> {
  return (await bucketOf(mediator, "channels").readIfValid(registryKey(channel), ChannelConfig))?.value;
}
