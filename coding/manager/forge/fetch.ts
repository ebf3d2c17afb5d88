/** Finds the newest commit of a worktree's target, here or on its remote. */
import { withoutCredential } from "../../forge/address.ts";
import type { Tools } from "../worktrees/checkouts.ts";
import { unlessGitFails } from "../processes/git.ts";
import type { WorktreeRecord } from "../worktrees/records.ts";
import { refusal } from "./settings.ts";
import type { Upstream } from "./upstream.ts";

export async function requireTip({ fetch, url, base }: Upstream): Promise<string> {
  const tip = await fetch();
  if (tip === undefined) throw refusal(`${withoutCredential(url)} has no branch ${base}`, "push it first");
  return tip;
}

/** Returns the commit that a worktree's work belongs on. */
export async function newestOf(
  { git, remotes }: Tools,
  record: Pick<WorktreeRecord, "repository" | "target" | "tracksRemote">,
): Promise<string | undefined> {
  const { repository, target, tracksRemote } = record;
  if (target === undefined || tracksRemote !== true) return git.tipOf(repository, target);
  const tip = await requireTip(await remotes.upstream(repository, target));
  // No task depends on the checkout, so it stays behind if it has work of its own.
  if (remotes.isShared(repository) && (await git.currentBranch(repository)) === target) {
    const merge = ["merge", "--quiet", "--ff-only", "--no-autostash", "--no-overwrite-ignore", tip];
    await git.run(repository, merge, { settings: [`branch.${target}.mergeOptions=`] }).catch(unlessGitFails);
  }
  return tip;
}
