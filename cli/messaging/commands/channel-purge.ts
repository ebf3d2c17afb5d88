/** `cotal channel purge`: deletes a channel's history. */
import type { Command } from "commander";
import { PurgeAnswer } from "../../../shared/spaces/contract/provisioner-shapes.ts";
import { MAX_DEADLINE_MS } from "../../../shared/endpoints/contract/wire/envelope.ts";
import { View } from "../../../shared/endpoints/contract/wire/views.ts";
import { channelArgument } from "../channel-names.ts";
import { UsageError } from "../../core/exit.ts";
import { adminCredentials } from "../../identity/identity.ts";
import { withClient } from "../../core/connection/operator.ts";
import { type Invocation, handle } from "../../program.ts";
import { plural } from "../../core/output/text.ts";

type PurgeOptions = { readonly yes?: boolean };

export function registerChannelPurge(channel: Command): void {
  const purge = channel
    .command("purge <channel>")
    .description("Delete a channel's history for everyone. Signed-in users need the purge scope.")
    .option("--yes", "confirm the permanent deletion");
  handle<PurgeOptions>(purge, channelPurge);
}

async function channelPurge({ options, out, target: getTarget }: Invocation<PurgeOptions>, text = ""): Promise<void> {
  const channel = channelArgument(out, text);
  if (options.yes !== true) {
    throw new UsageError(`this would permanently delete the history of #${channel} for everyone`, {
      next: "add --yes to confirm",
    });
  }
  const target = getTarget();
  const credentials = await adminCredentials(target, options, out, { view: View.ChannelPurger });
  const { removed } = await withClient(target, credentials, (client) =>
    client.ask("channel-purge", { channel }, PurgeAnswer, MAX_DEADLINE_MS),
  );
  out.item({ kind: "purged", channel, removed }, `Deleted ${plural(removed, "message")} from #${channel}.`);
}
