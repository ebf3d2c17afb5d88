/** `cotal run check`: validates workflow files without running them. */
import type { Command } from "commander";
import { Exit } from "../../exit.ts";
import { oneLine } from "../../output/text.ts";
import { type Invocation, handle } from "../../program.ts";
import { loadProgram } from "./program-file.ts";

export function registerCheck(run: Command): void {
  handle(run.command("check <files...>").description("Find errors in workflow files. Needs no space."), checkFiles);
}

async function checkFiles({ out }: Invocation<object>, ...files: string[]): Promise<Exit> {
  let exit: Exit = Exit.Done;
  for (const file of files) {
    const program = loadProgram(file, out);
    if (program === undefined) exit = Exit.Refused;
    else out.item({ kind: "checked", file, valid: true, errors: 0, hash: program.hash }, `${oneLine(file)} is valid.`);
  }
  return exit;
}
