/**
 * Gives the hooks in a worktree the environment that they have in an ordinary checkout.
 *
 * In a linked worktree, Git exports `GIT_DIR` and an absolute `GIT_INDEX_FILE` to hooks. Every Git command that a hook
 * starts then works on this repository, whatever its directory: `git init` in a test turns the user's checkout into a
 * bare repository, and `git add` in a subdirectory takes that directory for the root.
 *
 * So Git runs each hook through a wrapper that removes those variables. The wrappers are in the worktree's own Git
 * directory, and only a process that has `wrappedHooksParameter` uses them. The user's settings never change. A
 * sandbox can only read the directory, because the Git of an agent outside it may use the settings there.
 *
 * cotal-hooks/
 *   config           settings that replace `core.hooksPath` and each `hook.NAME.command`
 *   environment.sh   restores the ordinary environment
 *   hooks/NAME       the wrapper of each hook that is a file
 */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { singleQuote } from "../../../shared/agents/programs/git-variables.ts";
import { readScript, shellScript } from "../../../shared/core/scripts.ts";
import { wrapperDirectory } from "../../../services/manager/sandbox/repository.ts";
import type { Worktree } from "../../../services/manager/host/worktrees.ts";
import type { ConfiguredHook } from "../processes/configured-hooks.ts";
import { splitFields } from "../processes/git-output.ts";
import { type Git, gitProgram } from "../processes/git.ts";
import { wrappedHooksParameter } from "./hook-settings.ts";

const SCRIPTS = "coding/manager/worktrees/scripts";
/** Such as `pre-commit` or `p4-changelist`, but not `pre-commit.sample`. */
const HOOK_NAME = /^[a-z][a-z\d-]*$/;

/** Writes the wrappers of the hooks that the worktree has now. Call it within `Worktrees.exclusively`. */
export async function wrapHooks(git: Git, { repository, path }: Pick<Worktree, "repository" | "path">): Promise<void> {
  const directory = wrapperDirectory(path);
  const [files, configured] = await Promise.all([listHookFiles(git, path), git.configuredHooks(path)]);
  const config = [
    ...(files.length > 0 ? [`[core]\nhooksPath = ${configQuote(join(directory, "hooks"))}`] : []),
    ...configured.flatMap((hook) => wrappedSetting(directory, hook)),
  ].join("\n");
  if (config === "" && !existsSync(join(directory, "config"))) return;

  const environment = [
    `cotal_parameter=${singleQuote(wrappedHooksParameter(path))}`,
    readScript(`${SCRIPTS}/hook-environment.sh`),
  ].join("\n");
  const wrapper = readScript(`${SCRIPTS}/hook-wrapper.sh`);
  const write = shellScript(`${SCRIPTS}/wrap-hooks.sh`, directory, environment, config, wrapper, ...files);
  // A process that starts in the repository is outside the worktree's sandbox.
  await git.program(repository, write, { worksOn: path }, "preparing the hooks");
}

async function listHookFiles(git: Git, worktree: string): Promise<string[]> {
  const list = shellScript(`${SCRIPTS}/list-hooks.sh`, gitProgram());
  const names = splitFields((await git.program(worktree, list, {}, "listing the hooks")) ?? "");
  return names.filter((name) => HOOK_NAME.test(name));
}

/** Git gives a hook's command to a shell, which can restore the environment first. */
function wrappedSetting(directory: string, { name, command }: ConfiguredHook): string[] {
  if (command === undefined) return [];
  const wrapped = `. ${singleQuote(join(directory, "environment.sh"))}; ${command}`;
  return [`[hook ${configQuote(name)}]\ncommand = ${configQuote(wrapped)}`];
}

/** Quotes a value or the name of a subsection for a file of Git's settings. */
function configQuote(text: string): string {
  const escaped = text.replaceAll("\\", "\\\\").replaceAll('"', '\\"').replaceAll("\n", "\\n");
  return `"${escaped}"`;
}
