/** The client of the forges' APIs, against the stand-in for GitHub, and the text of a pull request. */
import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { workspaceHandlers } from "../../../../coding/manager/routing/commands.ts";
import { runActor } from "../../../../shared/identity/rows/runs.ts";
import { updateBody, writeBody } from "../../../../coding/manager/forge/body.ts";
import { FORGE_SETTINGS } from "../../../../coding/manager/forge/settings.ts";
import { apiUrl, detectForge } from "../../../../coding/forge/address.ts";
import { readChecks, removalFromMergeQueue } from "../../../../coding/manager/forge/api/checks.ts";
import { readAddedLabels } from "../../../../coding/forge/label-events.ts";
import { remarksOn } from "../../../../coding/manager/forge/api/remarks.ts";
import { writeAccessOf } from "../../../../coding/manager/forge/api/writers.ts";
import { Forge } from "../../../../coding/forge/forge.ts";
import { Api } from "../../../../coding/forge/http.ts";
import { addressOf } from "../../../../shared/workflows/contract/repository-names.ts";
import { type Answer, startGitHub } from "../../support/github.ts";

const author = (login: string, association = "NONE") => ({ author: login, association, isOfficialReviewer: false });
const { signal } = new AbortController();

async function connect(failsIfLimited = false) {
  const github = await startGitHub();
  const waits: number[] = [];
  const clock = { now: () => waits.reduce((sum, ms) => sum + ms, 0), pause: async (ms: number) => void waits.push(ms) };
  const api = new Api({
    url: apiUrl(github.url, "github"),
    authorization: () => `Bearer ${github.token}`,
    ca: github.authority.ca,
    clock,
  });
  const forge = new Forge(
    api,
    "github",
    { site: github.url, owner: "acme", name: "shop", isSsh: false },
    { signal, failsIfLimited },
  );
  return { ...github, forge, seconds: () => waits.map((ms) => Math.floor(ms / 1000)) };
}

test.each([
  ["git@github.com:acme/shop.git", "https://api.github.com"],
  ["ssh://git@ssh.github.com:443/acme/shop", "https://api.github.com"],
  ["https://me:pw@example.com:8443/git/acme/shop.git/", "https://example.com:8443/git/api/v3"],
  ["https://github.com.example.com/acme/shop", "https://github.com.example.com/api/v3"],
  ["/srv/acme/shop.git", undefined],
  ["file:///srv/acme/shop.git", undefined],
])("the API of %s is %s", (remote, api) => {
  const address = addressOf(remote);
  expect(address && [apiUrl(address.site, "github"), address.owner, address.name]).toEqual(
    api && [api, "acme", "shop"],
  );
});

test("the repository's setting refuses a password, without repeating it", () => {
  const { schema } = FORGE_SETTINGS.repository;
  expect(schema.safeParse("https://example.com/acme/{space}.git").success).toBe(true);
  expect(schema.safeParse("https://me:hunter2@example.com/a/b").error?.message).toMatch(/^(?![^]*hunter2)[^]*password/);
});

test("a private authority is trusted only if it is given", async () => {
  const { url, authority } = await startGitHub();
  await expect(detectForge(url, signal)).rejects.toThrow(/certificate/);
  expect(await detectForge(url, signal, authority.ca)).toBe("github");
});

test("issues are read from every page, without pull requests, and a repeated request is conditional", async () => {
  const { forge, add, requests } = await connect();
  for (const number of [5, 4, 3, 2, 1])
    add("/issues", {
      number,
      title: "Bug",
      body: null,
      labels: [{ name: "Agent" }],
      ...(number === 3 && { pull_request: {} }),
    });
  const issues = await forge.issues("agent");
  expect(issues.map(({ number }) => number)).toEqual([1, 2, 4, 5]);
  expect([await forge.issues("agent"), requests.at(-1)?.status]).toEqual([issues, 304]);
});

