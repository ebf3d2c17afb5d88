/** Lists the top-level commands. A command's module is loaded only when it runs, which keeps start-up fast. */
import { Argument, type Command } from "commander";
import "./application.ts";
import { type CommandEntry, type Register, application } from "./extension.ts";

/** The module of a command such as `up` must export `registerUp`. */
function command<Name extends string>(
  name: Name,
  summary: string,
  importModule: () => Promise<Record<`register${Capitalize<NoInfer<Name>>}`, Register>>,
): CommandEntry {
  const exported = `register${name.charAt(0).toUpperCase()}${name.slice(1)}` as `register${Capitalize<Name>}`;
  const load = async (): Promise<Register> => {
    const [module, extend] = await Promise.all([importModule(), application?.subcommands[name]?.()]);
    return (program) => {
      module[exported](program);
      for (const added of program.commands) if (added.name() === name) extend?.(added);
    };
  };
  return { name, summary, load };
}

/** The commands that `cotal --help` lists. */
const EVERYDAY =
  "init team spawn ask task ps logs do review console approvals approve deny run up down status doctor mcp send dm tail history".split(
    " ",
  );

/** Commands by help heading, in display order. */
export const COMMAND_GROUPS: Readonly<Record<string, readonly CommandEntry[]>> = {
  "Run a team of agents": [
    command("init", "Write an example team and workflow", () => import("./agents/commands/init.ts")),
    command("team", "Check, start or stop the team in cotal.yaml", () => import("./agents/commands/team.ts")),
    command("spawn", "Start an agent from a persona", () => import("./agents/commands/spawn.ts")),
    command("ask", "Send a request to an agent or a role", () => import("./requests/commands/ask.ts")),
    command("task", "List, show or cancel requests (for tasks, see run)", () => import("./requests/commands/task.ts")),
    command("ps", "List your agents", () => import("./agents/commands/ps.ts")),
    command("logs", "Print an agent's log", () => import("./agents/commands/ps.ts")),
    command("attach", "Watch an agent and type to it", () => import("./agents/commands/attach.ts")),
    command("agent", "Interrupt, pause, restart or publish an agent", () => import("./agents/commands/agent.ts")),
    command("despawn", "Stop an agent for good", () => import("./agents/commands/spawn.ts")),
    command("persona", "List, add or remove personas", () => import("./agents/commands/persona.ts")),
    command("manager", "Run your agents here, in a shared space", () => import("./agents/commands/manager.ts")),
    command("environment", "Run an agent in a Docker container", () => import("./agents/commands/environment.ts")),
  ],
  "Have agents work on your code": [
    ...(application?.commands ?? []),
    command("console", "Start, watch and review tasks in a browser", () => import("./console/commands/console.ts")),
  ],
  "Decide on approvals": [
    command(
      "approvals",
      "List the approvals that wait for your decision",
      () => import("./checkpoints/commands/approvals.ts"),
    ),
    command("approve", "Answer an approval with yes", () => import("./checkpoints/commands/approvals.ts")),
    command("deny", "Answer an approval with no", () => import("./checkpoints/commands/approvals.ts")),
    command(
      "notify",
      "Be told of approvals, finished runs and paused agents",
      () => import("./webhooks/commands/notify.ts"),
    ),
  ],
  "Run workflows": [
    command(
      "run",
      "List, follow and cancel tasks, and run your own workflows",
      () => import("./workflows/commands/run.ts"),
    ),
  ],
  "Run a space": [
    command("up", "Start a space on this machine", () => import("./spaces/commands/up.ts")),
    command("down", "Stop the local space", () => import("./spaces/commands/down.ts")),
    command("status", "Show the state of the broker and services", () => import("./spaces/commands/status.ts")),
    command("doctor", "Find problems and suggest fixes", () => import("./spaces/commands/doctor.ts")),
  ],
  "Connect AI agents": [
    command("mcp", "Serve MCP tools, or print a client's configuration", () => import("./mcp/commands/mcp.ts")),
    command("hook", "Tell an agent that you started of waiting messages", () => import("./mcp/commands/hook.ts")),
  ],
  "Send and read messages": [
    command("send", "Post to a channel", () => import("./messaging/commands/send.ts")),
    command("dm", "Send a direct message", () => import("./messaging/commands/dm.ts")),
    command("tail", "Print messages as they arrive", () => import("./messaging/commands/tail.ts")),
    command("history", "Print a channel's recent messages", () => import("./messaging/commands/history.ts")),
    command("pending", "Show messages awaiting delivery", () => import("./messaging/commands/pending.ts")),
    command("trace", "Show a message's delivery status", () => import("./messaging/commands/trace.ts")),
  ],
  "Find peers and channels": [
    command("who", "List who is online", () => import("./messaging/commands/who.ts")),
    command("channels", "List channels", () => import("./messaging/commands/channels.ts")),
    command("channel", "Configure or purge a channel", () => import("./messaging/commands/channel-set.ts")),
    command("join", "Join a space and stay connected", () => import("./messaging/commands/join.ts")),
    command("leave", "End a durable channel membership", () => import("./messaging/commands/leave.ts")),
  ],
  "Call endpoints": [
    command("endpoints", "List endpoints", () => import("./endpoints/commands/endpoints.ts")),
    command("describe", "Show an endpoint's commands", () => import("./endpoints/commands/endpoints.ts")),
    command("call", "Run a command and print the reply", () => import("./endpoints/commands/call.ts")),
    command("submit", "Start an action and follow its progress", () => import("./actions/commands/goal.ts")),
    command(
      "goal",
      "List, show, cancel or resume actions started with submit",
      () => import("./actions/commands/goal.ts"),
    ),
    command("pool", "Show the depth, age and leases of work pools", () => import("./pools/commands/pool.ts")),
    command("receipt", "Print or verify a signed receipt", () => import("./delegation/commands/receipt.ts")),
    command("cast", "Send a command without waiting for a reply", () => import("./endpoints/commands/call.ts")),
    command("scatter", "Run a command on every instance", () => import("./endpoints/commands/call.ts")),
    command("watch", "Follow an endpoint's events or records", () => import("./endpoints/commands/watch.ts")),
    command(
      "endpoint",
      "Assign endpoint names, and permit single calls",
      () => import("./endpoints/commands/endpoint.ts"),
    ),
    command("service", "Manage your services and their callers", () => import("./user-services/commands/service.ts")),
    command("serving", "Accept and send durable commands over HTTP", () => import("./serving/commands/serving.ts")),
  ],
  "Manage access": [
    command("login", "Sign in", () => import("./identity/commands/login.ts")),
    command("logout", "Sign out", () => import("./identity/commands/logout.ts")),
    command("whoami", "Show the current identity", () => import("./identity/commands/whoami.ts")),
    command("actor", "Manage actors and their permissions", () => import("./identity/commands/actor.ts")),
    command("handle", "Lend rights to another actor", () => import("./delegation/commands/handle.ts")),
    command("mint", "Create a credentials file", () => import("./identity/commands/mint.ts")),
    command("deprovision", "Remove an agent permanently", () => import("./identity/commands/deprovision.ts")),
  ],
  Administer: [
    command("broker", "Install or locate nats-server", () => import("./spaces/commands/broker.ts")),
    command("space", "Add, list, inspect or remove spaces", () => import("./spaces/commands/space.ts")),
    command("limits", "Show or set history limits", () => import("./spaces/commands/limits.ts")),
    command("groups", "Show or set the number of member groups", () => import("./messaging/commands/groups.ts")),
    command("backup", "Back up a running space", () => import("./backup/commands/backup.ts")),
    command("restore", "Restore a space from a backup", () => import("./backup/commands/restore.ts")),
    command("anchor", "Manage the keys that may sign artifacts", () => import("./delegation/commands/anchor.ts")),
    command("trait", "Sign the guards and prices of commands", () => import("./delegation/commands/trait.ts")),
    command("keys", "Rotate signing keys", () => import("./identity/commands/keys.ts")),
    command("completion", "Print a shell completion script", async () => {
      const { registerCompletion } = await import("./completion.ts");
      return { registerCompletion: (program: Command) => registerCompletion(program, addCommands) };
    }),
  ],
};

