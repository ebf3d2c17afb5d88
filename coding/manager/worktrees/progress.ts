/**
 * Reads what is happening in a run's worktrees, for a person who watches the run.
 *
 * Invariant: it writes nothing, not even Git's index, because an agent or a step is using the worktree.
 */
import { GIT_DIFF, type ProgressArgs, type WorktreeProgress } from "../../contract/workspace.ts";
import { keepStart } from "../../../shared/core/contract/shorten.ts";
import { shellScript } from "../../../shared/core/scripts.ts";
import { liveOutputOf } from "../evidence/live-output.ts";
import { type Git, gitCommand } from "../processes/git.ts";
import { type Producer, readTextRange } from "../processes/stream-text.ts";
import { PATCH_CHARACTERS, baseOf } from "./diff.ts";
import { extraFinder } from "./extra-files.ts";
import type { WorktreeRecord } from "./records.ts";
import type { Worktrees } from "./worktrees.ts";

type Diff = NonNullable<WorktreeProgress["diff"]>;

const MAX_NEW_FILES = 100;

export async function readProgress(
  { records, tools: { git } }: Worktrees,
  { owner, run, diffOf }: ProgressArgs & { readonly owner: string },
): Promise<WorktreeProgress> {
  const own = records.ofRun(run).filter((each) => each.owner === owner && each.state !== "deleted");
  const tests = own.flatMap(({ name, path }) => {
    const output = liveOutputOf(path);
    return output === undefined ? [] : { worktree: name, output };
  });
  const record = own.find(({ name }) => name === diffOf);
  return { tests, diff: record && (await diffSoFar(git, record)) };
}

async function diffSoFar(git: Git, record: WorktreeRecord): Promise<Diff> {
  const { repository, path, branch, state, restoreTo } = record;
  const tip = restoreTo ?? `refs/heads/${branch}`;
  const base = await baseOf(git, record, [tip]);
  // While it is tested, the directory may have other files than the work, all of which is committed then.
  if (state !== "ready" || restoreTo !== undefined)
    return fitted(await startOf((stream) => git.run(repository, [...GIT_DIFF, base, tip, "--"], stream)));

  const settings = ["diff.autoRefreshIndex=false"];
  const edits = await startOf((stream) => git.run(path, [...GIT_DIFF, base, "--"], { ...stream, settings }));
  const findExtra = extraFinder(record);
  const untracked = (await git.untracked(path)).filter((file) => findExtra(file) === undefined);
  // A nested repository is listed as a directory, which Git cannot compare with nothing.
  const newFiles = untracked.filter((file) => !file.endsWith("/")).slice(0, MAX_NEW_FILES);
  const diff = fitted([edits, await diffOfNewFiles(git, path, newFiles)].filter(Boolean).join("\n"));
  return { ...diff, isCut: diff.isCut || newFiles.length < untracked.length };
}

async function diffOfNewFiles(git: Git, path: string, files: readonly string[]): Promise<string | undefined> {
  if (files.length === 0) return undefined;
  const script = "coding/manager/worktrees/scripts/diff-new-files.sh";
  const command = shellScript(script, ...gitCommand(GIT_DIFF, {}));
  return startOf((stream) => git.program(path, command, { ...stream, input: files.join("\0") }, "git diff"));
}

/** Returns an output without its last line break, or enough of it for `fitted` to see that it is too long. */
async function startOf(produce: Producer): Promise<string> {
  const text = await readTextRange(produce, 0, PATCH_CHARACTERS + 2);
  return text.endsWith("\n") ? text.slice(0, -1) : text;
}

const fitted = (text: string): Diff => ({
  text: keepStart(text, PATCH_CHARACTERS),
  isCut: text.length > PATCH_CHARACTERS,
});
