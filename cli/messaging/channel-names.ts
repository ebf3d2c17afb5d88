/**
 * Parses channel arguments. A leading `#` is optional, and invalid characters become `_` (§3). A rewritten name is
 * reported, because different inputs can map to the same channel.
 */
import { type ChannelOptions, channelPattern, concreteChannel } from "../../shared/core/contract/channels.ts";
import { argument } from "../core/exit.ts";
import type { Output } from "../core/output/output.ts";
import { oneLine } from "../core/output/text.ts";

/** Parses a channel name without wildcards. */
export function channelArgument(out: Output, text: string, options?: ChannelOptions): string {
  return warnIfRewritten(
    out,
    text,
    argument(() => concreteChannel(text, options)),
  );
}

/** Parses a channel name or wildcard pattern. */
export function patternArgument(out: Output, text: string, options?: ChannelOptions): string {
  return warnIfRewritten(
    out,
    text,
    argument(() => channelPattern(text, options)),
  );
}

function warnIfRewritten(out: Output, text: string, channel: string): string {
  if (text.replace(/^#/, "") === channel) return channel;
  const message = `Using #${channel} for ${oneLine(text)}: channel names contain only letters, digits, _, - and .`;
  out.notice({ kind: "notice", about: "renamed", message }, message);
  return channel;
}
