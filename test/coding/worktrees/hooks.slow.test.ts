/** Hooks in a worktree behave as in the user's own checkout, whether they are files or settings. */
import { execFileSync } from "node:child_process";
import { existsSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, test, vi } from "vitest";
import { worktreeAgentEnvironment } from "../../../coding/manager/worktrees/environment.ts";
import type { SpawnGoal } from "../../../shared/agents/rows.ts";
import { TESTS_SANDBOX } from "../../agents/support/sandbox.ts";
import { commitFiles, createRepository, git, writeFiles } from "../../support/changes/repository.ts";
import { longOnly } from "../../support/harness/long-only.ts";
import { openForgeWorkspace } from "../support/forge-workspace.ts";
import { newRoot } from "../../support/new-root.ts";
import { TESTS_NEW_GIT, useNewGit } from "../support/new-git.ts";

const GOAL = { caller: { principal: { owner: "owner" } }, args: {} } as SpawnGoal;

/** What a project's tests do if they need a repository of their own. */
const CREATE_REPOSITORY = `(
  cd "$(mktemp -d)" && git init -q && touch fixture && git add fixture &&
    git -c user.name=A -c user.email=a@example.com commit -q --no-verify -m Fixture && rm -rf "$PWD"
)`;
const FORMAT_IN_SUBDIRECTORY = "cd web && echo formatted > a.js && git add a.js";

/** The repository's path has characters that mean something to a shell, to a pattern or to `git -c`. */
function project({ sandbox = false } = {}) {
  const root = join(newRoot(), "it's [a]=b");
  createRepository(join(root, "repository"), { "web/a.js": "old\n" });
  writeFiles(root, { "personas/coder.md": `---\nagent: scripted\nsandbox: ${sandbox}\n---` });
  const workspace = openForgeWorkspace(root);
  const { repository, diff, edit } = workspace;
  return {
    ...workspace,
    commit: async () => {
      await diff("fix", undefined, { persona: "coder" });
      return edit({ "web/a.js": "new\n" });
    },
    addRemote: () => {
      git(root, "clone", "--bare", repository, "server.git");
      git(repository, "remote", "add", "origin", join(root, "server.git"));
      return join(root, "server.git");
    },
    settings: () => readFileSync(join(repository, ".git/config"), "utf8"),
  };
}

function hookInFile(repository: string, event: string, script: string): void {
  writeFiles(repository, { [`.git/hooks/${event}`]: `#!/bin/sh\n${script}\n` });
}

function hookInSettings(repository: string, event: string, script: string, name = `own=${event}`): void {
  git(repository, "config", "--add", `hook.${name}.event`, event);
  // Git appends the hook's arguments to the command.
  git(repository, "config", `hook.${name}.command`, `run() {\n${script}\n}; run`);
}

const KINDS = [
  { kind: "a file", addHook: hookInFile, isNewGit: false },
  ...(TESTS_NEW_GIT
    ? [
        ...longOnly([{ kind: "a file, with Git 2.54 or later", addHook: hookInFile, isNewGit: true }]),
        { kind: "a setting", addHook: hookInSettings, isNewGit: true },
      ]
    : []),
];

