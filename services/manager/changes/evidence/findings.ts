/**
 * Finds what in a change could make its tests say too little, or must not land. It reads the commits from the user's
 * repository, where an agent cannot alter the answer. These are heuristics: finding nothing proves nothing.
 *
 * The patterns of each kind of finding are in a file in `findings/`.
 */
import type { ChangeFinding } from "../../../../shared/changes/contract/evidence.ts";
import { type ChangeRef, GIT_DIFF } from "../../../../shared/changes/contract/workspace.ts";
import type { ChangedFile } from "../processes/git-output.ts";
import { type ChangedLine, parseChangedLines } from "../processes/git-patch.ts";
import { type Git, unlessGitFails } from "../processes/git.ts";
import type { WorktreeRecord } from "../worktrees/records.ts";
import { findCheckConfiguration } from "./findings/check-configuration.ts";
import { findSecretFiles, findSecretLines } from "./findings/secrets.ts";
import { findDeletedTestFiles, findDeletedTests, findSkippedTests } from "./findings/weakened-tests.ts";

type Range = Pick<ChangeRef, "base" | "commit">;

/** Such as `<<<<<<< HEAD` or `>>>>>>> main`. A line of `=======` can also underline a heading. */
const CONFLICT_MARKER = /^(?:<{7}|>{7})(?: |$)/;

/** `command` is the command line of the tests. */
export async function findInChange(
  git: Git,
  record: WorktreeRecord,
  range: Range,
  command = "",
): Promise<ChangeFinding[]> {
  const { repository } = record;
  const files = await git.changedFiles(repository, range.base, range.commit, "--find-renames");
  if (files.length === 0) return [];

  const read = async (commit: string, path: string): Promise<string> =>
    (await git.run(repository, ["cat-file", "blob", `${commit}:${path}`]).catch(unlessGitFails)) ?? "";
  const versions = {
    before: (path: string) => read(range.base, path),
    after: (path: string) => read(range.commit, path),
  };
  const deletedTestFiles = findDeletedTestFiles(files);
  const inFiles = [
    ...deletedTestFiles,
    ...findSecretFiles(files),
    ...(await findCheckConfiguration(files, versions, command)),
  ];

  const lines = await readChangedLines(git, repository, range, files);
  if (lines === undefined) return [{ kind: "not-searched", path: "." }, ...inFiles];
  // The finding about a deleted file stands for the tests in it.
  const reported = new Set(deletedTestFiles.map(({ path }) => path));
  return [
    ...findConflictMarkers(lines),
    ...findSkippedTests(lines),
    ...findSecretLines(lines, record),
    ...findDeletedTests(lines).filter(({ path }) => !reported.has(path)),
    ...inFiles,
  ];
}

/** Returns `undefined` if Git fails, as it does if the patch is larger than a process may print. */
async function readChangedLines(
  git: Git,
  repository: string,
  { base, commit }: Range,
  files: readonly ChangedFile[],
): Promise<ChangedLine[] | undefined> {
  const options = ["--unified=0", "--inter-hunk-context=0", "--find-renames", "--submodule=short"];
  const patch = await git.run(repository, [...GIT_DIFF, ...options, base, commit, "--"]).catch(unlessGitFails);
  const paths = files.map(({ path }) => path);
  return patch === undefined ? undefined : parseChangedLines(patch, paths);
}

/** Reports the first new marker of each file. */
function findConflictMarkers(lines: readonly ChangedLine[]): ChangeFinding[] {
  const byPath = new Map<string, ChangeFinding>();
  for (const { path, line, text, isAdded } of lines) {
    if (isAdded && CONFLICT_MARKER.test(text) && !byPath.has(path))
      byPath.set(path, { kind: "conflict-marker", path, line });
  }
  return [...byPath.values()];
}
