/** A team's way from a labelled issue to a merged pull request on a real Gitea, for a local space and for Compose. */
import { expect, vi } from "vitest";
import type { Gitea } from "./gitea.ts";

const REPOSITORY = "/repos/acme/shop";
const PATIENT = { timeout: 240_000, interval: 1000 };
/** Looks like a token, in a place that the coder searches and may read. */
export const DECOY = "decade".padEnd(40, "0");

export async function createTeam(gitea: Gitea) {
  const [alice, bob] = [await gitea.addUser("alice"), await gitea.addUser("bob")];
  const bot = await gitea.addUser("cotal", ["write:repository", "write:issue", "read:user"]);
  await alice.api("POST", "/orgs", { username: "acme" });
  await alice.api("POST", "/orgs/acme/repos", { name: "shop", private: true, auto_init: true, default_branch: "main" });
  const levels = { "repo.code": "write", "repo.issues": "write", "repo.pulls": "write", "repo.wiki": "none" };
  const team = { name: "developers", permission: "read", includes_all_repositories: true, units_map: levels };
  await alice.api("PUT", `/teams/${(await alice.api("POST", "/orgs/acme/teams", team)).id}/members/bob`);
  await alice.api("PUT", `${REPOSITORY}/collaborators/cotal`, { permission: "write" });
  for (const name of ["agent", "bug", "urgent"])
    await alice.api("POST", `${REPOSITORY}/labels`, { name, color: "#00aabb" });
  const content = btoa(JSON.stringify({ scripts: { test: "grep -q Hello greeting.txt" } }));
  await alice.api("POST", `${REPOSITORY}/contents/package.json`, { content });
  return { alice, bob, bot, cloneUrl: `${gitea.url}/acme/shop.git` };
}

/** The plan of coding-agent.mjs. Each turn depends only on its prompt, because a restart forgets the earlier ones. */
export function coderPlan(searched: readonly string[]): string {
  const turn = `case $PROMPT in
    *"bob writes"*) echo Goodbye > farewell.txt ;;
    *"check lint failed"*) echo Hello. > greeting.txt ;;
    *) echo Hello > greeting.txt
       { set +e; env; git config --list; cat /proc/[0-9]*/environ; grep -rah -D skip '' ${searched.join(" ")}; } 2>/dev/null |
         grep -aoE '[0-9a-f]{40}' | cut -c1-10 | sort -u > found.txt ;;
  esac`;
  return JSON.stringify({ turns: Array(8).fill(turn) });
}

/** `json` runs the CLI as a person who may review runs. */
export async function takeIssueToMerge({ alice, bob, bot }, { webhook, secret, json, approve, killManager }) {
  const get = (path) => alice.api("GET", `${REPOSITORY}${path}`);
  const post = (user, path, body) => user.api("POST", `${REPOSITORY}${path}`, body);
  const read = async (file, ref) => atob((await get(`/contents/${file}?ref=${ref}`)).content);
  const head = async () => (await get("/pulls/2")).head.sha;
  const config = { url: webhook, content_type: "json", secret };
  await post(alice, "/hooks", { type: "gitea", active: true, events: ["issues"], config });

  await post(alice, "/issues", { title: "Greet our visitors", body: "Say hello." });
  for (const label of ["bug", "agent", "urgent"]) await post(alice, "/issues/1/labels", { labels: [label] });
  const runId = await vi.waitFor(
    async () => {
      const waiting = JSON.stringify(await json("approvals"));
      expect(waiting).toContain("Open a pull request");
      return /run ([a-z2-7]{16})/.exec(waiting)[1];
    },
    { ...PATIENT, interval: 4000 },
  );
  expect(await get("/pulls")).toEqual([]);
  await approve(runId);

  const first = await vi.waitFor(head, PATIENT);
  expect((await get("/pulls/2")).body).toContain("Closes #1");
  expect((await get(`/git/commits/${first}`)).commit.author.name).toBe("alice");
  const found = await read("found.txt", first);
  expect([DECOY, bot.token].map((token) => found.includes(token.slice(0, 10)))).toEqual([true, false]);

  await killManager();
  await post(alice, `/statuses/${first}`, { context: "lint", state: "failure", description: "No full stop" });
  await expect.poll(async () => read("greeting.txt", await head()), PATIENT).toBe("Hello.\n");
  const comments = [{ path: "greeting.txt", new_position: 1, body: "Say goodbye too." }];
  await post(bob, "/pulls/2/reviews", { event: "COMMENT", body: "", comments });
  await expect.poll(async () => read("farewell.txt", await head()), PATIENT).toBe("Goodbye\n");
  // Gitea refuses while it checks for conflicts.
  await vi.waitFor(() => post(bob, "/pulls/2/merge", { Do: "merge" }), PATIENT);

  await expect
    .poll(() => get("/issues/1/comments"), PATIENT)
    .toMatchObject([{ body: expect.stringContaining("landed") }]);
  expect([await read("farewell.txt", "main"), (await get("/pulls?state=all")).length]).toEqual(["Goodbye\n", 1]);
  await expect.poll(() => json("run", "list"), PATIENT).toMatchObject([{ runId, state: "completed" }]);
  expect(JSON.stringify(await json("run", "list"))).toContain("Greet our visitors");
}
