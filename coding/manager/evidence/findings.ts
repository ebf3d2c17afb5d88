/**
 * Finds what in a change could make its tests say too little, or must not land. It reads the commits from the user's
 * repository, where an agent cannot alter the answer. These are heuristics: finding nothing proves nothing.
 *
 * The patterns of each kind of finding are in a file in `findings/`.
 */
import type { ChangeFinding } from "../../contract/evidence.ts";
import { type ChangeRef, GIT_DIFF } from "../../contract/workspace.ts";
import type { ChangedFile } from "../processes/git-output.ts";
import { type ChangedLine, changedLineParser } from "../processes/git-patch.ts";
import { type Git, unlessGitFails } from "../processes/git.ts";
import { type Producer, forEachLine, readTextRange } from "../processes/stream-text.ts";
import type { WorktreeRecord } from "../worktrees/records.ts";
import { findCheckConfiguration } from "./findings/check-configuration.ts";
import { findSecretFiles, findSecretLines, secretDescriber } from "./findings/secrets.ts";
import {
  findDeletedTestFiles,
  findDeletedTests,
  findSkippedTests,
  testLineSelector,
} from "./findings/weakened-tests.ts";

type Range = Pick<ChangeRef, "base" | "commit">;

/** Such as `<<<<<<< HEAD` or `>>>>>>> main`. A line of `=======` can also underline a heading. */
const CONFLICT_MARKER = /^(?:<{7}|>{7})(?: |$)/;
/** Limits the memory for the lines that look like tests, secrets or conflict markers. Other lines are not stored. */
const MAX_SELECTED_LINES = 100_000;
const MAX_MANIFEST_CHARACTERS = 16 * 2 ** 20;

/** `command` is the command line of the tests. */
export async function findInChange(
  git: Git,
  record: WorktreeRecord,
  range: Range,
  command = "",
): Promise<ChangeFinding[]> {
  const { repository } = record;
  if (range.base === range.commit) return [];
  const files = await git.changedFiles(repository, range.base, range.commit, "--find-renames");
  if (files.length === 0) return [];

  const read = async (commit: string, path: string): Promise<string> => {
    const content: Producer = (stream) => git.run(repository, ["cat-file", "blob", `${commit}:${path}`], stream);
    return (await readTextRange(content, 0, MAX_MANIFEST_CHARACTERS).catch(unlessGitFails)) ?? "";
  };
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

  const describeSecret = secretDescriber(record);
  const selectors = [
    testLineSelector(),
    ({ text }: ChangedLine) => CONFLICT_MARKER.test(text),
    ({ text }: ChangedLine) => describeSecret(text) !== undefined,
  ];
  const { lines, isComplete } = await selectChangedLines(git, repository, { ...range, files }, selectors);
  // The finding about a deleted file stands for the tests in it.
  const reported = new Set(deletedTestFiles.map(({ path }) => path));
  return [
    ...findConflictMarkers(lines),
    ...findSkippedTests(lines),
    ...findSecretLines(lines, describeSecret),
    // The rest of an incomplete patch may add a removed test again.
    ...(isComplete
      ? findDeletedTests(lines).filter(({ path }) => !reported.has(path))
      : [{ kind: "not-searched", path: "." } as const]),
    ...inFiles,
  ];
}

type Selection = { readonly lines: readonly ChangedLine[]; readonly isComplete: boolean };

/**
 * Reads every changed line, and returns those that a selector wants. The result is incomplete if one wants too many, or if
 * Git fails, as it does if the patch is larger than a process may print.
 */
async function selectChangedLines(
  git: Git,
  repository: string,
  { base, commit, files }: Range & { readonly files: readonly ChangedFile[] },
  selectors: readonly ((line: ChangedLine) => boolean)[],
): Promise<Selection> {
  const options = ["--unified=0", "--inter-hunk-context=0", "--find-renames", "--submodule=short"];
  const diff: Producer = (stream) => git.run(repository, [...GIT_DIFF, ...options, base, commit, "--"], stream);
  const parse = changedLineParser(files.map(({ path }) => path));
  const searches = selectors.map((wants) => ({ wants, count: 0 }));
  const lines: ChangedLine[] = [];
  let isComplete = true;
  const select = (text: string): void => {
    const line = parse(text);
    if (line === undefined) return;
    // Each selector sees every line, and has its own limit, so that a flood of tests cannot hide a secret.
    const wanting = searches.filter(({ wants }) => wants(line));
    for (const search of wanting) search.count += 1;
    if (wanting.some(({ count }) => count <= MAX_SELECTED_LINES)) lines.push(line);
    else if (wanting.length > 0) isComplete = false;
  };
  await forEachLine(diff, select).catch((thrown: unknown) => {
    unlessGitFails(thrown);
    isComplete = false;
  });
  return { lines, isComplete };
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
