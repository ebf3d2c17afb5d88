/** `cotal run check`: validates workflow files without running them. */
import type { Command } from "commander";
import { Exit } from "../../core/exit.ts";
import { oneLine, plural } from "../../core/output/text.ts";
import { type Invocation, handle } from "../../program.ts";
import { languageOption, loadProgram } from "./program-file.ts";

export function registerCheck(run: Command): void {
  const command = run.command("check <files...>").description("Find errors in workflow files. Needs no space.");
  handle(command.addOption(languageOption()), checkFiles);
}

async function checkFiles({ options, out }: Invocation<{ language?: string }>, ...files: string[]): Promise<Exit> {
  let exit: Exit = Exit.Done;
  for (const file of files) {
    const program = loadProgram(file, out, options.language);
    if (program === undefined) {
      exit = Exit.Refused;
      continue;
    }
    const warnings = program.warnings.length;
    out.item(
      { kind: "checked", file, valid: true, errors: 0, warnings, hash: program.hash },
      `${oneLine(file)} ${warnings > 0 ? `can start, but has ${plural(warnings, "warning")}` : "is valid"}.`,
    );
  }
  return exit;
}
