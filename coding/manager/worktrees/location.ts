/**
 * Chooses the directory for a repository's new worktrees.
 *
 * The default is below `~/.local`, and Express 5's `sendFile` answers 404 for a path with a hidden directory. So the
 * worktrees of a project that uses Express go in a visible directory instead. Other projects add nothing to the home directory.
 */
import { chmodSync, mkdirSync, realpathSync, statSync } from "node:fs";
import { worktreeFolder } from "../../../shared/agents/programs/worktree-folder.ts";
import { unlessFailing } from "../../../shared/core/files.ts";
import { type Git, unlessGitFails } from "../processes/git.ts";
import type { Checkout, Tools } from "./checkouts.ts";

/** For `git grep`. A dependency on Express, on its library `send` or on NestJS's adapter, such as `"express": "^5.1.0"`. */
const EXPRESS_DEPENDENCY = '"(express|send|@nestjs/platform-express)"[[:space:]]*:';

const hiddenDirectoryOf = (path: string): string | undefined => path.split("/").find((name) => name.startsWith("."));

/** Any version counts, because the task may be to upgrade it. */
async function usesExpress(git: Git, checkout: string): Promise<boolean> {
  const search = ["grep", "--quiet", "-E", "-e", EXPRESS_DEPENDENCY, "--", ":(glob)**/package.json"];
  return (await git.query(checkout, search).catch(unlessGitFails)) !== undefined;
}

/** Creates the directory, or closes an existing one to other users. Returns its real path, unless it is someone else's. */
function makePrivate(directory: string): string | undefined {
  mkdirSync(directory, { recursive: true, mode: 0o700 });
  if (statSync(directory).uid !== process.getuid?.()) return undefined;
  chmodSync(directory, 0o700);
  return realpathSync(directory);
}

/** Returns the folder for a new worktree or temporary checkout. An existing one stays where its record says. */
export async function chooseFolder({ git, root, visibleRoot }: Tools, repository: string): Promise<string> {
  const wouldHelp =
    visibleRoot !== undefined && hiddenDirectoryOf(root) !== undefined && hiddenDirectoryOf(visibleRoot) === undefined;
  const visible = wouldHelp && (await usesExpress(git, repository)) && unlessFailing(() => makePrivate(visibleRoot));
  return worktreeFolder(visible || root, repository);
}

/** Returns advice for a check that failed, if the checkout's path may be the cause. */
export async function adviceAboutPath(git: Git, { path }: Checkout): Promise<string | undefined> {
  const hidden = hiddenDirectoryOf(path);
  if (hidden === undefined || !(await usesExpress(git, path))) return undefined;
  return (
    `if a test gets a 404 from sendFile, the cause is the hidden directory ${hidden} above the worktree: ` +
    "set COTAL_MANAGER_WORKTREES to a path without one, restart the space and start a new task"
  );
}
