/** `cotal ask`: queues a request for one holder of a role. */
import type { Command } from "commander";
import { roleDurable } from "../../../shared/core/contract/names.ts";
import { argument } from "../../core/exit.ts";
import { memberCredentials } from "../../identity/identity.ts";
import { type Invocation, handle } from "../../program.ts";
import { printSent, textArgument } from "../send.ts";
import { withSession } from "../../core/connection/session.ts";
import { examples } from "../../core/output/help.ts";

export function registerAsk(program: Command): void {
  handle(
    program
      .command("ask <role> <text...>")
      .description("Send a request to one holder of a role. Use - as the text to read stdin.")
      .addHelpText("after", examples("ask review 'Please check the latest commit' --as alice")),
    ask,
  );
}

async function ask(
  { options, out, target: getTarget }: Invocation<object>,
  role = "",
  ...words: string[]
): Promise<void> {
  // Only validates the role's name, so that an invalid one is a usage error.
  argument(() => roleDurable(role));
  const text = await textArgument(words);
  const target = getTarget();
  const credentials = await memberCredentials(target, options, out);
  const sent = await withSession({ target, credentials, out, isLongRunning: false }, (session) =>
    session.ask(role, text),
  );
  printSent(out, sent, { role }, `role ${role}`);
  if (sent.waitsFor !== undefined) {
    out.note("No holder can take the request until the delivery service is available.");
    out.note("Check it with cotal doctor.");
  }
}
