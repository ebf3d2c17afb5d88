/**
 * `cotal hook` serves the hooks of an agent program that the user started, and tells its model how many messages wait.
 *
 * Invariants
 * 1. It exits with 2 only to wake Claude Code. `run.ts` gives its usage errors the code 1.
 * 2. It is silent if nothing waits or the space is out of reach. Any other failure is printed, and the client shows it.
 */
import { text } from "node:stream/consumers";
import { isatty } from "node:tty";
import { Argument, type Command } from "commander";
import { z } from "zod";
import { waitAtMost } from "../../../shared/core/async/wait.ts";
import { parseJson } from "../../../shared/core/contract/json.ts";
import { resolveTarget } from "../../core/connection/target.ts";
import { Exit, UsageError } from "../../core/exit.ts";
import { examples } from "../../core/output/help.ts";
import { plural } from "../../core/output/text.ts";
import { ago, isoTimestamp } from "../../core/output/time.ts";
import { type Invocation, handle } from "../../program.ts";
import { HOOK_CLIENTS, type HookClient, isClaudeImitator } from "../hook/clients.ts";
import { hookDirectory } from "../hook/files.ts";
import { type HookOptions, type InboxSummary, hookInbox, isOutage, isStopped } from "../hook/inbox.ts";
import { countsText, isNotice, noticeText } from "../hook/notice.ts";
import { parentsOf } from "../hook/parents.ts";
import { claimReminder, recordPrompt, sessionLog, sweepLogs } from "../hook/reminders.ts";
import { listServers } from "../hook/socket.ts";
import { waitForMessage } from "../hook/wait.ts";
import { acceptFromOption, validateOptions } from "../options.ts";

const HookEvent = z.object({
  hook_event_name: z.string(),
  session_id: z.string().default(""),
  prompt: z.string().default(""),
  /** Whether a hook has already continued this turn. */
  stop_hook_active: z.boolean().default(false),
});
type HookEvent = z.infer<typeof HookEvent>;

/** The longest that a space which does not respond delays a prompt. */
const TIMEOUT_MS = 10_000;
const WAKE_CLAUDE = Exit.Usage;

export function registerHook(program: Command): void {
  const command = program
    .command("hook")
    .addArgument(new Argument("<client>", "agent program that runs the hook").choices([...HOOK_CLIENTS.keys()]))
    .description(
      "Tell an agent that you started how many messages wait. Its program runs this, with the event on standard input.",
    )
    .addOption(acceptFromOption())
    .option("--wait", "wait for a message, then exit with code 2, which wakes Claude Code")
    .option("--check", "report whether the set-up works (the default on a terminal)")
    .addHelpText("after", examples("mcp config claude --as helper --hooks", "hook claude --as helper --check"));
  handle<HookOptions>(command, hook);
}

async function hook(invocation: Invocation<HookOptions>, name = ""): Promise<Exit | void> {
  const { options } = invocation;
  const client = HOOK_CLIENTS.get(name);
  if (client === undefined) throw new UsageError(`unknown client ${JSON.stringify(name)}`);
  const target = resolveTarget(options);
  validateOptions(options, target);
  if (options.wait === true && client.idleEvents.length === 0) {
    throw new UsageError(`a hook cannot wake ${name}`, { next: "remove --wait" });
  }
  if (options.check === true || isatty(0)) return check(invocation, name, client);
  const input = parseJson(await text(process.stdin));
  if (name === "claude" && isClaudeImitator(input, process.env)) return undefined;
  const event = HookEvent.safeParse(input).data;
  // A managed agent may load its user's hooks, but has another identity, and its runner delivers its messages.
  if (process.env["COTAL_AGENT_NAME"] !== undefined) return undefined;
  if (options.wait !== true && isStopped(target)) return undefined;
  const served = options.wait === true ? client.idleEvents : [client.promptEvent, client.stopEvent];
  if (event === undefined || !served.includes(event.hook_event_name)) {
    throw new UsageError(`expected one of these events as JSON on standard input: ${served.join(", ")}`, {
      next: `print the set-up with cotal mcp config ${name} --hooks, or test it by adding --check`,
    });
  }
  const directory = hookDirectory(target, options);
  const log = sessionLog(directory, event.session_id);
  if (options.wait === true) {
    const notice = await waitForMessage(options, directory, log);
    if (notice === undefined) return undefined;
    process.stderr.write(`${notice}\n`);
    return WAKE_CLAUDE;
  }
  sweepLogs(directory);
  const reply = await (event.hook_event_name === client.promptEvent
    ? onPrompt(options, event, log)
    : onStop(options, event, log, client));
  if (reply !== undefined) process.stdout.write(`${JSON.stringify(reply)}\n`);
  return undefined;
}

async function onPrompt(options: HookOptions, event: HookEvent, log: string): Promise<object | undefined> {
  if (isNotice(event.prompt)) return undefined;
  recordPrompt(log);
  const summary = await summariseIfReachable(options);
  if (summary === undefined || summary.messages.length === 0) return undefined;
  return { hookSpecificOutput: { hookEventName: event.hook_event_name, additionalContext: noticeText(summary) } };
}

async function onStop(
  options: HookOptions,
  event: HookEvent,
  log: string,
  { decision }: HookClient,
): Promise<object | undefined> {
  const summary = event.stop_hook_active ? undefined : await summariseIfReachable(options);
  if (summary === undefined) return undefined;
  const reminder = claimReminder(log, "stop", summary.addressed);
  return reminder === "none" ? undefined : { decision, reason: noticeText(summary, reminder) };
}

async function summariseOnce(options: HookOptions): Promise<InboxSummary> {
  const inbox = hookInbox(options, await parentsOf(process.pid));
  const summary = await inbox.summarise("confirmed");
  await inbox.close();
  return summary;
}

function summariseIfReachable(options: HookOptions): Promise<InboxSummary | undefined> {
  return waitAtMost(summariseOnce(options), TIMEOUT_MS).catch((thrown: unknown) => {
    if (isOutage(thrown)) return undefined;
    throw thrown;
  });
}

/** Reports what a hook is silent about. */
async function check(
  { options, out, target }: Invocation<HookOptions>,
  name: string,
  client: HookClient,
): Promise<Exit> {
  const summary = await summariseOnce({ ...options, wait: false });
  const directory = hookDirectory(target(), options);
  const servers = listServers(directory).length;
  const calledAt = sweepLogs(directory);
  const unread = summary.messages.reduce((sum, { count }) => sum + count, 0);
  const { refused, isPartial } = summary;
  const lastRunAt = calledAt === undefined ? undefined : isoTimestamp(calledAt);
  const setUp = `cotal mcp config ${name}${options.as === undefined ? "" : ` --as ${options.as}`}`;
  out.item(
    { kind: "hook-check", space: target().space, unread, isPartial, refused, servers, lastRunAt },
    `Unread in space ${target().space}: ${countsText(summary) || (isPartial ? "unknown" : "nothing")}.`,
    ...(refused === 0 ? [] : [`Not counted: ${plural(refused, "message")} from senders outside --accept-from.`]),
    servers === 0
      ? `No cotal mcp runs for this agent, so it cannot read messages. Start its client, or see ${setUp}.`
      : `Running for this agent: ${plural(servers, "MCP server")}.`,
    calledAt === undefined
      ? `No client has run this hook. Add the output of ${setUp} --hooks to ${client.file}, ${client.nextStep}, and send a prompt.`
      : `A client last ran this hook ${ago(Date.now(), calledAt)}.`,
  );
  return servers === 0 || calledAt === undefined ? Exit.Findings : Exit.Done;
}
