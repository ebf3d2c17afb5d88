/**
 * Creates the branches and records of a group's worktrees from the store. Their directories are checked out and prepared
 * when a step first needs them. Safe to repeat.
 */
import { writeFileSync } from "node:fs";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import type { WorktreeRecord } from "../worktrees/records.ts";
import { confineUntrusted } from "../worktrees/untrusted.ts";
import { type AssignmentHost, withPackFile } from "./context.ts";
import { type Group, type Pack, type StoredWorktree, isUsedBy, unfinishedRuns } from "./rows.ts";

/** Exists in the clone into which a group was restored. See `former-manager.ts`. */
export const restoredRef = ({ location }: Group): string => `refs/cotal/moves/${location.token}`;

/** After a move, this replaces whatever the manager has from an earlier time. Otherwise it adds only what is missing. */
export async function restoreWork(host: AssignmentHost, group: Group): Promise<void> {
  const { worktrees, workspace, state, executor } = host;
  const { git, remotes } = worktrees.tools;
  const { isRestored } = group.location;
  const runs = unfinishedRuns(group);
  const isWanted = (stored: StoredWorktree): boolean => {
    const { record, savedBy, problem } = stored;
    const isHere = worktrees.records.find({ worktree: record.name, run: record.run }).length > 0;
    if (problem === undefined) return !isHere || !isRestored;
    if (!isUsedBy(stored, runs) || (isHere && savedBy === executor.instanceId)) return false;
    throw notExecuted(
      ErrorCode.FailedPrecondition,
      `only the manager ${savedBy} had ${record.name}, because ${problem}`,
    );
  };
  const wanted = (await state.assignments.worktrees(group.id)).filter(isWanted);
  if (isRestored && wanted.length === 0) return;

  await remotes.prepare();
  const pulls = runs.flatMap(({ pull }) => pull ?? []);
  const branches = [...wanted.flatMap(({ pack }) => pack?.branch ?? []), ...pulls.map(({ target }) => target)];
  for (const branch of new Set(branches)) await (await remotes.upstream(workspace, branch)).fetch();
  for (const { number, target } of pulls) await (await remotes.upstream(workspace, target)).fetchPull(number);
  await git.run(workspace, ["update-ref", restoredRef(group), "HEAD"]);
  for (const stored of wanted) {
    if (stored.pack !== undefined) await unpack(host, group.id, stored.pack);
    await restoreWorktree(host, stored);
  }
}

async function unpack(host: AssignmentHost, group: string, pack: Pack): Promise<void> {
  const { git } = host.worktrees.tools;
  await withPackFile(host, async (inputFile) => {
    writeFileSync(inputFile, await host.state.assignments.readPack(group, pack), { mode: 0o600 });
    await git.run(host.workspace, ["index-pack", "--stdin", "--fix-thin", "--strict"], { inputFile });
  });
  // This fails if the forge no longer has the commits that the work started from.
  await git.run(host.workspace, ["rev-list", "--quiet", "--objects", ...pack.heads, "--not", "--remotes"]);
}

async function restoreWorktree(
  { worktrees, workspace }: AssignmentHost,
  { record, tip }: StoredWorktree,
): Promise<void> {
  const { tools, records } = worktrees;
  const { path, repository } = (await worktrees.plan(workspace, record.name, record.run)).worktree;
  // The files to hide are those of this manager's checkout.
  const isSandboxed = record.sandbox !== undefined;
  const risk = record.untrusted?.isAccepted === true ? "accepted" : "confined";
  const untrusted = record.untrusted && (await confineUntrusted(tools, repository, { untrusted: risk, isSandboxed }));
  await worktrees.exclusively(path, async () => {
    const earlier = records.get(path);
    if (earlier !== undefined) {
      await tools.teardowns.require(path);
      await worktrees.removeDirectory(earlier);
      records.forget(path);
    }
    const ref = `refs/heads/${record.branch}`;
    await tools.git.run(repository, tip === undefined ? ["update-ref", "-d", ref] : ["update-ref", ref, tip]);
    const state = tip === undefined ? "deleted" : "disposable";
    const restored: WorktreeRecord = { ...record, v: 1, path, repository, untrusted, state, changedAt: Date.now() };
    records.save(restored, {});
  });
}
