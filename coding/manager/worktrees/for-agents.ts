/** Gives the manager's agents their worktrees. */
import { join, relative } from "node:path";
import type { Persona } from "../../../shared/agents/files/persona.ts";
import type { AgentWorktrees, Workplace, Worktree } from "../../../services/manager/host/worktrees.ts";
import { cloneIdOf } from "../isolation/ownership.ts";
import { reviewerCopyOf, reviewingPersona } from "../isolation/reviewer-copy.ts";
import type { Jobs } from "../jobs.ts";
import { commitSource } from "./base-instructions.ts";
import { settingsOf } from "./environment.ts";
import type { WorktreeRecord } from "./records.ts";
import type { Worktrees } from "./worktrees.ts";

export function agentWorktreesOf(worktrees: Worktrees, { isWorking }: Jobs): AgentWorktrees {
  return {
    isWorking,
    plan: (...args) => worktrees.plan(...args),
    hasDirectory: (...args) => worktrees.hasDirectory(...args),
    ensure: (...args) => worktrees.ensure(...args),
    release: (worktree) => worktrees.release(worktree),
    warningFor: (worktree) => warnIfBehind(worktrees, worktree),
    workplaceOf: (worktree, persona, cwd) => {
      const record = worktrees.records.get(worktree.path);
      const { checkout, ...workplace } = directoryOf(worktree, record, persona, cwd);
      return {
        ...workplace,
        checkout: { ...checkout, untrusted: record?.untrusted },
        group: worktrees.tools.clones && cloneIdOf(checkout.path),
        readBase: record && (() => commitSource(worktrees.tools.git, record.repository, record.start)),
      };
    },
  };
}

/** The reviewer of someone else's code gets neither its directory nor its variables, such as a `PATH` that leads there. */
function directoryOf(
  worktree: Worktree,
  record: WorktreeRecord | undefined,
  persona: Persona,
  cwd: string,
): Workplace & { readonly checkout: Pick<Worktree, "repository" | "path"> } {
  const path = record && reviewerCopyOf(record);
  if (record === undefined || path === undefined)
    return { persona, cwd, checkout: worktree, worktree: record && settingsOf(record) };
  return {
    persona: reviewingPersona(persona, record),
    cwd: join(path, relative(record.path, cwd)),
    checkout: { repository: record.repository, path },
    worktree: settingsOf({ ...record, path, variables: undefined, resources: undefined }),
  };
}

/** Warns if the agent continues on a branch that lacks newer commits. */
async function warnIfBehind(worktrees: Worktrees, { path }: Worktree): Promise<string | undefined> {
  const record = worktrees.records.get(path);
  // The agent has started, so a Git error must not fail the spawn.
  const behind = record && (await worktrees.countBehind(record, `refs/heads/${record.branch}`).catch(() => 0));
  if (record === undefined || behind === 0) return undefined;
  return `the branch ${record.branch} is ${behind} ${behind === 1 ? "commit" : "commits"} behind ${record.target}`;
}
