/** `cotal history`: prints a channel's stored messages. */
import type { Command } from "commander";
import { channelArgument } from "../channel-names.ts";
import { Exit, wholeNumber } from "../../core/exit.ts";
import { memberCredentials } from "../../identity/identity.ts";
import { printMessage } from "../format-messages.ts";
import { type Invocation, handle } from "../../program.ts";
import { withSession } from "../../core/connection/session.ts";
import { examples } from "../../core/output/help.ts";
import { loadNames } from "../../../shared/messaging/client/presence/people.ts";
import { type SaveOption, isUnsaved, saveFiles, saveOption } from "../files.ts";

const DEFAULT_LIMIT = 50;

type HistoryOptions = SaveOption & { readonly limit?: number };

export function registerHistory(program: Command): void {
  const command = program
    .command("history <channel>")
    .description("Print a channel's most recent messages, oldest first.")
    .addHelpText("after", examples("history general --limit 10"))
    .addOption(saveOption())
    .option("--limit <n>", `number of messages (default: ${DEFAULT_LIMIT})`, wholeNumber("--limit", 1, 100_000));
  handle<HistoryOptions>(command, history);
}

async function history({ options, out, target: getTarget }: Invocation<HistoryOptions>, name = ""): Promise<Exit> {
  const channel = channelArgument(out, name, { existing: true });
  const target = getTarget();
  const credentials = await memberCredentials(target, options, out);
  return withSession({ target, credentials, out, isLongRunning: false }, async (session) => {
    const items = await session.history(channel, { limit: options.limit ?? DEFAULT_LIMIT });
    const names = credentials.kind === "user" && !out.json ? await loadNames(session) : {};
    let exit: Exit = Exit.Done;
    for (const item of items) {
      const files = await saveFiles(session, item.parts, options.save);
      await printMessage(out, item, session.me.principal.owner, names, files);
      if (files.some(isUnsaved)) exit = Exit.Refused;
    }
    if (items.length === 0) out.note(`No messages in #${channel}.`);
    return exit;
  });
}
