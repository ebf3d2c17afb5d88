/** The manager's use of a real Gitea, with real Git LFS. */
import { readFileSync, renameSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, beforeEach, expect, test, vi } from "vitest";
import { type Gitea, type GiteaUser, PATH_WITH_LFS, TESTS_GITEA, startGitea } from "../../../support/changes/gitea.ts";
import { commitFiles, createRepository, git, writeFiles } from "../../../support/changes/repository.ts";
import { newRoot, openForgeWorkspace } from "../../support/forge-workspace.ts";

let gitea: Gitea;
let alice: GiteaUser, bob: GiteaUser, bot: GiteaUser;

beforeAll(async () => {
  gitea = await startGitea("[api]\nMAX_RESPONSE_ITEMS=2");
  [alice, bob] = [await gitea.addUser("alice"), await gitea.addUser("bob")];
  bot = await gitea.addUser("bot", ["write:repository", "write:issue", "read:user"]);
});
afterAll(() => gitea?.stop());
beforeEach(() => {
  vi.stubEnv("PATH", PATH_WITH_LFS);
  return () => void vi.unstubAllEnvs();
});

const signedIn = ({ token }: GiteaUser): string => gitea.url.replace("//", `//user:${token}@`);

async function download(path: string): Promise<string> {
  return (
    await fetch(`${gitea.url}/api/v1/repos/${path}`, { headers: { authorization: `token ${bob.token}` } })
  ).text();
}

/** Creates a private repository with an LFS file. The bot may write it, and bob read it. */
async function newRepository(owner: string, name: string) {
  const [root, repo] = [newRoot(), `/repos/${owner}/${name}`];
  await alice.api("POST", owner === "alice" ? "/user/repos" : `/orgs/${owner}/repos`, { name, private: true });
  const grant = (user: string, permission: string) => alice.api("PUT", `${repo}/collaborators/${user}`, { permission });
  await grant("bot", "write");
  await grant("bob", "read");
  const seed = join(root, "seed");
  createRepository(seed, { ".gitattributes": "*.bin filter=lfs -text\n", "a.txt": "one\n" });
  git(seed, "lfs", "install", "--local");
  commitFiles(seed, { "old.bin": "old data" });
  git(seed, "remote", "add", "origin", `${signedIn(alice)}/${owner}/${name}.git`);
  git(seed, "push", "-u", "origin", "main");
  await vi.waitFor(() => alice.api("GET", `${repo}/branches/main`), { timeout: 60_000, interval: 300 });
  writeFiles(root, { token: bot.token });
  const settings = { repository: `${gitea.url}/${owner}/${name}.git`, forgeTokenFile: join(root, "token") };
  return { root, repo, seed, grant, settings };
}

test.runIf(TESTS_GITEA)(
  "a pull request has its LFS files, and is followed through checks and a writer's review to its merge",
  async () => {
    const { root, repo, grant, settings } = await newRepository("alice", "shop");
    const { path, check, start, edit, land, feedback, operations } = openForgeWorkspace(root, settings);
    expect(await check({ via: "pr", follow: true })).toMatchObject({ forge: "gitea", warnings: [] });
    await start();
    expect(readFileSync(join(path, "old.bin"), "utf8")).toBe("old data");
    const lfsConfig = `[lfs]\nurl = ${gitea.url}/elsewhere\npushurl = ${gitea.url}/elsewhere\n`;
    const change = await edit({ "a.txt": "two\n", "new.bin": "new data", ".lfsconfig": lfsConfig });
    expect(await land(change, { via: "pr" })).toMatchObject({ url: `${gitea.url}/alice/shop/pulls/1` });
    expect(await download("alice/shop/raw/new.bin?ref=cotal/fix")).toContain("oid sha256:");
    expect(await download("alice/shop/media/new.bin?ref=cotal/fix")).toBe("new data");

    const comments = [{ path: "a.txt", new_position: 1, body: "Make it three" }];
    await bob.api("POST", `${repo}/pulls/1/reviews`, { event: "REQUEST_CHANGES", body: "Almost", comments });
    for (const [context, state] of [
      ["unit", "failure"],
      ["lint", "failure"],
      ["lint", "success"],
    ])
      await alice.api("POST", `${repo}/statuses/${change.commit}`, { context, state, description: "1 != 2" });
    expect(await feedback()).toMatchObject({ items: [{ text: "The check unit failed: 1 != 2" }], ignored: ["bob"] });
    await grant("bob", "write");
    expect((await feedback()).items).toMatchObject([
      { text: "bob writes:\nAlmost" },
      { text: "bob writes about a.txt:1:\nMake it three" },
    ]);

    await land(await edit({ "a.txt": "three\n" }), { via: "pr" });
    await vi.waitFor(
      () => alice.api("POST", `${repo}/pulls/1/merge`, { Do: "squash", delete_branch_after_merge: true }),
      { timeout: 60_000, interval: 500 },
    );
    const { state, commit } = await feedback();
    expect([state, await download(`alice/shop/raw/a.txt?ref=${commit}`)]).toEqual(["merged", "three\n"]);
    expect(await operations.worktrees({ owner: "owner" })).toEqual([]);
  },
);

