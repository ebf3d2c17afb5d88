/** `cotal send`: posts to a channel and returns once the message is stored. */
import type { Command } from "commander";
import { channelArgument } from "../channel-names.ts";
import { memberCredentials } from "../../identity/identity.ts";
import { type Invocation, handle } from "../../program.ts";
import { printSent, textArgument } from "../send.ts";
import { withSession } from "../../core/connection/session.ts";
import { examples } from "../../core/output/help.ts";
import { type FileOption, fileOption, withFiles } from "../files.ts";

export function registerSend(program: Command): void {
  const command = program
    .command("send <channel> <text...>")
    .description("Post a message to a channel. Use - as the text to read stdin.")
    .addOption(fileOption())
    .addHelpText("after", examples("send general 'Build finished' --as alice", "send '#reviews' - < report.txt"));
  handle<FileOption>(command, send);
}

async function send(
  { options, out, target: getTarget }: Invocation<FileOption>,
  name = "",
  ...words: string[]
): Promise<void> {
  const channel = channelArgument(out, name);
  const text = await textArgument(words);
  const target = getTarget();
  const credentials = await memberCredentials(target, options, out);
  const sent = await withSession({ target, credentials, out, isLongRunning: false }, async (session) => {
    const draft = await withFiles(session, text, { kind: "chat", channel }, options.file);
    return session.send(channel, draft.content, draft.options);
  });
  printSent(out, sent, { channel }, `#${channel}`);
}
