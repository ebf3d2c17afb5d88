/** Commits files that do not come from a checkout's own work, such as a reviewer's test. */
import type { AddedFile } from "../../contract/review.ts";
import type { Git } from "../processes/git.ts";

/**
 * Commits these files without hooks, and checks them out. They pass through Git's index, which refuses a path that leaves
 * the checkout, leads into `.git` or goes through a link.
 */
export async function commitFiles(git: Git, checkout: string, files: readonly AddedFile[]): Promise<void> {
  for (const { path, code } of files) {
    const input = code.endsWith("\n") ? code : `${code}\n`;
    const blob = await git.run(checkout, ["hash-object", "-w", "--stdin"], { input });
    await git.run(checkout, ["update-index", "--add", "--cacheinfo", "100644", blob, path]);
  }
  await git.run(checkout, ["checkout-index", "--force", "--index", "--", ...files.map(({ path }) => path)]);
  await commitIndex(git, checkout);
}

/** Commits these files as another commit has them. */
export async function commitFilesOf(
  git: Git,
  checkout: string,
  commit: string,
  paths: readonly string[],
): Promise<void> {
  const input = paths.map((path) => `:(literal)${path}`).join("\0");
  await git.run(checkout, ["checkout", "--quiet", commit, "--pathspec-from-file=-", "--pathspec-file-nul"], { input });
  await commitIndex(git, checkout);
}

async function commitIndex(git: Git, checkout: string): Promise<void> {
  const commit = ["commit", "--quiet", "--allow-empty", "--message=Add tests"];
  await git.run(checkout, commit, { settings: await git.identity(checkout) });
}