test.runIf(TESTS_GITEA)(
  "in an organisation, what cannot succeed is refused, and issues are listed and get one comment",
  async () => {
    await alice.api("POST", "/orgs", { username: "acme" });
    const { root, repo, grant, settings } = await newRepository("acme", "shop");
    const { check, perform } = openForgeWorkspace(root, settings);
    await expect(check({ via: "pr", follow: true })).rejects.toThrow("who may write");
    await grant("bot", "read");
    await expect(check({ via: "pr" })).rejects.toThrow("may not push");
    await grant("bot", "admin");
    await alice.api("POST", `${repo}/branch_protections`, { rule_name: "main" });
    await expect(check({})).rejects.toThrow("is protected");
    await check({ via: "pr", follow: true });

    const { id } = (await alice.api("POST", `${repo}/labels`, { name: "for agents", color: "#000000" })) as {
      id: number;
    };
    for (const labels of [[id], [], [id], [id]]) await alice.api("POST", `${repo}/issues`, { title: "Bug", labels });
    const issues = (label: string) => perform({ kind: "issues", args: { label } });
    expect([await issues("for agents"), await issues("unknown")]).toMatchObject([
      { issues: [1, 3, 4].map((number) => ({ number })) },
      { issues: [] },
    ]);
    const comment = (body: string, url?: string) =>
      perform({ kind: "comment", args: { issue: { number: 1, url }, key: "outcome", body } });
    await Promise.all([comment("Open"), comment("Merged", `${gitea.url}/acme/shop/issues/1`)]);
    await expect(comment("Wrong", `${gitea.url}/acme/other/issues/1`)).rejects.toThrow("is not issue 1 of acme/shop");
    expect(await alice.api("GET", `${repo}/issues/1/comments`)).toMatchObject([
      { body: expect.stringMatching(/Merged$/) },
    ]);
  },
);

test.runIf(TESTS_GITEA)(
  "from a user's checkout, LFS files go to the fork, and Git's credential opens one pull request",
  async () => {
    const { root, repo, seed } = await newRepository("alice", "library");
    await bob.api("POST", `${repo}/forks`, {});
    writeFiles(root, { credentials: `${signedIn(bob)}\n` });
    git(seed, "config", "credential.helper", `store --file ${root}/credentials`);
    git(seed, "remote", "set-url", "origin", `${gitea.url}/alice/library.git`);
    git(seed, "remote", "add", "mine", `${gitea.url}/bob/library.git`);
    git(seed, "config", "remote.pushDefault", "mine");
    renameSync(seed, join(root, "repository"));
    const { path, check, start, edit, land, worktrees } = openForgeWorkspace(root);
    await check({ via: "pr", follow: true });
    await start();
    const change = await edit({ "new.bin": "new data" });
    const opened = await land(change, { via: "pr" });
    // The record as a crash before the forge's answer leaves it.
    const record = worktrees.recordAt(path);
    worktrees.records.save(record, { published: { ...record.published, number: undefined } });
    expect(await land(change, { via: "pr" })).toEqual(opened);
    expect(await alice.api("GET", `${repo}/pulls`)).toMatchObject([
      { head: { ref: "cotal/fix", repo: { full_name: "bob/library" } } },
    ]);
    expect(await download("bob/library/media/new.bin?ref=cotal/fix")).toBe("new data");
  },
);
