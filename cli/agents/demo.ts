/** `cotal init --demo`: writes a team of three scripted agents, and starts it. */
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { TEAM_FILE } from "../../shared/agents/files/team-file.ts";
import { ErrorCode, notExecuted } from "../../shared/core/contract/errors.ts";
import { readIfThere } from "../../shared/core/files.ts";
import { shippedFile } from "../../shared/core/shipped-files.ts";
import { startSpace } from "../core/connection/start-space.ts";
import { Exit } from "../core/exit.ts";
import { oneLine } from "../core/output/text.ts";
import { ownCommand } from "../core/own-command.ts";
import type { Invocation } from "../program.ts";
import { teamUp } from "./commands/team.ts";

export async function startDemo(invocation: Invocation<object>, directory: string): Promise<Exit> {
  const { options, out } = invocation;
  const file = join(directory, TEAM_FILE);
  const isNew = writeTeamFile(directory, file);
  const [created, kept] = isNew ? [[file], []] : [[], [file]];
  out.item(
    { kind: "init", agent: "scripted", created, kept },
    `${isNew ? "Created" : "Kept the existing"} ${oneLine(file)}`,
  );
  if (!(await startSpace(options, out))) return Exit.Refused;
  await teamUp(invocation, file);
  out.lines("", "Next:", out.style("cyan", `  ${ownCommand()} ask lead "Where is order 17?" --wait`));
  return Exit.Done;
}

/** Returns false if the file is there already. Another team's file is refused, because its agents could run anything. */
function writeTeamFile(directory: string, file: string): boolean {
  const text = readFileSync(shippedFile("examples/demo/cotal.yaml"), "utf8");
  const existing = readIfThere(file);
  if (existing === text) return false;
  // A sandbox creates an empty `cotal.yaml`, so that its agent cannot.
  if (existing !== undefined && existing !== "") {
    const next = "start that team with cotal team up, or run cotal init --demo in another directory";
    throw notExecuted(ErrorCode.Conflict, `${file} already describes a team`, next);
  }
  mkdirSync(directory, { recursive: true });
  writeFileSync(file, text, { flag: existing === undefined ? "wx" : "a" });
  return true;
}
