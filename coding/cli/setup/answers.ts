/** Stores how a project is set up and tested, so that its user is asked once, and declares those commands to its manager. */
import { rmSync } from "node:fs";
import { dirname, join } from "node:path";
import { z } from "zod";
import { launcherPaths } from "../../../shared/local/state-folder.ts";
import { installedCommandFile } from "../../../shared/agents/files/command-files.ts";
import type { TeamCommand } from "../../../shared/agents/files/team-commands.ts";
import { digestHex, digestOf } from "../../../shared/core/contract/canonical.ts";
import { parseJson } from "../../../shared/core/contract/json.ts";
import { readIfThere } from "../../../shared/core/files.ts";
import { writePrivate } from "../../../shared/identity/keys/folder.ts";
import type { Target } from "../../../cli/core/connection/target.ts";

const PackageAnswer = z.object({
  /** The package, relative to the project. It is "" for the whole project. */
  path: z.string(),
  /** Null if the user said that there are no tests. */
  check: z.string().nullable(),
  /** Present if the user chose several commands. `check` is then the script that joins them. */
  suites: z.array(z.string()).optional(),
  /** False if Cotal found and verified the command without asking. */
  isChosen: z.boolean(),
  /** What the project's manifests suggested at the time. */
  usualCheck: z.string().optional(),
});
export type PackageAnswer = z.infer<typeof PackageAnswer>;

/** A project has one `setup`, because a worktree has the whole repository. */
const Answers = z.object({ v: z.literal(1), setup: z.string().optional(), packages: z.array(PackageAnswer) });
export type Answers = z.infer<typeof Answers>;

const commandFile = ({ state, space }: Target, name: string): string =>
  installedCommandFile(launcherPaths(state).managed(space), name);
const answersFile = (target: Target): string => join(dirname(commandFile(target, "setup")), "answers.json");

/** A file that cannot be parsed counts as empty, so the user is asked again. */
export function readAnswers(target: Target): Answers {
  return Answers.safeParse(parseJson(readIfThere(answersFile(target)) ?? "")).data ?? { v: 1, packages: [] };
}

/** Replaces the answer for a package. With `answer` undefined, forgets it. */
export function saveAnswer(target: Target, path: string, answer: PackageAnswer | undefined, setup?: string): void {
  const others = readAnswers(target).packages.filter((each) => each.path !== path);
  const answers: Answers = { v: 1, setup, packages: answer === undefined ? others : [...others, answer] };
  writePrivate(answersFile(target), JSON.stringify(answers));
  declareSetup(target, setup);
}

export const commandOf = (script: string, suites?: readonly string[]): TeamCommand => ({
  command: ["sh", "-c", script],
  ...(suites !== undefined && { suites: [...suites] }),
  repeatable: true,
});

function declare(target: Target, name: string, { command, timeout, ...others }: TeamCommand): void {
  const entry = {
    ...(others.suites === undefined && { command }),
    ...others,
    ...(timeout !== undefined && { timeout: `${Math.ceil(timeout / 1000)}s` }),
  };
  writePrivate(commandFile(target, name), JSON.stringify({ commands: { [name]: entry } }));
}

/**
 * Returns the name by which the manager runs a command. Runs with different commands never share a file. With `coverage`
 * false, the manager does not measure which lines the command runs.
 */
export function declareCheck(target: Target, given: TeamCommand, coverage = true): string {
  const command = coverage ? given : { ...given, coverage };
  const name = `do-check-${digestHex(digestOf(JSON.stringify(command))).slice(0, 12)}`;
  declare(target, name, command);
  return name;
}

/** Without a script, the manager infers the setup. A `setup` in `cotal.yaml` comes before either. */
export function declareSetup(target: Target, script: string | undefined): void {
  if (script === undefined) rmSync(commandFile(target, "setup"), { force: true });
  else declare(target, "setup", commandOf(script));
}
