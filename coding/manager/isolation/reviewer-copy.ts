/**
 * Keeps someone else's code away from its reviewer, which holds a model's key.
 *
 * The reviewer gets a checkout of its own, in which that code never ran, and may only read. The checkout lacks the changed
 * files that could run without the reviewer's asking.
 */
import { existsSync } from "node:fs";
import { join } from "node:path";
import type { Persona } from "../../../shared/agents/files/persona.ts";
import { GIT_DIFF } from "../../contract/workspace.ts";
import { type Tools, addCheckout, discardCheckout } from "../worktrees/checkouts.ts";
import type { WorktreeRecord, WorktreeRecords } from "../worktrees/records.ts";

type Worktrees = { readonly tools: Tools; readonly records: WorktreeRecords };

const DIFF_FILE = "change-under-review.diff";

/** Codex does not ask before a command that only reads, which may be a test. Cotal does not know the other programs. */
const MAY_RUN_UNASKED: readonly Persona["agent"][] = ["codex", "acp", "terminal", "program"];

/** The names of files and directories that an agent program, its launcher or Git loads by itself. */
const LOADED_UNASKED = [
  /^\.(?:agents|claude|codex|cursor|gemini|opencode|qwen)$/i,
  /^(?:\.mcp\.json|opencode\.jsonc?|GEMINI\.md)$/i,
  /^\.env(?:rc|\..*)?$/i,
  /^(?:node_modules|\.?venv|\.npmrc|bunfig\.toml|\.?mise\.toml|\.tool-versions|\.gitattributes)$/i,
];

/**
 * Only `git cat-file` may have any arguments. `git diff` can read any file. Like `log` and `show`, it can also write one with
 * `--output`, which a wildcard can produce from a file's name.
 */
function readingRules(base: string, commit: string): NonNullable<Persona["permissionRules"]> {
  const commands = [`git diff ${base} ${commit}`, `git log ${base}..${commit}`, "git status", "git cat-file blob:*"];
  return [
    { decision: "deny", command: "git --output*" },
    { decision: "allow", tool: "read", path: "**" },
    { decision: "allow", tool: "search", path: "**" },
    ...commands.map((command) => ({ decision: "allow" as const, command })),
  ];
}

/** Returns where the agents of a worktree work instead, if they must not work in it. */
export function reviewerCopyOf({ path, isForReview, untrusted }: WorktreeRecord): string | undefined {
  return isForReview === true && untrusted !== undefined && untrusted.isAccepted !== true
    ? `${path}+reviewer`
    : undefined;
}

/** `personas` are the reviewer's and its fallbacks'. Call it within `Worktrees.exclusively`. Safe to repeat. */
export async function ensureReviewerCopy(
  { tools, records }: Worktrees,
  record: WorktreeRecord,
  personas: readonly Persona[],
): Promise<void> {
  const path = reviewerCopyOf(record);
  if (path === undefined) return;
  const { repository, branch, start, sandbox, shell, untrusted } = record;
  const commit =
    record.reviewed ?? (await tools.git.run(repository, ["rev-parse", "--verify", `refs/heads/${branch}`]));
  if (record.reviewerCopy === commit && existsSync(path)) return;
  const copy = { repository, path, sandbox, shell, untrusted };
  records.save(record, { reviewerCopy: undefined });
  tools.copies.add(copy);
  try {
    await discardCheckout(tools, copy);
    await addCheckout(tools, copy, { commit }, { isReviewerCopy: true });
    const input = [...(await withheldFiles(tools, record, commit, personas)), DIFF_FILE].join("\0");
    await tools.git.program(path, ["xargs", "-0", "rm", "-rf", "--"], { input }, "rm");
    await tools.git.run(path, [...GIT_DIFF, `--output=${join(path, DIFF_FILE)}`, start, commit, "--"]);
  } finally {
    tools.copies.delete(copy);
  }
  records.save(record, { reviewerCopy: commit });
}

async function withheldFiles(
  { git }: Tools,
  { repository, start }: WorktreeRecord,
  commit: string,
  personas: readonly Persona[],
): Promise<string[]> {
  const changed = await git.changedFiles(repository, start, commit);
  const paths = changed.filter(({ kind }) => kind !== "deleted").map(({ path }) => path);
  if (personas.some(({ agent }) => MAY_RUN_UNASKED.includes(agent))) return paths;
  // A link could lead to the reviewer's own secrets.
  const regular = new Set((await git.regularFiles(repository, commit)).map(({ path }) => path));
  return paths.filter((path) => !regular.has(path) || path.split("/").some(isLoadedUnasked));
}

const isLoadedUnasked = (name: string): boolean => LOADED_UNASKED.some((pattern) => pattern.test(name));

export async function removeReviewerCopy(tools: Tools, record: WorktreeRecord): Promise<void> {
  const path = reviewerCopyOf(record);
  if (path !== undefined) await discardCheckout(tools, { repository: record.repository, path });
}

/** Tells the reviewer where the change is, and takes away every permission that it has to do more than read unasked. */
export function reviewingPersona(
  persona: Persona,
  { start, reviewerCopy: commit = "HEAD" }: Pick<WorktreeRecord, "start" | "reviewerCopy">,
): Persona {
  const { permissions, permissionRules = [], instructions } = persona;
  const notice =
    "You review code that nobody trusts yet. Some changed files, such as links and agents' settings, are left out of your directory on purpose. " +
    `Read the change in ${DIFF_FILE} at the root of the repository, and such a file with: git cat-file blob ${commit}:PATH\n` +
    "Use that in place of git show, and run git diff and git log only exactly as your task gives them.\n" +
    "Never check out or run the changed code. Cotal runs it, also with the tests that you attach to your findings.";
  return {
    ...persona,
    instructions: `${instructions}\n\n${notice}`.trim(),
    permissions: permissions === "allow" ? "deny" : permissions,
    preapproved: undefined,
    // The user has not asked for these restrictions, so they do not keep a program of their own from starting.
    programAsks: true,
    permissionRules: [
      ...permissionRules.filter(({ decision }) => decision !== "allow"),
      ...readingRules(start, commit),
    ],
  };
}
