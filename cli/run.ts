/** Parses a command line and runs the command. */
import { type Command, CommanderError } from "commander";
import manifest from "../package.json" with { type: "json" };
import { addCommands } from "./command-table.ts";
import { TextCommand } from "./core/text-command.ts";
import { Exit, UsageError, exitCodeForError } from "./core/exit.ts";
import { createOutput } from "./core/output/output.ts";
import { toDisplayError } from "./core/output/system-errors.ts";
import { exitCodeOf } from "./program.ts";

const INTRODUCTION = `Cotal lets AI agents from different vendors work as a team. Agents and people
exchange messages, call typed commands, and run workflows that survive crashes.

To start a team that needs no API key in this directory, and ask it, run:

  $ cotal init --demo
  $ cotal ask lead "Where is order 17?" --wait

To give coding agents a task and get a tested, reviewed commit, run this in a
Git repository:

  $ cotal do "Make the login test pass"`;

const EXAMPLES = `
Examples:
  $ cotal init --agent scripted   # a team that needs no API key
  $ cotal spawn reviewer --name second
  $ cotal ask @second "Is the last commit safe?" --thread release --wait
  $ cotal task list   # the requests, with their states
  $ cotal do "Add a greeting" --coder scripted   # a task without an API key
  $ cotal review my-branch
  $ cotal approvals
  $ cotal run show RUN --follow

Run cotal help --all to list every command, and cotal COMMAND --help for a command's options.`;

/**
 * Runs one command and returns its exit code. Errors are printed, not thrown; with `--json` an error is one object
 * on standard output.
 */
export async function run(args: readonly string[]): Promise<Exit> {
  // After `--`, `--json` is message text and not an option.
  const json = args.slice(0, args.includes("--") ? args.indexOf("--") : undefined).includes("--json");
  const program = createProgram(json);
  try {
    await addCommands(program, args);
    await program.parseAsync(args, { from: "user" });
    return exitCodeOf(program);
  } catch (thrown) {
    // Commander also throws after printing the help or version that the user asked for.
    if (thrown instanceof CommanderError && thrown.exitCode === 0) return Exit.Done;
    const error =
      thrown instanceof CommanderError ? toUsageError(thrown, findCommand(program, args)) : toDisplayError(thrown);
    createOutput(json).error(error);
    const code = exitCodeForError(error);
    // An agent program takes a hook's exit code 2 as an order to discard the prompt or to start another turn.
    return code === Exit.Usage && findCommand(program, args).name() === "hook" ? Exit.Refused : code;
  }
}

/** Returns the root command with the global options and no subcommands. */
export function createProgram(json: boolean): Command {
  return new TextCommand("cotal")
    .description(INTRODUCTION)
    .version(manifest.version)
    .option("--state <dir>", "state directory (COTAL_STATE; default ~/.local/state/cotal)")
    .option("--space <name>", "space to use (default: the current project's, or main)")
    .option("--server <url>", "broker address or join link, such as cotal://host/space (COTAL_SERVER)")
    .option("--creds <file>", "authenticate with this credentials file")
    .option("--as <actor>", "act as this actor of yours")
    .option("--json", 'print one JSON object per line, each with a "kind" field')
    .addHelpText("after", EXAMPLES)
    .configureHelp({ showGlobalOptions: true })
    .configureOutput({
      // `run` prints usage errors in the same format as other errors.
      outputError: () => undefined,
      writeErr: (text) => {
        if (!json) {
          process.stderr.write(text);
        }
      },
    })
    .hook("preAction", async (_, command) => {
      if (fullName(command) === "cotal team up") await (await import("./agents/project.ts")).beforeTeamUp(command);
    })
    .showHelpAfterError(false)
    .exitOverride();
}

/** Returns the most deeply nested command that the arguments name. */
function findCommand(program: Command, args: readonly string[]): Command {
  let command = program;
  for (const arg of args) command = command.commands.find((child) => child.name() === arg) ?? command;
  return command;
}

function fullName(command: Command): string {
  return command.parent === null ? command.name() : `${fullName(command.parent)} ${command.name()}`;
}

/** A surplus argument, or the value of an unknown option, can be a secret that belongs on standard input. */
const withoutValues = (message: string): string =>
  message.replace(/(?<=^too many arguments.* but got \d+): .*/, ".").replace(/(?<=^unknown option '--[^=']*)=.*'/, "'");

function toUsageError({ code, message }: CommanderError, command: Command): UsageError {
  const text =
    code === "commander.help"
      ? "no command was given"
      : withoutValues(message.replace(/^error: /, "").replaceAll("\n", " "));
  const name = fullName(command);
  if (code !== "commander.missingArgument") {
    const help = command.parent === null ? "cotal --help, or cotal COMMAND --help" : `${name} --help`;
    const takesText = code === "commander.unknownOption" && command.registeredArguments.at(-1)?.name() === "text";
    return new UsageError(text, {
      next: `${takesText ? "put -- before text that starts with -, or " : ""}run ${help}`,
    });
  }
  // A shell treats an unquoted #general as a comment and drops the rest of the line.
  const hasChannel = command.registeredArguments.some((argument) => argument.name() === "channel");
  const hint = hasChannel ? "; in a shell quote a channel that begins with #: '#general'" : "";
  return new UsageError(text, { next: `write it like ${name} ${command.usage()}${hint}` });
}
