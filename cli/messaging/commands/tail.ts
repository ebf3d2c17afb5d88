/** `cotal tail`: prints channel messages, direct messages and role requests as they arrive. */
import type { Command } from "commander";
import { patternArgument } from "../channel-names.ts";
import { UsageError, type Exit, parseCommaList, wholeNumber } from "../../core/exit.ts";
import { memberCredentials } from "../../identity/identity.ts";
import { defaultChannels, joinAll } from "../join.ts";
import { listen } from "../listen.ts";
import { type Invocation, handle } from "../../program.ts";
import { withSession } from "../../core/connection/session.ts";
import { examples } from "../../core/output/help.ts";
import { type SaveOption, saveOption } from "../files.ts";

type TailOptions = SaveOption & {
  readonly channel?: string[];
  readonly dm?: boolean;
  readonly role?: boolean | string;
  readonly count?: number;
  readonly timeout?: number;
};

export function registerTail(program: Command): void {
  const command = program
    .command("tail")
    .description(
      "Print messages as they arrive. By default: #general (or the channels you may read), direct messages, and your role's requests.",
    )
    .addHelpText(
      "after",
      examples("tail --as bob", "tail --channel 'team.>' --json", "tail --dm --count 1 --timeout 30"),
    )
    .option("--channel <channels>", "channels or patterns to read, comma-separated or repeated", collectChannels)
    .option("--dm", "read direct messages")
    .option("--role [role]", "take requests for a role (default: the role in the credentials file)")
    .addOption(saveOption())
    .option("--count <n>", "exit after this many messages", wholeNumber("--count", 1, 1_000_000_000))
    .option(
      "--timeout <s>",
      "exit after this many seconds, with code 4 if --count was not reached",
      parseTimeoutSeconds,
    );
  handle<TailOptions>(command, tail);
}

function collectChannels(text: string, previous: string[] | undefined): string[] {
  const names = parseCommaList(text);
  if (names.length === 0) throw new UsageError("--channel is empty", { next: "name a channel, such as general" });
  return [...(previous ?? []), ...names];
}

export function parseTimeoutSeconds(text: string): number {
  const value = /^\d{1,7}(?:\.\d{1,3})?$/.test(text) ? Number(text) : 0;
  if (value > 0) return value;
  throw new UsageError(`--timeout must be a positive number of seconds, not ${JSON.stringify(text)}`, {
    next: "use a value such as 10 or 0.5",
  });
}

async function tail({ options, out, target: getTarget }: Invocation<TailOptions>): Promise<Exit> {
  const { count, timeout } = options;
  const target = getTarget();
  // --channel, --dm and --role each select a kind of message. With none of them, all three kinds are read.
  const hasSelection = options.channel !== undefined || options.dm === true || options.role !== undefined;
  // `target.channels` come from a join link. `undefined` selects the default channels.
  const names = options.channel ?? (target.channels.length > 0 || hasSelection ? target.channels : undefined);
  const channels = names?.map((name) => patternArgument(out, name));
  const dm = options.dm === true || !hasSelection;
  const role = options.role !== undefined || !hasSelection;
  const credentials = await memberCredentials(target, options, out);
  const sessionOptions = {
    target,
    credentials,
    out,
    isLongRunning: true,
    ...(typeof options.role === "string" ? { role: options.role } : {}),
  };
  return withSession(sessionOptions, async (session) => {
    if (options.role === true && session.me.role === undefined) throw noRole();
    await joinAll(session, out, channels ?? defaultChannels(session));
    return listen(session, out, {
      count,
      dm,
      role,
      save: options.save,
      only: channels,
      timeoutMs: timeout === undefined ? undefined : timeout * 1000,
    });
  });
}

function noRole(): UsageError {
  return new UsageError("--role needs a value, because this credential does not name a role", {
    next: "use --role ROLE, or a credentials file minted with --role",
  });
}
