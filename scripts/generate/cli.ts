/** Generates the CLI reference from each command's `--help` output. */
import type { Command } from "commander";
import { COMMAND_GROUPS } from "../../cli/command-table.ts";
import { createProgram } from "../../cli/run.ts";
import type { Generated } from "./generated.ts";
import { code, codeBlock, page, table } from "./markdown.ts";

export async function generateCli(): Promise<Generated[]> {
  const blocks = [
    "# CLI",
    "The [glossary](glossary.md) defines the terms, such as space, actor and\noperator. See also the [capabilities](../operate/sign-in.md#grant-administrative-access) that some commands need, and the\n[exit codes](errors.md#cli-exit-codes).",
    "Every command accepts these options. A `COTAL_` name is an [environment variable](settings.md#the-command-line) that\nsets the same value.",
    table(
      ["Option", "Meaning"],
      createProgram(false).options.map(({ flags, description }) => [code(flags), description]),
    ),
  ];
  for (const [heading, entries] of Object.entries(COMMAND_GROUPS)) {
    blocks.push(`## ${heading}`);
    for (const { load } of entries) {
      const program = createProgram(false);
      const register = await load();
      register(program);
      blocks.push(...program.commands.flatMap((command) => sections(command, program.name())));
    }
  }
  return [{ file: "docs/reference/cli.md", text: page(...blocks) }];
}

function sections(command: Command, parentName: string): string[] {
  const name = `${parentName} ${command.name()}`;
  let help = "";
  // Unlike `helpInformation`, `outputHelp` includes the examples.
  command
    .configureHelp({ showGlobalOptions: false, helpWidth: 110 })
    .configureOutput({ writeOut: (text) => void (help += text), getOutHasColors: () => false })

    .outputHelp();
  return [`### ${name}`, codeBlock("text", help), ...command.commands.flatMap((child) => sections(child, name))];
}
