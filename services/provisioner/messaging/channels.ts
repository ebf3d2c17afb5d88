/** `channel-set`: updates the channel registry (§7). */
import type { z } from "zod";
import { bucketOf, parseStored } from "../../../shared/core/broker/storage/bucket.ts";
import { badRequest } from "../../../shared/core/contract/errors.ts";
import {
  ChannelConfig,
  ChannelDefaults,
  DEFAULTS_KEY,
  registryKey,
} from "../../../shared/messaging/contract/channel-config.ts";
import type { ChannelSetArgs } from "../../../shared/spaces/contract/provisioner-shapes.ts";
import type { SpaceContext } from "../context.ts";

/** Changes a channel's settings, or the defaults when no channel is named; `null` removes a field. */
export async function channelSet(context: SpaceContext, args: z.infer<typeof ChannelSetArgs>) {
  const key = args.channel === undefined ? DEFAULTS_KEY : registryKey(args.channel);
  const channelOnlyFields = ["description", "instructions"] as const;
  const invalidField =
    args.channel === undefined ? channelOnlyFields.find((field) => args.change[field] !== undefined) : undefined;
  if (invalidField !== undefined) throw badRequest(`the defaults have no ${invalidField}`, "name a channel");
  const schema = args.channel === undefined ? ChannelDefaults : ChannelConfig;
  const config = await bucketOf(context, "channels").update(key, (current) => {
    const before = parseStored(key, schema, current ?? {});
    const merged = Object.entries({ ...before, ...args.change }).filter(
      ([, value]) => value !== null && value !== undefined,
    );
    return schema.parse(Object.fromEntries(merged));
  });
  return { config: config ?? {} };
}
