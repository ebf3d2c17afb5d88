/** The commit that lands, in repositories with hooks, signing, submodules, encryption and copied files. */
import { execFileSync, spawn } from "node:child_process";
import { existsSync, lstatSync, readFileSync, rmSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, onTestFinished, test } from "vitest";
import { captureShell, shellFile } from "../../../coding/setup/shell.ts";
import { type Files, commitFiles, createRepository, git, writeFiles } from "../../support/changes/repository.ts";
import { longOnly } from "../../support/harness/long-only.ts";
import { TESTS_SANDBOX } from "../../agents/support/sandbox.ts";
import { newWorkspace, shell } from "../support/workspace-fixture.ts";

const WORK = { "a.txt": "two\n" };

describe.each([false, ...longOnly(TESTS_SANDBOX ? [true] : [])])("with sandbox: %s", (sandbox) => {
  function project(commands: object = {}, files: Files = {}) {
    const workspace = newWorkspace(commands, files);
    const { root, repository, folder, diff } = workspace;
    writeFiles(root, { "personas/coder.md": `---\nagent: scripted\nsandbox: ${sandbox}\n---` });
    const path = join(folder, "fix");
    const start = () => diff("fix", undefined, { persona: "coder" });
    return {
      ...workspace,
      path,
      start,
      /** One round of `cotal do`. */
      commit: async (changed: Files = WORK, message = "fix: it", more = {}) => {
        if (!existsSync(path)) await start();
        writeFiles(path, changed);
        return diff("fix", message, { squash: true, ...more });
      },
      log: (format = "%s") => git(repository, "log", `--format=${format}`, "main"),
      landedFiles: () => git(repository, "show", "--name-only", "--format=", "main").split("\n"),
    };
  }

  test("rounds and the coder's own commits land as one commit, without what was removed again", async () => {
    const { repository, path, commit, land, landedFiles } = project();
    const first = await commit({ "draft.txt": "key" }, "First");
    commitFiles(path, { "b.txt": "" });
    rmSync(join(path, "draft.txt"));
    const change = await commit(WORK, "Second\n\n#12 is fixed.");
    expect(await land(change, { squash: true })).toEqual({ landed: true, commit: change.commit });
    expect(git(repository, "log", "--format=%B", `${first.base}..main`)).toBe("Second\n\n#12 is fixed.");
    expect(landedFiles()).toEqual(["a.txt", "b.txt"]);
  });

  test.each([false, true])("land squashes several commits (the branch has moved: %s)", async (hasMoved) => {
    const { repository, path, start, diff, land } = project({ check: ["true"] });
    await start();
    commitFiles(path, { "b.txt": "" });
    commitFiles(path, WORK);
    const change = await diff("fix");
    const before = hasMoved ? commitFiles(repository, { "c.txt": "" }) : change.base;
    const result = await land(change, { squash: "Both", check: "check" });
    expect(result).toMatchObject({ landed: true, checked: true });
    expect(await land(change, { squash: "Both", check: "check" })).toEqual(result);
    expect([git(repository, "log", "--format=%s", `${before}..main`), existsSync(path)]).toEqual(["Both", false]);
  });

  test("copied files never land, however the coder adds them, and links are copied as files", async () => {
    const setup = shell("echo built > generated.txt; echo installed >> a.txt");
    const { root, repository, path, start, commit, land, landedFiles } = project(
      { setup },
      { ".worktreeinclude": ".env\n" },
    );
    writeFiles(root, { "shared.env": "KEY=1\n" });
    symlinkSync("../shared.env", join(repository, ".env"));
    expect((await start()).files).toEqual([]);
    expect([lstatSync(join(path, ".env")).isFile(), readFileSync(join(path, ".env"), "utf8")]).toEqual([
      true,
      "KEY=1\n",
    ]);
    git(path, "add", "--force", ".env");
    git(path, "commit", "-m", "Add the key");
    const change = await commit({ ".gitignore": "" });
    expect(change.evidence?.findings).toContainEqual({ kind: "left-out", path: ".env" });
    await land(change, { squash: true });
    expect([landedFiles(), existsSync(path)]).toEqual([[".gitignore"], false]);
    expect(git(repository, "log", "--all", "--format=%s", "--", ".env")).toBe("");
  });

  test.each([
    [
      "9",
      ".husky/_",
      {
        ".husky/_/pre-commit": "#!/bin/sh\nsh -e .husky/pre-commit",
        ".husky/_/commit-msg": '#!/bin/sh\nsh -e .husky/commit-msg "$1"',
      },
      "",
    ],
    ["8", ".husky", { ".husky/_/husky.sh": "set -e" }, '. "$(dirname -- "$0")/_/husky.sh"'],
  ])(
    "hooks laid out as by Husky %s see the whole change, and their refusals are told apart",
    async (_, hooksPath, ignored, start) => {
      const { repository, path, commit, diff } = project(
        {},
        {
          ".husky/pre-commit": `#!/bin/sh\n${start}\nif git diff --cached | grep '^+bad'; then exit 1; fi`,
          ".husky/commit-msg": `#!/bin/sh\n${start}\ngrep -q '^fix: ' "$1" || { echo "needs a type"; exit 1; }`,
        },
      );
      writeFiles(repository, { ...ignored, ".husky/_/.gitignore": "*" });
      git(repository, "config", "core.hooksPath", hooksPath);
      expect((await commit(WORK, "It")).evidence?.refusal).toEqual({
        of: "message",
        output: "needs a type",
        cannotRun: false,
      });
      expect((await commit()).evidence).toMatchObject({ message: "fix: it", findings: [] });
      writeFiles(path, { "b.txt": "bad\n" });
      git(path, "add", "b.txt");
      git(path, "commit", "--no-verify", "-m", "Skip the hooks");
      const refused = await commit();
      expect([refused.files, refused.evidence?.refusal]).toMatchObject([
        ["a.txt", "b.txt"],
        { of: "files", output: "+bad" },
      ]);
      expect((await diff("fix", undefined, { reset: refused })).evidence?.refusal).toMatchObject({ of: "files" });
      expect((await commit({ "b.txt": "good\n" })).evidence?.refusal).toBeUndefined();
    },
  );

  test("a hook that formats and then fails is run again, and one that stashes leaves the user's stash alone", async () => {
    const { repository, commit } = project();
    writeFiles(repository, { "a.txt": "mine" });
    git(repository, "stash");
    git(repository, "pack-refs", "--all");
    const stash = git(repository, "stash", "list");
    const backUp = "git stash store -m backup $(git stash create) && git stash drop -q";
    writeFiles(repository, {
      ".git/hooks/pre-commit": `#!/bin/sh -e\n${backUp} || exit 1\ngrep -q TWO a.txt || { echo TWO > a.txt; exit 1; }`,
    });
    const change = await commit();
    expect([change.evidence?.refusal, git(repository, "show", `${change.commit}:a.txt`)]).toEqual([undefined, "TWO"]);
    expect(git(repository, "stash", "list")).toBe(stash);
  });

  test("commits are signed through ssh-agent, which hooks and tests cannot reach", async () => {
    const test = shell('test -z "$SSH_AUTH_SOCK"');
    const { root, repository, commit, land, log } = project({ test });
    const env = { ...process.env, SSH_AUTH_SOCK: join(root, "agent") };
    const agent = spawn("ssh-agent", ["-D", "-a", env.SSH_AUTH_SOCK], { stdio: "ignore" });
    onTestFinished(() => void agent.kill());
    const key = join(root, "key");
    execFileSync("ssh-keygen", ["-q", "-t", "ed25519", "-N", "", "-f", key]);
    const publicKey = readFileSync(`${key}.pub`, "utf8").trim();
    writeFiles(root, { signers: `test@example.com ${publicKey}\n` });
    const settings = {
      "commit.gpgSign": "true",
      "gpg.format": "ssh",
      "user.signingKey": `key::${publicKey}`,
      "gpg.ssh.allowedSignersFile": join(root, "signers"),
    };
    for (const setting of Object.entries(settings)) git(repository, "config", ...setting);
    writeFiles(repository, { ".git/hooks/pre-commit": '#!/bin/sh\ntest -z "$SSH_AUTH_SOCK"' });
    writeFiles("/", { [shellFile(join(root, "data"), "coder")]: JSON.stringify(captureShell(env)) });
    await expect.poll(() => existsSync(env.SSH_AUTH_SOCK)).toBe(true);

    const change = await commit(WORK, "Signed", { check: "test" });
    expect([change.evidence?.refusal, change.evidence?.tests?.after?.status]).toEqual([undefined, "passed"]);
    await expect(land(change, { squash: true })).rejects.toMatchObject({ code: "unauthenticated" });
    execFileSync("ssh-add", ["-q", key], { env });
    expect(await land(change, { squash: true, check: "test" })).toMatchObject({ landed: true, checked: false });
    await land(await commit({ "b.txt": "" }, "Unsigned"), { sign: false });
    expect(log("%s %G? %an").split("\n").slice(0, 2)).toEqual(["Unsigned N Test", "Signed G Test"]);
  });

  test("the files of nested repositories land, whether or not the coder has committed them", async () => {
    const { path, start, commit, land, landedFiles } = project();
    await start();
    createRepository(join(path, "added"), { "a.js": "" });
    git(path, "add", "added");
    git(path, "commit", "-m", "Add a link");
    createRepository(join(path, "new/app"), { "b.js": "" });
    createRepository(join(path, "new/app/inner"), { "c.js": "" });
    git(path, "init", "empty");
    const change = await commit({ "added/later.js": "", "empty/d.js": "" });
    const nested = change.evidence?.findings.flatMap(({ kind, path: at }) => (kind === "nested-repository" ? at : []));
    expect(nested?.toSorted()).toEqual(["added/", "empty/", "new/app/", "new/app/inner/"]);
    await land(change);
    expect(landedFiles()).toEqual(["added/a.js", "added/later.js", "empty/d.js", "new/app/b.js", "new/app/inner/c.js"]);
  });

  test("a submodule may move to a published commit, but not to one that only the worktree has", async () => {
    const { root, repository, path, start, commit } = project();
    createRepository(join(root, "lib"));
    commitFiles(join(root, "lib"), { "newer.txt": "" });
    git(repository, "-c", "protocol.file.allow=always", "submodule", "add", join(root, "lib"));
    git(repository, "commit", "-m", "Add lib");
    await start();
    git(
      join(path, "lib"),
      "-c",
      "user.name=A",
      "-c",
      "user.email=a@example.com",
      "commit",
      "--allow-empty",
      "-m",
      "Own",
    );
    await expect(commit()).rejects.toThrow("the submodule lib has a commit that exists only in this worktree");
    git(join(path, "lib"), "checkout", "HEAD~2");
    expect((await commit()).files).toEqual(["a.txt", "lib"]);
  });

  test("a commit that the user amended away stays out after a conflict", async () => {
    const { repository, path, commit, diff, land } = project();
    commitFiles(repository, { "secret.txt": "", "a.txt": "draft\n" });
    const change = await commit();
    git(repository, "rm", "secret.txt");
    writeFiles(repository, { "a.txt": "final\n" });
    git(repository, "commit", "--all", "--amend", "-m", "Amended");
    expect(await land(change, { squash: true })).toMatchObject({ reason: "conflict" });

    // What earlier copies of `do.js` tell the coder to do.
    git(path, "merge", "--no-commit", "--strategy-option=ours", "main");
    await expect(diff("fix")).rejects.toThrow("would bring back commits that were removed from main");
    git(path, "merge", "--abort");

    const { evidence } = await diff("fix", undefined, { rebase: true });
    expect(evidence).toMatchObject({ conflicts: ["a.txt"], findings: [{ kind: "conflict-marker", path: "a.txt" }] });
    expect(await land(await commit({ "a.txt": "both\n" }), { squash: true })).toMatchObject({ landed: true });
    expect(git(repository, "log", "--format=%s", "main", "--", "secret.txt")).toBe("");
    expect(git(repository, "log", "-2", "--format=%s")).toBe("fix: it\nAmended");
  });

  test("reset discards a reviewer's edits and commits, and moves a change to another worktree", async () => {
    const { repository, path, commit, diff } = project();
    const change = await commit();
    commitFiles(path, { "committed.txt": "" });
    writeFiles(path, { "a.txt": "reviewer\n", "new/b.txt": "" });
    expect(await diff("fix", undefined, { reset: change })).toMatchObject({ commit: change.commit });
    expect(git(path, "status", "--porcelain")).toBe("");
    const base = commitFiles(repository, { "c.txt": "" });
    expect(await diff("next", undefined, { reset: change, rebase: true })).toMatchObject({ base, files: ["a.txt"] });
  });

  test("a new file outside a sparse checkout is tested and lands", async () => {
    const { repository, commit, land, landedFiles } = project(
      { test: shell("cat out/old out/*") },
      { "in/a": "", "out/old": "" },
    );
    git(repository, "sparse-checkout", "set", "in");
    const change = await commit({ "out/new": "new" }, "Add", { check: "test" });
    expect(change.evidence?.tests?.after?.status).toBe("passed");
    expect(await land(change)).toMatchObject({ landed: true });
    expect([landedFiles(), existsSync(join(repository, "out"))]).toEqual([["out/new"], false]);
  });

  test("files of git-crypt are readable in the worktree, and land encrypted", async () => {
    const { repository, commit, land } = project({ test: shell("grep -q plain key.secret") });
    git(repository, "crypt", "init");
    commitFiles(repository, {
      ".gitattributes": "*.secret filter=git-crypt diff=git-crypt\n",
      "key.secret": "plain\n",
    });
    const change = await commit({ "key.secret": "plain, changed\n" }, "Change", { check: "test" });
    expect(change.evidence?.tests).toMatchObject({ before: { status: "passed" }, after: { status: "passed" } });
    await land(change);
    expect(readFileSync(join(repository, "key.secret"), "utf8")).toBe("plain, changed\n");
    expect(git(repository, "cat-file", "blob", "main:key.secret")).toContain("GITCRYPT");
  });
});
