/** `cotal mcp` serves a space's tools to an AI agent. `cotal mcp config` prints the set-up for an MCP client. */
import { realpathSync } from "node:fs";
import { resolve } from "node:path";
import { Argument, type Command, Option } from "commander";
import { projectSpaces } from "../../../shared/local/project-spaces.ts";
import { nodeProgram } from "../../../shared/core/node-program.ts";
import { stopSignals } from "../../../launcher/processes/stop-signals.ts";
import { DEFAULT_SPACE, type Target } from "../../core/connection/target.ts";
import { UsageError } from "../../core/exit.ts";
import { HOOK_CLIENTS, renderHooks } from "../hook/clients.ts";
import { type McpOptions, acceptFromOption, validateOptions } from "../options.ts";
import { MCP_CLIENTS, type ServerCommand } from "../clients.ts";
import { type Output, outputFailureSignal } from "../../core/output/output.ts";
import { oneLine } from "../../core/output/text.ts";
import { type Invocation, handle } from "../../program.ts";
import { application } from "../../extension.ts";

type ConfigOptions = McpOptions & {
  readonly hooks?: boolean;
  readonly acceptFrom?: readonly string[];
  readonly publication?: string;
};

const CLIENT_NAMES = [...MCP_CLIENTS.keys()];

export function registerMcp(program: Command): void {
  const mcp = program
    .command("mcp")
    .description("Serve MCP tools on stdio, so that an AI agent can use the space. Name the agent with --as.")
    .option("--role <role>", "role to hold in an open space (elsewhere the actor's grant sets it)");
  handle<McpOptions>(mcp, serve);
  const config = mcp
    .command("config")
    .addArgument(new Argument("<client>", "MCP client").choices(CLIENT_NAMES))
    .description("Print the configuration for an MCP client. --as defaults to the client's name.")
    .option("--hooks", "print the hooks that tell the agent of waiting messages (claude, codex and gemini)")
    .addOption(acceptFromOption())
    .addOption(
      new Option(
        "--publication <name-or-url>",
        "print the settings with which the client asks this publication over HTTP, instead of joining the space",
      ).conflicts(["hooks", "acceptFrom"]),
    );
  handle<ConfigOptions>(config, printConfig);
  const token = mcp
    .command("token <file>")
    .description("Print the bearer token for a publication, from the file that cotal actor secret has written.");
  handle(token, async ({ out }, file = "") => (await import("../publication.ts")).printToken(out, file));
}

async function serve(invocation: Invocation<McpOptions>): Promise<void> {
  const { options, out, target } = invocation;
  validateOptions(options, target());
  const [{ TOOLS, serveTools }, { superviseAgent }, added = []] = await Promise.all([
    import("../../../shared/mcp/server.ts"),
    import("../supervisor.ts"),
    application?.mcpTools(invocation),
  ]);
  // This call turns off the immediate exit on a broken pipe: unread messages must first go back to the broker.
  outputFailureSignal();
  const source = { ...superviseAgent(options, out), tools: [...TOOLS, ...added] };
  try {
    await serveTools(source, {
      input: process.stdin,
      output: process.stdout,
      signal: stopSignals().stop,
      onError: (error) => out.note(`MCP error: ${oneLine(error.message)}`),
    });
  } finally {
    await source.close();
  }
  // A normal exit flushes stdout, which would wait forever for a client that has stopped reading.
  if (process.stdout.writableLength > 0) process.exit();
}

async function printConfig({ options, out, target }: Invocation<ConfigOptions>, name = ""): Promise<void> {
  const client = MCP_CLIENTS.get(name);
  if (client === undefined) throw new UsageError(`unknown MCP client ${JSON.stringify(name)}`);
  if (options.publication !== undefined) {
    if ((options.as ?? options.role) !== undefined)
      throw new UsageError("the token names the caller of a publication", { next: "leave out --as and --role" });
    const { printHttpConfig } = await import("../publication.ts");
    return printHttpConfig({ out, target }, { name, ...client }, options.publication);
  }
  const named = options.creds === undefined ? { as: name, ...options } : options;
  validateOptions(named, target());
  if (options.hooks === true) return printHooks(out, name, named, target());
  if (options.acceptFrom !== undefined) throw new UsageError("--accept-from applies to hooks", { next: "add --hooks" });
  const server = cotalCommand(["mcp"], named, target());
  const config = client.render(server);
  out.note(`Add this to ${client.file}, then restart the client:`);
  out.item({ kind: "mcp-config", client: name, file: client.file, ...server, config }, config);
  if (HOOK_CLIENTS.has(name)) out.note("To tell the agent when messages wait, repeat this command with --hooks.");
}

function printHooks(out: Output, name: string, options: ConfigOptions, target: Target): void {
  const client = HOOK_CLIENTS.get(name);
  if (client === undefined) {
    throw new UsageError(`there are no hooks for ${name}`, { next: "tell the agent to call cotal_inbox instead" });
  }
  const hook = cotalCommand(["hook", name], options, target);
  const config = renderHooks(client, [hook.command, ...hook.args]);
  out.note(`Add these hooks to ${client.file}, then ${client.nextStep}:`);
  out.item({ kind: "hook-config", client: name, file: client.file, ...hook, config }, config);
}

/** Builds the command that an MCP client runs. Paths are absolute, as the client's directory and PATH are unknown. */
function cotalCommand(
  subcommand: readonly string[],
  { as, creds, role, server, space, acceptFrom }: ConfigOptions,
  target: Target,
): ServerCommand {
  if (target.secret !== undefined) {
    throw new UsageError("the join link contains a secret, which would be visible in the process list", {
      next: "print the configuration without the link, and set COTAL_SERVER in the client's environment for this server",
    });
  }
  // Without --space, a client that runs in another project would use that project's space.
  const hasOtherProjects = !target.hasExplicitServer && projectSpaces(target.state).length > 1;
  const flags = {
    as,
    creds: creds === undefined ? undefined : resolve(creds),
    role: subcommand[0] === "mcp" ? role : undefined,
    state: resolve(target.state),
    space: target.space === DEFAULT_SPACE && space === undefined && !hasOtherProjects ? undefined : target.space,
    server: target.hasExplicitServer ? (server ?? target.server) : undefined,
    "accept-from": acceptFrom?.join(","),
  };
  const args = Object.entries(flags).flatMap(([flag, value]) => (value === undefined ? [] : [`--${flag}`, value]));
  return { command: nodeProgram(), args: [realpathSync(process.argv[1] ?? ""), ...subcommand, ...args] };
}
