/** `cotal channel set`: changes a channel's settings or the space's defaults. */
import { type Command, Option } from "commander";
import { DeliveryClass, replayWindowMs } from "../../../shared/messaging/contract/channel-config.ts";
import { ChannelSetAnswer } from "../../../shared/spaces/contract/provisioner-shapes.ts";
import { View } from "../../../shared/endpoints/contract/wire/views.ts";
import { channelArgument } from "../channel-names.ts";
import { UsageError, argument } from "../../core/exit.ts";
import { withClient } from "../../core/connection/operator.ts";
import { adminCredentials } from "../../identity/identity.ts";
import { type Invocation, handle } from "../../program.ts";
import { registerChannelPurge } from "./channel-purge.ts";
import { oneLine, table } from "../../core/output/text.ts";
import { examples } from "../../core/output/help.ts";

type SetOptions = {
  readonly defaults?: boolean;
  readonly replay?: "on" | "off" | "none";
  readonly window?: string;
  readonly class?: DeliveryClass | "none";
  readonly description?: string;
  readonly instructions?: string;
};

const NONE = "none";

export function registerChannel(program: Command): void {
  const channel = program.command("channel").description("Configure or purge a channel.");
  const set = channel
    .command("set [channel]")
    .description("Change a channel's settings. The value none resets a setting to its default.")
    .addHelpText(
      "after",
      examples("channel set reviews --description 'Code reviews' --window 24h", "channel set --defaults --replay off"),
    )
    .option("--defaults", "change the defaults for all channels")
    .addOption(new Option("--replay <mode>", "whether joining replays earlier messages").choices(["on", "off", NONE]))
    .option("--window <time>", "how far back to replay, such as 24h, or none")
    .addOption(
      new Option("--class <class>", "durable stores messages for offline members; live does not").choices([
        ...DeliveryClass.options,
        NONE,
      ]),
    )
    .option("--description <text>", "one-line description, or none")
    .option("--instructions <text>", "instructions for members, or none");
  handle<SetOptions>(set, channelSet);
  registerChannelPurge(channel);
}

async function channelSet({ options, out, target: getTarget }: Invocation<SetOptions>, text?: string): Promise<void> {
  if (text === undefined && options.defaults !== true) {
    throw new UsageError("no channel was specified", { next: "name one, such as '#general', or use --defaults" });
  }
  if (text !== undefined && options.defaults === true) {
    throw new UsageError("a channel cannot be combined with --defaults", { next: "use one of them" });
  }
  const channel = text === undefined ? undefined : channelArgument(out, text);
  const change = parseChange(options);
  if (Object.keys(change).length === 0) {
    throw new UsageError("no settings were specified", {
      next: "add --replay, --window, --class, --description or --instructions",
    });
  }
  const target = getTarget();
  const credentials = await adminCredentials(target, options, out, { view: View.ChannelWriter });
  const { config } = await withClient(target, credentials, (client) =>
    client.ask("channel-set", { ...(channel === undefined ? {} : { channel }), change }, ChannelSetAnswer),
  );
  const name = channel === undefined ? "(default)" : `#${channel}`;
  const rows = Object.entries(config).map(([field, value]) => [field, oneLine(String(value))]);
  out.item(
    {
      kind: channel === undefined ? "channel-defaults" : "channel",
      ...(channel === undefined ? {} : { channel }),
      config,
    },
    name,
    ...table(rows).map((line) => `  ${line}`),
  );
}

function parseChange(options: SetOptions): Record<string, unknown> {
  const { replay, window, description, instructions } = options;
  if (window !== undefined && window !== NONE) argument(() => replayWindowMs(window));
  const textSettings = { replayWindow: window, deliveryClass: options.class, description, instructions };
  return {
    ...(replay === undefined ? {} : { replay: replay === NONE ? null : replay === "on" }),
    ...Object.fromEntries(
      Object.entries(textSettings)
        .filter(([, value]) => value !== undefined)
        .map(([field, value]) => [field, value === NONE ? null : value]),
    ),
  };
}