/** Loads the command that `args` name. If there is none, adds only names and summaries, for help and typo suggestions. */
export async function addCommands(
  program: Command,
  args: readonly string[],
  listsAll = args.includes("--all"),
): Promise<void> {
  const requested = requestedName(program, args);
  const all = Object.values(COMMAND_GROUPS).flat();
  const entry = all.find(({ name }) => name === requested);
  if (entry !== undefined) return (await entry.load())(program);
  for (const [heading, entries] of Object.entries(COMMAND_GROUPS)) {
    for (const { name, summary } of entries) {
      // Commander suggests only visible commands, so none is hidden after a typo.
      const hidden = !listsAll && requested === undefined && !EVERYDAY.includes(name);
      program.command(name, { hidden }).summary(summary).helpGroup(`${heading}:`);
    }
  }
  const help = program
    .createCommand("help")
    .summary("Show a command's options, or with --all list every command")
    .addArgument(new Argument("[command]").choices(all.map(({ name }) => name)))
    .option("--all");
  program.commandsGroup("Get help:").addHelpCommand(help);
}

/** Returns the first argument that is not an option, an option's value or `help`. */
function requestedName(program: Command, args: readonly string[]): string | undefined {
  let isValue = false;
  for (const arg of args) {
    if (isValue) isValue = false;
    else if (arg === "--help" || arg === "-h") return undefined;
    // In Commander, `required` means that the option takes a value.
    else if (arg.startsWith("-")) isValue = program.options.some(({ long, required }) => required && long === arg);
    else if (arg !== "help") return arg;
  }
  return undefined;
}