const secondary = { message: "You have exceeded a secondary rate limit." };
const usedUp = { "x-ratelimit-remaining": "0", "x-ratelimit-reset": "1900", date: new Date(1_000_000).toUTCString() };

test.each<[string, Answer[], number[]]>([
  ["the primary limit's reset", [[403, {}, usedUp]], [901]],
  ["retry-after", [[429, secondary, { "retry-after": "7" }]], [7]],
  [
    "a minute and then two after a secondary limit",
    [
      [403, secondary],
      [429, secondary],
    ],
    [60, 120],
  ],
  ["a server that fails", [[502], [500]], [0, 2]],
])("a request waits for %s", async (_title, answers, expected) => {
  const { forge, faults, seconds } = await connect();
  faults.push(...answers.map((answer) => ({ on: /./, answer })));
  expect([await writeAccessOf(forge, author("writer")), seconds()]).toEqual(["yes", expected]);
});

test("no request is sent during a rate limit, and the limit is not taken for a lack of access", async () => {
  const { forge, faults, requests } = await connect(true);
  faults.push({ on: /./, answer: [403, {}, usedUp] });
  for (const login of ["writer", "reader"])
    await expect(writeAccessOf(forge, author(login))).rejects.toThrow("rate limit lasts until");
  expect(requests).toHaveLength(1);
});

test("a refusal is explained, without the token, and is not repeated", async () => {
  const { forge, faults, token } = await connect();
  const cases: [Answer, string][] = [
    [[401, { message: `Bad ${token}` }], "401: Bad [token]"],
    [
      [403, { message: "Resource not accessible" }, { "x-accepted-github-permissions": "issues=write" }],
      "needs issues=write",
    ],
    [[422, { message: "Validation Failed", errors: [{ field: "head", code: "invalid" }] }], "Failed; head invalid"],
    [[200, Buffer.from("<html>")], "unexpected answer"],
  ];
  for (const [answer, message] of cases) {
    faults.push({ on: /./, answer });
    await expect(forge.repository()).rejects.toThrow(message);
  }
});

test("there is one comment after a lost answer, a redirect and an edit, and another user's marker is ignored", async () => {
  const { forge, faults, add, list } = await connect();
  const [path, marker] = ["/issues/7/comments", "<!-- cotal:outcome -->"];
  for (const login of ["a", "b"]) add(path, { body: marker }, login);
  faults.push(
    { on: /^POST/, answer: [307, {}, { location: "?moved" }] },
    { on: /^POST.*moved/, answer: [502], isPerformed: true },
  );
  expect(await forge.comment(7, "outcome", "Open")).toBe(await forge.comment(7, "outcome", "Merged"));
  expect([faults, list(path).map(({ body }) => body)]).toEqual([[], [marker, marker, `${marker}\nMerged`]]);
});