describe.each(KINDS)("a hook that is $kind", ({ addHook, isNewGit }) => {
  const open = (options = {}) => {
    if (isNewGit) useNewGit();
    return project(options);
  };

  // A sandbox cannot see the libraries of a Git that is installed in a temporary directory.
  test.each(TESTS_SANDBOX && !isNewGit ? [false, true] : [false])(
    "can create a repository and stage a file from a subdirectory (sandbox: %s)",
    async (sandbox) => {
      const { repository, commit, settings } = open({ sandbox });
      addHook(repository, "pre-commit", `${CREATE_REPOSITORY} && ${FORMAT_IN_SUBDIRECTORY}`);
      addHook(repository, "commit-msg", `${CREATE_REPOSITORY} && echo "\nChecked" >> "$1"`);
      const before = settings();
      const change = await commit();
      expect(change.evidence).toMatchObject({ message: "Fix it\n\nChecked" });
      expect([change.files, git(repository, "show", `${change.commit}:web/a.js`)]).toEqual([["web/a.js"], "formatted"]);
      expect(settings()).toBe(before);
    },
  );

  test("has the variables and finds the hooks that it has in the user's checkout, and can refuse", async () => {
    const { root, repository, commit } = open();
    const report = `env | grep -oE '^GIT_(DIR|WORK_TREE|AUTHOR_NAME|EDITOR|PREFIX)=.*' | sort
      git config core.hooksPath; cd "$(git rev-parse --git-path hooks)" && pwd`;
    addHook(repository, "pre-commit", `(${report}) | tee "${root}/seen"; exit 1`);
    expect(() => git(repository, "commit", "--allow-empty", "-m", "Own")).toThrow("GIT_AUTHOR_NAME=Test");
    const inCheckout = readFileSync(join(root, "seen"), "utf8").trim();
    expect((await commit()).evidence?.refusal).toEqual({ of: "files", output: inCheckout, cannotRun: false });
  });

  test("leaves the repository alone when an agent commits, unlike in a plain worktree", async () => {
    const { repository, worktrees, settings } = open();
    addHook(repository, "pre-commit", `${CREATE_REPOSITORY}; ${FORMAT_IN_SUBDIRECTORY}`);
    const before = settings();
    const { worktree } = await worktrees.plan(repository, "fix");
    await worktrees.ensure(worktree, GOAL);
    const commitWith = (env: NodeJS.ProcessEnv): unknown =>
      execFileSync("git", ["commit", "--allow-empty", "-m", "Own"], { cwd: worktree.path, env, stdio: "pipe" });

    commitWith(worktreeAgentEnvironment(process.env, worktree));
    expect([git(worktree.path, "show", "--name-only", "--format="), settings()]).toEqual(["web/a.js", before]);
    expect(() => commitWith(process.env)).toThrow("cannot lock ref");
    expect(git(repository, "config", "core.bare")).toBe("true");
  });

  test("can refuse a push, and gets its arguments and its input", async () => {
    const { repository, commit, land, addRemote, settings } = open();
    const server = addRemote();
    addHook(repository, "pre-push", `${CREATE_REPOSITORY} && echo "$1 $2" && cat; exit 1`);
    const [change, before] = [await commit(), settings()];
    const input = `refs/heads/cotal/fix ${change.commit} refs/heads/cotal/fix ${"0".repeat(40)}`;
    expect(await land(change, { via: "pr" })).toMatchObject({
      hook: "pre-push",
      detail: `the pre-push hook refused the push:\norigin ${server}\n${input}`,
    });
    expect([git(server, "branch", "--list", "cotal/fix"), settings()]).toEqual(["", before]);
    addHook(repository, "pre-push", "true");
    expect(await land(change, { via: "pr" })).toMatchObject({ pushed: { branch: "cotal/fix" } });
  });
});

test.runIf(TESTS_SANDBOX).each([true, false])(
  "only a sandbox keeps a hook from changing the wrappers (%s)",
  async (sandbox) => {
    const { repository, commit } = project({ sandbox });
    hookInFile(repository, "pre-commit", 'touch "$(git rev-parse --git-dir)/cotal-hooks/config"');
    const output = (await commit()).evidence?.refusal?.output ?? "accepted";
    expect(output).toContain(sandbox ? "Read-only" : "accepted");
  },
);

test("a hook that is added or removed during a task applies to the next commit", async () => {
  const { repository, commit } = project();
  const refusal = async () => (await commit()).evidence?.refusal?.output;
  expect(await refusal()).toBeUndefined();
  hookInFile(repository, "pre-commit", "echo first; exit 1");
  expect(await refusal()).toBe("first");
  rmSync(join(repository, ".git/hooks/pre-commit"));
  hookInFile(repository, "commit-msg", "echo second; exit 1");
  expect(await refusal()).toBe("second");
  rmSync(join(repository, ".git/hooks/commit-msg"));
  expect(await refusal()).toBeUndefined();
});

test.runIf(TESTS_NEW_GIT)(
  "hooks in the settings run only for the commit and before the push, without the login",
  async () => {
    useNewGit();
    const { root, repository, commit, land, addRemote } = project();
    addRemote();
    const log = join(root, "log");
    const events = ["pre-commit", "pre-push", "post-checkout", "post-merge", "post-rewrite", "pre-rebase"];
    for (const event of events) hookInSettings(repository, event, `echo "${event} $SSH_AUTH_SOCK" >> "${log}"`);
    hookInSettings(
      repository,
      "reference-transaction",
      `[ -z "$SSH_AUTH_SOCK" ] || echo "ref $SSH_AUTH_SOCK" >> "${log}"`,
    );
    hookInSettings(repository, "pre-push", `echo disabled >> "${log}"`, "off");
    git(repository, "config", "hook.off.enabled", "false");
    vi.stubEnv("SSH_AUTH_SOCK", join(root, "agent"));
    git(repository, "push", "origin", "main:other");
    expect(readFileSync(log, "utf8")).toContain(`ref ${root}/agent`);
    rmSync(log);

    const change = await commit();
    expect(await land(change, { via: "pr" })).toMatchObject({ pushed: { branch: "cotal/fix" } });
    expect(readFileSync(log, "utf8")).toBe("pre-commit \npre-push \n");
    commitFiles(repository, { "b.txt": "" });
    rmSync(log);
    expect([(await land(change)).landed, existsSync(log)]).toEqual([true, false]);
  },
);
