/** `cotal dm`: sends a direct message, unless the recipient could never receive it. */
import type { Command } from "commander";
import { peerLabel } from "../../../shared/messaging/client/publish/peer-label.ts";
import { dotForm } from "../../../shared/core/contract/principals.ts";
import { findRecipient } from "../recipient.ts";
import { memberCredentials } from "../../identity/identity.ts";
import { type Invocation, handle } from "../../program.ts";
import { printSent, textArgument } from "../send.ts";
import { withSession } from "../../core/connection/session.ts";
import { examples } from "../../core/output/help.ts";
import { namesFor } from "../../../shared/messaging/client/presence/people.ts";
import { isUserSpace } from "../../../shared/local/sign-in/sign-in.ts";
import { personAddress } from "../../../shared/messaging/client/publish/recipient.ts";
import { type FileOption, fileOption, withFiles } from "../files.ts";

export function registerDm(program: Command): void {
  const command = program
    .command("dm <who> <text...>")
    .description(
      "Send a direct message. <who> is one of your own actors, a person, an online peer's name, or OWNER.ACTOR.",
    )
    .addOption(fileOption())
    .addHelpText("after", examples("dm bob 'Can you review this?' --as alice", "dm bob - < report.txt"));
  handle<FileOption>(command, dm);
}

async function dm(
  { options, out, target: getTarget }: Invocation<FileOption>,
  who = "",
  ...words: string[]
): Promise<void> {
  const text = await textArgument(words);
  const target = getTarget();
  const credentials = await memberCredentials(target, options, out);
  await withSession({ target, credentials, out, isLongRunning: false }, async (session) => {
    const to = dotForm(await findRecipient(target, session, who));
    const names = isUserSpace(target) ? await namesFor(session, [to]) : {};
    const name = who === to || personAddress(names, who) !== undefined ? undefined : who;
    const label = peerLabel({ id: to, name }, session.me.principal.owner, names);
    const draft = await withFiles(session, text, { kind: "dm", to }, options.file);
    printSent(out, await session.dm(to, draft.content, draft.options), { to }, label);
    const namesakes = Object.values(names).filter((each) => each !== label && each.replace(/-\d+$/, "") === label);
    if (namesakes.length > 0)
      out.note(`There is also ${namesakes.join(", ")}. See who is who with: cotal who --people`);
  });
}