test.each(["checks", "actions"])(
  "failures are read from statuses and %s, and the log's host gets no token",
  async (source) => {
    const { forge, add, faults, authority } = await connect();
    const storage = await startGitHub(undefined, authority);
    for (const [context, state] of [
      ["fixed", "failure"],
      ["fixed", "success"],
      ["slow", "pending"],
      ["lint", "error"],
    ])
      add("/commits/abc/statuses", { context, state });
    if (source === "actions") faults.push({ on: /check-runs/, answer: [403, { message: "Resource not accessible" }] });
    add("/actions/runs", { id: 90, workflow_id: 1, check_suite_id: 9, conclusion: "failure" });
    for (const conclusion of [null, "skipped", "failure"])
      add(source === "checks" ? "/commits/abc/check-runs" : "/actions/runs/90/jobs", {
        name: "unit",
        conclusion,
        ...(source === "checks" && { app: { slug: "github-actions" }, check_suite: { id: 9 } }),
      });
    faults.push({ on: /logs/, answer: [302, {}, { location: `${storage.url}/log` }] });
    storage.faults.push({
      on: /log/,
      answer: [200, Buffer.from("2026-01-01T00:00:00.1Z 1 != 2\n##[error]exit 1\nCleaning")],
    });
    const { failed } = await readChecks(forge, "abc");
    expect(failed.map(({ name }) => name)).toEqual(["lint", "unit"]);
    expect(await failed[1]?.details()).toMatch(/\n1 != 2\n##\[error\]exit 1$/);
    expect(storage.requests).toMatchObject([{ authorization: undefined }]);
  },
);

/** Each run is of a workflow file, with its conclusion and those of its jobs. `null` is one that has not ended. */
type Run = [file: number, conclusion: string | null, jobs: Record<string, string | null>];

test.each<[string, Run[], string[], string[]?]>([
  ["a job that timed out", [[1, "cancelled", { unit: "cancelled" }]], ["unit"]],
  ["a job that another's failure stopped", [[1, "failure", { unit: "failure", lint: "cancelled" }]], ["unit"]],
  [
    "a job that a newer run replaces",
    [
      [1, "cancelled", { unit: "cancelled" }],
      [1, null, {}],
    ],
    [],
  ],
  [
    "a job that fails because a newer run cancelled the others",
    [
      [1, "cancelled", { unit: "cancelled", all: "failure" }],
      [1, null, { unit: null }],
    ],
    [],
  ],
  [
    "a cancelled job that the newer run does not have",
    [
      [1, "cancelled", { matrix: "cancelled" }],
      [1, "success", { "matrix (20)": "success" }],
    ],
    [],
  ],
  [
    "a failure and then a pass",
    [
      [1, "failure", { unit: "failure" }],
      [1, "success", { unit: "success" }],
    ],
    [],
  ],
  [
    "a pass and then a failure",
    [
      [1, "success", { unit: "success" }],
      [1, "failure", { unit: "failure" }],
    ],
    ["unit"],
  ],
  [
    "one failure for two events",
    [
      [1, "failure", { unit: "failure" }],
      [1, "failure", { unit: "failure" }],
    ],
    ["unit"],
  ],
  [
    "a failure that a later event skips",
    [
      [1, "failure", { unit: "failure" }],
      [1, "skipped", { unit: "skipped" }],
    ],
    ["unit"],
  ],
  [
    "one name in two workflows",
    [
      [1, "failure", { unit: "failure" }],
      [2, "success", { unit: "success" }],
    ],
    ["unit"],
  ],
  [
    "an invalid workflow file",
    [
      [1, "failure", {}],
      [2, "startup_failure", {}],
    ],
    ["1.yml", "2.yml"],
  ],
  ["a run that awaits approval", [[1, "action_required", {}]], [], ["1.yml"]],
])("the checks of %s", async (_title, runs, failing, awaited = []) => {
  const { forge, add } = await connect();
  for (const [suite, [file, conclusion, jobs]] of runs.entries()) {
    const status = conclusion === null ? "queued" : "completed";
    add("/actions/runs", { workflow_id: file, check_suite_id: suite, name: `${file}.yml`, status, conclusion });
    for (const [name, ending] of Object.entries(jobs))
      add("/commits/abc/check-runs", { name, conclusion: ending, check_suite: { id: suite } });
  }
  const { failed, waiting } = await readChecks(forge, "abc");
  expect([failed, waiting].map((checks) => checks.map(({ name }) => name))).toEqual([failing, awaited]);
});

test("a pull request has left the merge queue only while it is open and not queued again", async () => {
  const { forge, add, faults } = await connect();
  const withState = (state: string) => {
    const pull = { number: 1, html_url: "", state, head: {}, base: {} };
    faults.splice(0, 1, { on: /pulls\/1$/, answer: [200, pull] });
    return removalFromMergeQueue(forge, 1);
  };
  add("/issues/1/events", { event: "added_to_merge_queue" });
  const { id } = add("/issues/1/events", { event: "removed_from_merge_queue" });
  expect([await withState("open"), await withState("closed")]).toEqual([id, undefined]);
  add("/issues/1/events", { event: "added_to_merge_queue" });
  expect(await withState("open")).toBeUndefined();
});

test("for a contributor from a fork, the repository's maintainers count as its writers", async () => {
  const { forge, account } = await connect();
  const associations = ["OWNER", "MEMBER", "COLLABORATOR", "CONTRIBUTOR", "NONE"];
  const access = async () =>
    (await Promise.all(associations.map((each) => writeAccessOf(forge, author("ada", each))))).join(" ");
  expect(await access()).toBe("no no no no no");
  account.mayPush = false;
  expect(await access()).toBe("yes yes yes no no");
});

test("a comment has its range, side, hunk and thread, without what was edited after it", async () => {
  const { forge, add } = await connect();
  const at = (minute: number) => ({ updated_at: `2026-01-01T00:0${minute}:00Z` });
  const comment = (fields: object, login: string) => add("/pulls/1/comments", { path: "a.txt", ...fields }, login);
  const { id } = comment({ body: "Unused", line: 3, side: "LEFT", diff_hunk: "-old", ...at(1) }, "lint[bot]");
  comment({ body: "Run my script", in_reply_to_id: id, ...at(9) }, "reader");
  comment({ body: "Shorter", original_start_line: 10, original_line: 14, side: "RIGHT", ...at(2) }, "writer");
  comment(
    { body: "Please fix this", in_reply_to_id: id, line: 3, side: "LEFT", diff_hunk: "-old", ...at(3) },
    "writer",
  );
  expect((await remarksOn(forge, 1)).slice(2)).toMatchObject([
    { location: { lines: { first: 10, last: 14 }, side: "new" }, thread: [] },
    {
      location: { lines: { first: 3, last: 3 }, side: "old", hunk: "-old" },
      thread: [
        { author: "lint[bot]", body: "Unused" },
        { author: "reader", body: undefined },
      ],
    },
  ]);
});

test("pending and dismissed reviews, an approval's text and Cotal's own replies are not feedback", async () => {
  const { forge, add } = await connect();
  for (const state of ["PENDING", "DISMISSED", "APPROVED", "CHANGES_REQUESTED"]) {
    const { id } = add("/pulls/1/reviews", { state, body: state });
    add("/pulls/1/comments", { pull_request_review_id: id, body: `line of ${state}`, path: "a.txt", line: 3 });
  }
  await forge.comment(1, "reply", "Done");
  expect(await remarksOn(forge, 1)).toMatchObject([
    { body: "CHANGES_REQUESTED" },
    { body: "line of APPROVED", location: { path: "a.txt", lines: { first: 3, last: 3 } } },
    { body: "line of CHANGES_REQUESTED" },
  ]);
});

test("the description fills the template, and an update replaces only the evidence and the review", () => {
  const template =
    "\uFEFF---\r\nname: PR\r\n---\r\n<!--\r\n# Summary\r\n-->\r\n## Description\r\n## Testing\r\n- [ ] Done\r\n";
  const body = writeBody(template, {
    summary: "Sum <!-- cotal:evidence -->",
    evidence: "passed",
    review: "fine",
    issue: "Closes #7",
  });
  expect(body).toMatch(
    /^<!--\n# Summary\n-->\n## Description[^]*Sum[^]*## Testing[^]*passed[^]*- \[ \] Done[^]*## Review[^]*Closes #7/,
  );
  expect(updateBody(`Edited\n${body}`, { evidence: "$& FAILED" })).toBe(
    `Edited\n${body.replace("passed", "$$& FAILED").replace("fine", "The latest commit was not reviewed.")}`,
  );
});

test.each(["repository", "feedback", "issues", "comment"])(
  "%s is refused to a run that an agent started",
  async (name) => {
    const caller = { principal: { owner: "owner", actor: runActor("a".repeat(16)) }, uid: "u" };
    const action = { caller, goalId: "g", seq: 1, signal, waitFor: (work: Promise<unknown>) => work };
    const call = (isUsersRun: boolean): unknown => {
      const state = {
        isUsersRun: async () => isUsersRun,
        placement: () => ({ read: async () => undefined }),
        assignments: { of: async () => undefined },
      };
      const fleet = { gather: async () => ({ answers: [], failures: [] }) };
      return workspaceHandlers({ state, fleet } as never)[name]?.({} as never, action as never);
    };
    await expect(call(false)).rejects.toThrow("cannot use the forge");
    // A person's run gets as far as the choice of a manager.
    await expect(call(true)).rejects.toThrow("runs no agents");
  },
);

test("on GitHub, each label's latest addition is read from the issue's events, in answers of limited size", async () => {
  const { forge, add } = await connect();
  const [at, labels] = ["2026-01-01T00:00:00Z", [{ name: "agent" }]];
  const event = (issue: number, kind: string, login: string) =>
    add(`/issues/${issue}/events`, { event: kind, created_at: at, label: labels[0], actor: { login, id: 7 } });
  for (const number of [1, 2, 3, 4]) {
    add("/issues", { number, state: "open", title: "Bug", body: "字".repeat(20_000), labels });
    event(number, "labeled", "alice");
  }
  event(1, "unlabeled", "alice");
  event(1, "labeled", "bob");
  const read = (args: object = {}) => readAddedLabels(forge, { labels: ["Agent"], since: Date.parse(at), ...args });
  const { added, next } = await read();
  expect([added.map(({ sender }) => sender.login), next]).toEqual([["bob", "alice", "alice"], 4]);
  expect(added[0].issue.body).toMatch(/is left out\.\]$/);
  expect(await read({ from: next })).toMatchObject({ added: [{ issue: { number: 4 } }] });
  expect((await read({ since: Date.parse(at) + 1000 })).added).toEqual([]);
});

