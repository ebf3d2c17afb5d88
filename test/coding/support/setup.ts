/** Runs a project's tests in a worktree whose setup is inferred. */
import { rmSync } from "node:fs";
import { delimiter } from "node:path";
import { execa } from "execa";
import { expect, onTestFinished, vi } from "vitest";
import { findCandidates } from "../../../coding/cli/setup/candidates.ts";
import type { SpawnGoal } from "../../../shared/agents/rows.ts";
import { type Project, buildProject } from "../../support/changes/projects.ts";
import { type Files, git, writeFiles } from "../../support/changes/repository.ts";
import { TESTS_SANDBOX } from "../../agents/support/sandbox.ts";
import { newWorkspace, shell } from "./workspace-fixture.ts";

const GOAL = { caller: { principal: { owner: "owner" } }, args: {} } as SpawnGoal;

export type Sample = Project & {
  /** The user's variables. `PATH` is put first, and `ROOT` stands for the directory that holds the repository. */
  readonly shell?: Readonly<Record<string, string>>;
  /** The declared setup, as a shell script. */
  readonly setup?: string;
  /** More commands for `cotal.yaml`. */
  readonly commands?: object;
  /** Whether `check` is given, instead of detected. */
  readonly isGiven?: boolean;
  /** Matches the steps of the setup. */
  readonly steps?: RegExp;
};

export const SANDBOXES = TESTS_SANDBOX ? [false, true] : [false];

export async function openProject(sample: Sample) {
  const workspace = newWorkspace();
  const { root, repository, worktrees } = workspace;
  onTestFinished(() => void vi.unstubAllEnvs());
  for (const [name, text] of Object.entries(sample.shell ?? {})) {
    const value = text.replaceAll("ROOT", root);
    vi.stubEnv(name, name === "PATH" ? `${value}${delimiter}${process.env["PATH"]}` : value);
  }
  rmSync(repository, { recursive: true });
  const commands = {
    test: shell(sample.check),
    ...(sample.setup && { setup: shell(sample.setup) }),
    ...sample.commands,
  };
  await buildProject(repository, { ...sample, files: { ...sample.files, "cotal.yaml": JSON.stringify({ commands }) } });

  async function createWorktree(name: string, isSandboxed = false) {
    const sandbox = isSandboxed ? {} : undefined;
    const { worktree } = await worktrees.plan(repository, name, undefined, sandbox);
    await worktrees.ensure(worktree, GOAL, sandbox);
    return {
      path: worktree.path,
      /** Commits the files, and returns the result of their check. */
      check: async (files: Files) => {
        writeFiles(worktree.path, files);
        const change = await workspace.diff(name, "fix: add the numbers", { check: "test", squash: true });
        const { tests, setup = [], refusal } = change.evidence ?? {};
        return { ...tests?.after, steps: setup.join("\n"), refusal, files: change.files };
      },
    };
  }
  return { ...workspace, createWorktree };
}

/** Describes everything that a setup must not change: the checkout's files, and Git's settings and hooks. */
export async function fingerprint(repository: string): Promise<string> {
  const script = String.raw`find . .git/config .git/hooks -path ./.git -prune -o ! -type d -exec ls -lid --full-time {} +`;
  return (await execa("sh", ["-c", script], { cwd: repository })).stdout;
}

/** The checkout has the fix while the breaking change is tested, so that a test of the wrong tree would pass. */
export async function expectOwnCodeTested(sample: Sample, sandboxes = SANDBOXES): Promise<void> {
  const { repository, createWorktree } = await openProject(sample);
  if (sample.isGiven !== true) expect(findCandidates(repository).usualCheck).toBe(sample.check);
  for (const isSandboxed of sandboxes) {
    let before = await fingerprint(repository);
    const worktree = await createWorktree(isSandboxed ? "confined" : "free", isSandboxed);
    const fixed = await worktree.check(sample.fix);
    const files = Object.keys(sample.fix).toSorted();
    expect(fixed, `${fixed.reason}: ${fixed.steps} ${fixed.output} ${fixed.refusal?.output}`).toMatchObject({
      status: "passed",
      files,
      refusal: undefined,
    });
    expect(fixed.steps).toMatch(sample.steps ?? /^/);
    expect(await fingerprint(repository)).toBe(before);

    writeFiles(repository, sample.fix);
    before = await fingerprint(repository);
    expect(await worktree.check(sample.breaking)).toMatchObject({ status: "failed" });
    expect(await fingerprint(repository)).toBe(before);
    git(repository, "checkout", "--", ".");
  }
}
