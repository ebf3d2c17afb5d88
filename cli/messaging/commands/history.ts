/** `cotal history`: prints a channel's stored messages. */
import type { Command } from "commander";
import { channelArgument } from "../channel-names.ts";
import { wholeNumber } from "../../core/exit.ts";
import { memberCredentials } from "../../identity/identity.ts";
import { printMessage } from "../format-messages.ts";
import { type Invocation, handle } from "../../program.ts";
import { withSession } from "../../core/connection/session.ts";
import { examples } from "../../core/output/help.ts";
import { loadNames } from "../../../shared/messaging/client/presence/people.ts";

const DEFAULT_LIMIT = 50;

type HistoryOptions = { readonly limit?: number };

export function registerHistory(program: Command): void {
  const command = program
    .command("history <channel>")
    .description("Print a channel's most recent messages, oldest first.")
    .addHelpText("after", examples("history general --limit 10"))
    .option("--limit <n>", `number of messages (default: ${DEFAULT_LIMIT})`, wholeNumber("--limit", 1, 100_000));
  handle<HistoryOptions>(command, history);
}

async function history({ options, out, target: getTarget }: Invocation<HistoryOptions>, name = ""): Promise<void> {
  const channel = channelArgument(out, name, { existing: true });
  const target = getTarget();
  const credentials = await memberCredentials(target, options, out);
  const { items, owner, names } = await withSession(
    { target, credentials, out, isLongRunning: false },
    async (session) => ({
      items: await session.history(channel, { limit: options.limit ?? DEFAULT_LIMIT }),
      owner: session.me.principal.owner,
      names: credentials.kind === "user" && !out.json ? await loadNames(session) : {},
    }),
  );
  for (const item of items) await printMessage(out, item, owner, names);
  if (items.length === 0) out.note(`No messages in #${channel}.`);
}