test("on GitHub, a label says whether its issue's title or body was edited afterwards", async () => {
  const { forge, add, graph, faults } = await connect();
  const [before, at, after] = [1, 2, 3].map((day) => `2026-01-0${day}T00:00:00Z`);
  const labels = [{ name: "agent" }];
  for (const number of [1, 2, 3, 4]) {
    add("/issues", { number, state: "open", title: "Bug", labels, updated_at: number === 1 ? at : after });
    add(`/issues/${number}/events`, {
      event: "labeled",
      created_at: at,
      label: labels[0],
      actor: { login: "a", id: 7 },
    });
  }
  graph.editedAt.set(2, before).set(3, after);
  add("/issues/4/events", { event: "renamed", created_at: after });
  const read = async () =>
    (await readAddedLabels(forge, { labels: ["agent"], since: 0 })).added.map(({ mayBeEdited }) => mayBeEdited);
  expect(await read()).toEqual([false, false, true, true]);
  faults.push({ on: /graphql/, answer: [200, { errors: [{ type: "FORBIDDEN", message: "No" }] }] });
  expect(await read()).toEqual([false, true, true, true]);
});

test("a token that may only read statuses is told what it lacks, and the manual asks for that", async () => {
  const { forge, faults } = await connect();
  const refusal = { message: "Resource not accessible by personal access token" };
  faults.push({ on: /^POST.*statuses/, answer: [403, refusal, { "x-accepted-github-permissions": "statuses=write" }] });
  await expect(forge.setStatus("a".repeat(40), { context: "cotal/review" })).rejects.toMatchObject({
    message: expect.stringContaining("the token needs statuses=write"),
    next: expect.stringContaining("commit statuses"),
  });
  expect(readFileSync("docs/reference/forge.md", "utf8")).toMatch(
    /write access to [a-z, ]+ and commit statuses, and read/,
  );
});
