/** How a process turns on the wrappers of `hooks.ts`. An agent's runner needs only this part. */
import { join } from "node:path";
import { formatParameter } from "../../../shared/agents/programs/git-variables.ts";
import { ownGitDirectory, wrapperDirectory } from "../../../services/manager/sandbox/repository.ts";

/** The characters that have a meaning in a pattern of `includeIf`, such as the bracket in `shop[old]/.git`. */
const GLOB_CHARACTER = /[*?[\\]/g;

/** Returns the entry of `GIT_CONFIG_PARAMETERS` that turns the wrappers on, in this worktree and no other repository. */
export function wrappedHooksParameter(worktree: string): string {
  const pattern = ownGitDirectory(worktree).replaceAll(GLOB_CHARACTER, String.raw`\$&`);
  return formatParameter({
    key: `includeIf.gitdir:${pattern}.path`,
    value: join(wrapperDirectory(worktree), "config"),
  });
}
