/**
 * `cotal channels`: lists the channels that have their own settings and that the caller may read. With `--as` or
 * `--creds` it adds each channel's "reach": whether the actor has joined it or receives only mentions from it (§4).
 */
import type { Command } from "commander";
import { isCode } from "../../../shared/core/broker/errors.ts";
import { type Reach, reachOf } from "../../../shared/messaging/client/channels/reach.ts";
import { ErrorCode } from "../../../shared/core/contract/errors.ts";
import { type ChannelConfig, effectiveConfig } from "../../../shared/messaging/contract/channel-config.ts";
import { DurableListAnswer } from "../../../shared/messaging/contract/delivery-shapes.ts";
import { adminCredentials } from "../../identity/identity.ts";
import { type CommandClient, withClient } from "../../core/connection/operator.ts";
import { type Invocation, handle } from "../../program.ts";
import { activeMemberships } from "../memberships.ts";
import type { CommonOptions } from "../../core/connection/target.ts";
import { oneLine, table } from "../../core/output/text.ts";

export function registerChannels(program: Command): void {
  handle(
    program
      .command("channels")
      .description("List configured channels. With --as or --creds, also show which ones you have joined."),
    channels,
  );
}

async function channels({ options, out, target: getTarget }: Invocation<object>): Promise<void> {
  const target = getTarget();
  const credentials = await adminCredentials(target, options, out, {});
  const [{ defaults, channels: registered }, joined] = await withClient(target, credentials, (client) =>
    Promise.all([client.reads.channels(), joinedPatterns(client, options)]),
  );
  const sorted = registered.toSorted((a, b) => (a.channel < b.channel ? -1 : 1));
  const known = new Set(sorted.map(({ channel }) => channel));
  const unregistered = (joined ?? []).filter((pattern) => !known.has(pattern));
  // `"auth"` means that the space is not open. In an open space, `joined` is undefined.
  const reach = (channel: string): Reach | undefined =>
    joined === undefined ? undefined : reachOf(channel, joined, "auth");
  if (out.json) {
    out.item({ kind: "channel-defaults", ...defaults });
    for (const { channel, config } of sorted) {
      const reachText = reach(channel);
      const effective = effectiveConfig(config, defaults);
      out.item({
        kind: "channel",
        channel,
        config,
        effective,
        ...(reachText === undefined ? {} : { reach: reachText }),
      });
    }
    for (const channel of unregistered) out.item({ kind: "joined", channel, reach: "joined" });
    return;
  }
  const toRow = (name: string, config: ChannelConfig | undefined, reachText = ""): string[] => {
    const { replay, deliveryClass } = effectiveConfig(config, defaults);
    const window = config?.replayWindow ?? defaults.replayWindow;
    return [
      name,
      deliveryClass,
      replay ? (window ?? "all") : "no replay",
      reachText,
      oneLine(config?.description ?? ""),
    ];
  };
  const rows = [
    ...sorted.map(({ channel, config }) => toRow(`#${channel}`, config, reach(channel))),
    ...unregistered.map((channel) => toRow(`#${oneLine(channel)}`, undefined, "joined")),
  ];
  const header = ["channel", "class", "replay", joined === undefined ? "" : "membership", "description"];
  out.item({ kind: "channels" }, ...table([header, toRow("(default)", undefined), ...rows]));
  if (rows.length === 0) out.note("No channel has its own settings. A channel exists as soon as someone posts to it.");
  if (joined !== undefined)
    out.note(
      "Messages in joined channels are stored for you while you are offline. Live-only subscriptions are not shown.",
    );
}

/** The caller's durable memberships, or `undefined` if the caller cannot have any. */
async function joinedPatterns(client: CommandClient, { as, creds }: CommonOptions): Promise<string[] | undefined> {
  if (as === undefined && creds === undefined) return undefined;
  const joined: string[] = [];
  try {
    const readPage = (args: object) => client.askDelivery("durable-list", args, DurableListAnswer);
    for await (const { channel } of activeMemberships(readPage)) joined.push(channel);
  } catch (thrown) {
    // Observers and open spaces have no durable memberships.
    if (!isCode(thrown, ErrorCode.PermissionDenied) && !isCode(thrown, ErrorCode.FailedPrecondition)) throw thrown;
    return undefined;
  }
  return joined;
}
