/** Chooses the command with which `cotal do` tests a change, and declares it to a local manager. */
import { existsSync } from "node:fs";
import { resolve } from "node:path";
import { launcherPaths } from "../../../launcher/state/state-folder.ts";
import { commandFiles, installedCommandFile } from "../../../shared/agents/files/command-files.ts";
import { readTeamCommands } from "../../../shared/agents/files/team-file.ts";
import { digestHex, digestOf } from "../../../shared/core/contract/canonical.ts";
import { ID_TOKEN } from "../../../shared/core/contract/grammar.ts";
import { writePrivate } from "../../../shared/identity/keys/folder.ts";
import type { Target } from "../../core/connection/target.ts";
import { UsageError } from "../../core/exit.ts";
import { shellQuote } from "../../core/own-command.ts";
import { personaDirectory } from "../task/agents.ts";
import { detectTestCommand } from "./detect-tests.ts";

/** `name` is what a workflow passes to `cotal.exec`. */
export type TestCommand = { readonly name: string; readonly label: string };

/** `project` is undefined if the manager is not local. Returns undefined if the project has no known tests. */
export function chooseTestCommand(
  target: Target,
  project: string | undefined,
  given?: string,
): TestCommand | undefined {
  const wanted = given ?? "test";
  if (project === undefined) {
    if (ID_TOKEN.test(wanted)) return { name: wanted, label: wanted };
    throw new UsageError("this space's manager runs only the commands of its cotal.yaml", {
      next: "declare the command there, and pass its name to --check",
    });
  }
  const [declared] = commandFiles({ workspace: resolve(project), personas: personaDirectory(target, project) }, false)
    .filter((file) => existsSync(file))
    .flatMap((file) => readTeamCommands(file).get(wanted) ?? []);
  if (declared !== undefined) return { name: wanted, label: declared.command.map(shellQuote).join(" ") };
  const label = given ?? detectTestCommand(project);
  if (label === undefined) return undefined;
  // The name depends on the command, so that runs with different commands never share a file.
  const name = `do-check-${digestHex(digestOf(label)).slice(0, 12)}`;
  const commands = { [name]: { command: ["sh", "-c", label], repeatable: true } };
  writePrivate(
    installedCommandFile(launcherPaths(target.state).managed(target.space), name),
    JSON.stringify({ commands }),
  );
  return { name, label };
}
