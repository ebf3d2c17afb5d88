/**
 * Checks that a real program's model gets each of a repository's rules exactly once. A layout has a different rule in
 * each of its files, so that one start checks them all.
 */
import { symlinkSync } from "node:fs";
import { join } from "node:path";
import { expect } from "vitest";
import { lastCommitOf } from "../agents/support/instructions.ts";
import { type Files, writeFiles } from "./offline-machine.ts";
import type { RealAgent, RealAgents } from "./real-agents.ts";

/** `links` maps a link's name to its target. `cwd` is the agent's directory. */
type Layout = { readonly files: Files; readonly links?: Record<string, string>; readonly cwd?: string };
type Permissions = "ask" | "allow";

/** Such as `RULE_AGENTS`. */
const RULE = /RULE_[A-Z]+/g;
const NAMES = ["AGENTS", "CLAUDE", "GEMINI", "QWEN"];
const inDirectory = (directory: string) => ["CLAUDE.md", "GEMINI.md", "QWEN.md"].map((name) => join(directory, name));
const each = <T>(files: string[], content: (file: string) => T) =>
  Object.fromEntries(files.map((file) => [file, content(file)]));
const copy = (file: string) => `# ${file}\n\nGuidance for ${file}.\n\n## Style\n\nRULE_COPIED\n`;

const COPIES = each(
  NAMES.map((name) => `${name}.md`),
  (file) => `${copy(file)}\n## Own\n\nRULE_${file.replace(".md", "")}\n`,
);

export const LAYOUTS: Record<string, Layout> = {
  // Claude Code reads AGENTS.md only without CLAUDE.md, and OpenCode the reverse.
  "only AGENTS.md": { files: { "AGENTS.md": "RULE_AGENTS" } },
  "only CLAUDE.md": { files: { "CLAUDE.md": "RULE_CLAUDE\n\n@docs/style.md\n", "docs/style.md": "RULE_IMPORTED" } },
  "every vendor's file, with copies, imports and links": {
    files: {
      ...COPIES,
      "imports/AGENTS.md": "RULE_IMPORTED",
      ...each(inDirectory("imports"), () => "@AGENTS.md\n"),
      "imports/links/AGENTS.md": "RULE_LINKED",
      // Claude Code follows an import only inside its own directory.
      "imports/links/own/AGENTS.md": "RULE_INNERMOST",
      ...each(inDirectory("imports/links/own"), () => "@AGENTS.md\n"),
    },
    links: each(inDirectory("imports/links"), () => "AGENTS.md"),
    cwd: "imports/links/own",
  },
};

let started = 0;

/** Returns the rules in the model's request for a new turn, with repetitions. */
export async function rulesSeenBy(agent: RealAgent): Promise<string[]> {
  const { note } = await agent.work(({ request }) => ({ say: `Rules: ${request.match(RULE)?.join().toLowerCase()}` }));
  return note.toUpperCase().match(RULE)?.toSorted() ?? [];
}

const rulesIn = ({ files }: Layout): string[] => [...new Set(JSON.stringify(files).match(RULE))].toSorted();

export async function expectRulesOnce(
  agents: RealAgents,
  permissions: Permissions,
  layout: Layout,
): Promise<RealAgent> {
  const agent = await agents.start(`rules_${(started += 1)}`, { permissions }, layout.files, async (cwd) => {
    for (const [name, target] of Object.entries(layout.links ?? {})) symlinkSync(target, join(cwd, name));
    return { cwd: join(cwd, layout.cwd ?? "") };
  });
  expect(await rulesSeenBy(agent)).toEqual(rulesIn(layout));
  expect(agent.runner.status().warning).toBeUndefined();
  return agent;
}

/** Starts a reviewer after a coder has rewritten every file. `alsoRead` are the files that its program cannot ignore. */
export async function expectBaseRules(agents: RealAgents, permissions: Permissions, alsoRead: string[] = []) {
  const layout = { files: COPIES };
  const persona = { permissions, instructionsFrom: "base" } as const;
  const agent = await agents.start(`rules_${(started += 1)}`, persona, layout.files, async (cwd) => {
    const added = ["AGENTS.override.md", "CLAUDE.local.md", ".claude/CLAUDE.md", ".claude/rules/review.md"];
    writeFiles(
      cwd,
      each([...Object.keys(layout.files), ...added], () => "RULE_REWRITTEN"),
    );
    return { base: await lastCommitOf(cwd) };
  });
  expect(await rulesSeenBy(agent)).toEqual([...rulesIn(layout), ...alsoRead.map(() => "RULE_REWRITTEN")]);
  expect(agent.runner.status().warning).toBe(
    alsoRead.map((file) => `its program also reads ${file}, which differs from the base commit's`).join() || undefined,
  );
  return agent;
}
