/**
 * Keeps someone else's code away from its reviewer, which holds a model's key.
 *
 * The reviewer gets a checkout of its own, in which that code never ran. It has the unchanged files, and the change is
 * there only as commits and as a diff. So neither `npm test` nor the settings that an agent program loads from its
 * directory run the author's code.
 */
import { existsSync } from "node:fs";
import { join } from "node:path";
import type { Persona } from "../../../../shared/agents/files/persona.ts";
import { GIT_DIFF } from "../../../../shared/changes/contract/workspace.ts";
import { type Tools, addCheckout, discardCheckout } from "../worktrees/checkouts.ts";
import type { WorktreeRecord, WorktreeRecords } from "../worktrees/records.ts";

type Worktrees = { readonly tools: Tools; readonly records: WorktreeRecords };

const DIFF_FILE = "change-under-review.diff";

const READING_RULES: NonNullable<Persona["permissionRules"]> = [
  { decision: "deny", command: "git --output*" },
  { decision: "allow", tool: "read", path: "**" },
  { decision: "allow", tool: "search", path: "**" },
  ...["diff", "log", "show", "status"].map((name) => ({ decision: "allow" as const, command: `git ${name}:*` })),
];

/** Returns where the agents of a worktree work instead, if they must not work in it. */
export function reviewerCopyOf({ path, isForReview, untrusted }: WorktreeRecord): string | undefined {
  return isForReview === true && untrusted !== undefined && untrusted.isAccepted !== true
    ? `${path}+reviewer`
    : undefined;
}

/** Call it within `Worktrees.exclusively`. Safe to repeat. */
export async function ensureReviewerCopy({ tools, records }: Worktrees, record: WorktreeRecord): Promise<void> {
  const path = reviewerCopyOf(record);
  if (path === undefined) return;
  const { repository, branch, start } = record;
  const commit =
    record.reviewed ?? (await tools.git.run(repository, ["rev-parse", "--verify", `refs/heads/${branch}`]));
  if (record.reviewerCopy === commit && existsSync(path)) return;
  const copy = { repository, path };
  records.save(record, { reviewerCopy: undefined });
  await discardCheckout(tools, copy);
  await addCheckout(tools, copy, { commit: start });
  // The reviewer must not take the old version of a file for the new one.
  const changed = await tools.git.changedFiles(repository, start, commit);
  const outdated = changed.filter(({ kind, isRepositoryLink }) => kind !== "added" && !isRepositoryLink);
  const input = [...outdated.map((file) => file.path), DIFF_FILE].join("\0");
  await tools.git.program(path, ["xargs", "-0", "rm", "-rf", "--"], { input }, "rm");
  await tools.git.run(path, [...GIT_DIFF, `--output=${join(path, DIFF_FILE)}`, start, commit, "--"]);
  records.save(record, { reviewerCopy: commit });
}

export async function removeReviewerCopy(tools: Tools, record: WorktreeRecord): Promise<void> {
  const path = reviewerCopyOf(record);
  if (path !== undefined) await discardCheckout(tools, { repository: record.repository, path });
}

/** Tells the reviewer where the change is, and takes away every permission that it has to do more than read unasked. */
export function reviewingPersona(
  persona: Persona,
  { reviewerCopy: commit }: Pick<WorktreeRecord, "reviewerCopy">,
): Persona {
  const { permissions, permissionRules = [], instructions } = persona;
  const notice =
    "You review code that nobody trusts yet. The files that it adds or changes are left out of your directory on purpose. " +
    `Read the change in ${DIFF_FILE} at the root of the repository, and a changed file with: git show ${commit}:PATH\n` +
    "Never check out or run the changed code. Cotal runs it, also with the tests that you attach to your findings.";
  return {
    ...persona,
    instructions: `${instructions}\n\n${notice}`.trim(),
    permissions: permissions === "allow" ? "deny" : permissions,
    permissionRules: [...permissionRules.filter(({ decision }) => decision !== "allow"), ...READING_RULES],
  };
}
