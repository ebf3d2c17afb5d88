/** `cotal join`: connects to a space, appears in its roster, and prints messages from the link's channels. */
import type { Command } from "commander";
import { isJoinLink } from "../../../shared/identity/contract/join-link.ts";
import { type Exit, UsageError, wholeNumber } from "../../core/exit.ts";
import { memberCredentials } from "../../identity/identity.ts";
import { defaultChannels, joinAll } from "../join.ts";
import { listen } from "../listen.ts";
import { type Invocation, handle } from "../../program.ts";
import { withSession } from "../../core/connection/session.ts";
import { resolveTarget } from "../../core/connection/target.ts";
import { parseTimeoutSeconds } from "./tail.ts";
import { examples } from "../../core/output/help.ts";

type JoinOptions = { readonly count?: number; readonly timeout?: number };

export function registerJoin(program: Command): void {
  const command = program
    .command("join [link]")
    .description("Join a space, optionally from a link, and print messages as they arrive.")
    .addHelpText("after", examples("join 'cotal://localhost:4222/main?channel=general' --as bob"))
    .option("--count <n>", "exit after this many messages", wholeNumber("--count", 1, 1_000_000_000))
    .option("--timeout <s>", "exit after this many seconds", parseTimeoutSeconds);
  handle<JoinOptions>(command, join);
}

async function join({ options, out, target: getTarget }: Invocation<JoinOptions>, link?: string): Promise<Exit> {
  if (link !== undefined && options.server !== undefined) {
    throw new UsageError("a join link cannot be combined with --server", { next: "use one of them" });
  }
  if (link !== undefined && !isJoinLink(link)) {
    throw new UsageError("the argument is not a join link", {
      next: "use a link such as cotal://host:4222/space?channel=general, or read a channel with cotal tail --channel NAME",
    });
  }
  const target = link === undefined ? getTarget() : resolveTarget({ ...options, server: link });
  const credentials = await memberCredentials(target, options, out);
  return withSession({ target, credentials, out, isLongRunning: true }, async (session) => {
    await joinAll(session, out, target.channels.length > 0 ? target.channels : defaultChannels(session));
    const { count, timeout } = options;
    return listen(session, out, {
      count,
      dm: true,
      role: true,
      only: target.channels.length > 0 ? target.channels : undefined,
      timeoutMs: timeout === undefined ? undefined : timeout * 1000,
    });
  });
}
