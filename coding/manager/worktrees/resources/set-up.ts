/** Reserves a worktree's resources before each use, and sets it up if it is new or has been torn down. */
import { isDeepStrictEqual } from "node:util";
import { digestInstalled, editedEntries } from "../../setup/installed.ts";
import { failedSetup, failedSteps } from "../../setup/prepare.ts";
import { SetupError } from "../../waits/registry.ts";
import { type Tools, commandDirectory } from "../checkouts.ts";
import { listExtraFiles } from "../extra-files.ts";
import type { WorktreeRecord, WorktreeRecords } from "../records.ts";

/** The part of `../worktrees.ts` that this needs. */
type Worktrees = {
  readonly tools: Tools;
  readonly records: WorktreeRecords;
  readonly recordAt: (path: string) => WorktreeRecord;
};

/** False after a setup or a teardown that failed or was interrupted, as well as after a teardown that succeeded. */
export const isSetUp = ({ state, needsSetup }: WorktreeRecord): boolean => state === "ready" && needsSetup !== true;

type Request = {
  /** Makes a new checkout `ready`. */
  readonly prepare: (record: WorktreeRecord) => Promise<WorktreeRecord>;
  readonly signal: AbortSignal | undefined;
  /** Whether a workflow's command is about to run, which may need whatever the setup creates. */
  readonly isForCommand: boolean;
};

/** Call this within `exclusively`. */
export async function setUpWorktree(
  worktrees: Worktrees,
  record: WorktreeRecord,
  request: Request,
): Promise<WorktreeRecord> {
  const { waits, teardowns } = worktrees.tools;
  const { path } = record;
  try {
    return await waits.retryingSetup(record, request.signal, () => setUpOnce(worktrees, path, request));
  } catch (thrown) {
    // The record still has `needsSetup`, so the next step tries again.
    if (thrown instanceof SetupError && (await mayAgentRepair(worktrees, path, request)))
      return worktrees.records.save(worktrees.recordAt(path), { setup: failedSteps(thrown) });
    await teardowns.runBriefly(path);
    throw thrown;
  }
}

async function setUpOnce(worktrees: Worktrees, path: string, { prepare, signal }: Request): Promise<WorktreeRecord> {
  const { teardowns } = worktrees.tools;
  // The setup should not find half of what an earlier one created. It gets its chance even if this fails.
  if (!isSetUp(worktrees.recordAt(path))) await teardowns.run(path);
  const record = await reserve(worktrees, worktrees.recordAt(path));
  teardowns.postpone(path);
  if (isSetUp(record)) return record;
  await (record.state === "ready" ? setUpAgain(worktrees, record, signal) : prepare(record));
  return record.needsSetup === true
    ? worktrees.records.save(record, { needsSetup: undefined })
    : worktrees.recordAt(path);
}

/** A run's own work may be what breaks the setup, and an agent can repair that only if it may use the worktree. */
async function mayAgentRepair(worktrees: Worktrees, path: string, { signal, isForCommand }: Request): Promise<boolean> {
  const { state, run, repository, branch, start } = worktrees.recordAt(path);
  if (isForCommand || signal?.aborted === true || state !== "ready" || run === undefined) return false;
  return (await worktrees.tools.git.tipOf(repository, branch)) !== start;
}

async function reserve({ tools, records }: Worktrees, record: WorktreeRecord): Promise<WorktreeRecord> {
  const resources = await tools.reservations.reserve(record);
  if (isDeepStrictEqual(resources, record.resources)) return record;
  // The setup may have written the earlier ports into a file. A record without ports needs no further setup.
  return records.save(record, { resources, ...(record.resources !== undefined && { needsSetup: true }) });
}

/** Runs the command `setup` in a directory that may have uncommitted work, which a first setup would discard. */
async function setUpAgain(
  worktrees: Worktrees,
  record: WorktreeRecord,
  signal: AbortSignal | undefined,
): Promise<void> {
  const { tools } = worktrees;
  const command = tools.commands.find("setup");
  if (command === undefined) return;
  const earlier = await listFiles(worktrees, record);
  const edited = await editedEntries(record);
  const variables = { COTAL_CHECKOUT: record.repository };
  try {
    const result = await tools.commands.run(command, commandDirectory(tools, record), { signal, variables });
    if (!result.ok) throw failedSetup(tools, record, result);
    worktrees.records.save(record, { setup: [command.command.join(" ")] });
  } finally {
    await separateFromWork(worktrees, record, earlier, edited);
  }
}

type Files = { readonly modified: ReadonlySet<string>; readonly untracked: ReadonlySet<string> };

async function listFiles({ tools: { git } }: Worktrees, record: WorktreeRecord): Promise<Files> {
  const modified = await git.list(record.path, ["diff", "-z", "--name-only", "--no-renames", "--ignore-submodules"]);
  return { modified: new Set(modified), untracked: new Set(await listExtraFiles(git, record)) };
}

/** Keeps what the setup wrote out of the change. `edited` are the installed entries that an agent had edited before. */
async function separateFromWork(
  worktrees: Worktrees,
  record: WorktreeRecord,
  earlier: Files,
  edited: readonly string[],
): Promise<void> {
  const now = await listFiles(worktrees, record);
  const modified = [...now.modified].filter((file) => !earlier.modified.has(file));
  const restore = ["checkout-index", "--force", "-z", "--stdin"];
  if (modified.length > 0) await worktrees.tools.git.run(record.path, restore, { input: modified.join("\0") });

  const added = [...now.untracked].filter((entry) => !earlier.untracked.has(entry));
  const copied = [...new Set([...(record.copied ?? []), ...added])];
  const digests = Object.entries(await digestInstalled({ ...record, copied }));
  // An entry without a digest still counts as edited, so the next check installs it from nothing.
  const installed = Object.fromEntries(digests.filter(([entry]) => !edited.includes(entry)));
  worktrees.records.save(record, { copied, installed });
}
