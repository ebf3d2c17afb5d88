/**
 * Copies a worktree's record and commits to the store.
 *
 * Invariants
 * 1. A row names a pack only once that is complete, and a pack is removed only once no row names it.
 * 2. The token is checked between reading and replacing the row, so a former manager cannot overwrite what the present
 *    one has saved. It is checked again afterwards, so whoever takes over later finds what this call has saved.
 * 3. If the work cannot be stored, the row says why, and its task does not move. It never continues from older work.
 */
import { existsSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { isDeepStrictEqual } from "node:util";
import { retry } from "../../../shared/core/async/retry.ts";
import { isConflict, isStoreFull } from "../../../shared/core/broker/errors.ts";
import { type CotalError, toCotalError } from "../../../shared/core/contract/errors.ts";
import { createKeyedQueue } from "../../../shared/core/async/keyed-queue.ts";
import { usesLfs } from "../forge/upstream.ts";
import type { WorktreeRecord } from "../worktrees/records.ts";
import { snapshotProblem, snapshotWork } from "../worktrees/saved-edits.ts";
import { isTransient } from "../../../services/manager/errors.ts";
import type { Claim } from "../host-api.ts";
import { type AssignmentHost, withPackFile } from "./context.ts";
import { type Pack, PortableRecord, type StoredWorktree } from "./rows.ts";

const MIB = 1024 * 1024;
/** A row must fit in one message. */
const MAX_OUTPUTS_BYTES = 64 * 1024;
const BACKOFF = { baseMs: 250, capMs: 5000, jitter: 0.5 };
/** In a diff, the line of a Git LFS pointer that names its content. */
const LFS_POINTER = "^oid sha256:[0-9a-f]{64}$";

/** With `files`, the work includes what is not committed yet. */
export type Scope = "commits" | "files";
type Work = Pick<StoredWorktree, "tip" | "pack" | "problem">;

const oneAtATime = createKeyedQueue();

/** Repeats a request to the store for as long as that is unavailable. */
export function despiteOutages<T>(signal: AbortSignal, request: () => Promise<T>): Promise<T> {
  const retryIf = (error: CotalError): boolean => isTransient(error) || isConflict(error);
  return retry({ retryIf, delay: BACKOFF, signal }, request);
}

/** Returns the worktree on whose branch this one lands, as the task of a plan does. */
export function parentOf({ worktrees }: AssignmentHost, record: WorktreeRecord): WorktreeRecord | undefined {
  if (record.tracksRemote === true) return undefined;
  return worktrees.records.all().find(({ branch, state }) => branch === record.target && state !== "deleted");
}

/** Throws if the group has moved. */
export function saveWorktree(host: AssignmentHost, claim: Claim, path: string, scope: Scope): Promise<void> {
  return oneAtATime(path, () => despiteOutages(host.closing, () => save(host, claim, path, scope)));
}

async function save(host: AssignmentHost, { group, token }: Claim, path: string, scope: Scope): Promise<void> {
  const { assignments } = host.state;
  const record = host.worktrees.recordAt(path);
  const earlier = await assignments.worktree(group, record);
  await assignments.assertCurrent(group, token);
  const oldPack = earlier?.value.pack;
  const work = await storeWork(host, group, record, scope, oldPack).catch((thrown: unknown): Work => {
    host.closing.throwIfAborted();
    if (isTransient(thrown) && !isStoreFull(thrown)) throw thrown;
    return { problem: `the work could not be stored: ${toCotalError(thrown).message}` };
  });
  if (work.problem !== undefined && work.problem !== earlier?.value.problem)
    host.log.warn("A task cannot move to another manager", { run: record.run, problem: work.problem });

  const portable = PortableRecord.parse(hasTooManyOutputs(record) ? { ...record, outputs: [] } : record);
  const stored = { v: 1, savedBy: host.executor.instanceId, record: portable, ...work } as const;
  await assignments.putWorktree(group, stored, earlier?.revision);
  await assignments.assertCurrent(group, token);
  if (oldPack !== undefined && oldPack.id !== work.pack?.id) await assignments.removePack(group, oldPack);
}

const hasTooManyOutputs = ({ outputs = [] }: WorktreeRecord): boolean =>
  Buffer.byteLength(JSON.stringify(outputs)) > MAX_OUTPUTS_BYTES;

async function storeWork(
  host: AssignmentHost,
  group: string,
  record: WorktreeRecord,
  scope: Scope,
  oldPack: Pack | undefined,
): Promise<Work> {
  const { git, remotes } = host.worktrees.tools;
  if (!remotes.isShared(record.repository))
    return { problem: `the worktree ${record.name} belongs to another repository than COTAL_MANAGER_REPOSITORY` };
  const hasFiles = record.state === "ready" && record.restoreTo === undefined && existsSync(join(record.path, ".git"));
  const readsFiles = scope === "files" && hasFiles && record.isForReview !== true;
  // Only the worktree itself is sure to have the objects of uncommitted files.
  const directory = readsFiles ? record.path : record.repository;
  const tip = readsFiles
    ? await snapshotWork(git, record)
    : (record.restoreTo ?? (await git.tipOf(record.repository, record.branch)));
  const problem = readsFiles ? await snapshotProblem(git, record) : undefined;
  if (problem !== undefined) return { tip, problem };
  if (hasTooManyOutputs(record)) return { tip, problem: "the tests create too many files that Git does not ignore" };

  const { start, published = {}, landing, landed } = record;
  const landings = [published.pushing, published.pushed, landing, landed].flatMap((each) => [each?.commit, each?.as]);
  const named = [tip, start, record.reviewed, published.head, published.theirs, ...landings].filter(
    (each) => each !== undefined,
  );
  const heads = await existingCommits(host, directory, named);
  if (oldPack !== undefined && isDeepStrictEqual(oldPack.heads, heads)) return { tip, pack: oldPack };

  if (tip !== undefined && (await changesLfsFiles(host, directory, start, tip)))
    return { tip, problem: "the work changes Git LFS files, which are not stored" };
  const branch = (parentOf(host, record) ?? record).target;
  const onForge = await git.commitOf(record.repository, `refs/remotes/origin/${branch}`);
  const input = `${[...heads, ...(onForge === undefined ? [] : [`^${onForge}`])].join("\n")}\n`;
  return withPackFile(host, async (outputFile) => {
    await git.run(directory, ["pack-objects", "--quiet", "--revs", "--thin", "--stdout"], { input, outputFile });
    if (statSync(outputFile).size > host.maxStoredMib * MIB)
      return { tip, problem: `the work is larger than COTAL_MANAGER_MAX_STORED_MIB (${host.maxStoredMib} MiB)` };
    const chunks = await host.state.assignments.putPack(group, readFileSync(outputFile));
    return { tip, pack: { ...chunks, heads, branch: onForge && branch } };
  });
}

/** A record can name a commit that was never fetched, such as the one that merged its pull request. */
async function existingCommits({ worktrees }: AssignmentHost, directory: string, named: string[]): Promise<string[]> {
  const commits = await worktrees.tools.git.commits(directory, "--no-walk", "--ignore-missing", ...new Set(named));
  return commits.map(({ id }) => id).toSorted();
}

async function changesLfsFiles(host: AssignmentHost, directory: string, from: string, to: string): Promise<boolean> {
  const { git } = host.worktrees.tools;
  if (from === to || !(await usesLfs(git, directory, to))) return false;
  return (await git.changedFiles(directory, from, to, "--diff-filter=AM", "--text", `-G${LFS_POINTER}`)).length > 0;
}
