/** A label starts one run, whether its webhook or the forge's history reports it, and in whichever order. */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from "vitest";
import type { LabelEvent } from "../../../../coding/cli/triggers/added-labels.ts";
import { startCountingLabels } from "../../../../cli/webhooks/triggers/catch-up-state.ts";
import { CatchUp } from "../../../../coding/cli/triggers/catch-up.ts";
import { readDelivery } from "../../../../cli/webhooks/triggers/delivery.ts";
import { ForgeEvent } from "../../../../cli/webhooks/triggers/issue.ts";
import { createStarter } from "../../../../cli/webhooks/triggers/starter.ts";
import type { Trigger } from "../../../../cli/webhooks/triggers/store.ts";
import { ErrorCode, notExecuted } from "../../../../shared/core/contract/errors.ts";

const [REPOSITORY, MINUTE] = ["acme/shop", 60_000];
const URL = `https://example.com/${REPOSITORY}/issues/1`;
const trigger: Trigger = {
  name: "t",
  scheme: "github",
  events: ["issues.labeled"],
  labels: ["agent"],
  senders: ["alice"],
  repositories: [{ name: REPOSITORY }],
  actor: "trigger",
  runsPerHour: 100,
  isTask: false,
  start: { source: "", name: "t.js", input: {} },
};

beforeEach(() => void vi.useFakeTimers({ toFake: ["Date"], now: Math.floor(Date.now() / 1000) * 1000 }));
afterEach(() => void vi.useRealTimers());
const wait = (ms: number): void => void vi.setSystemTime(Date.now() + ms);

function setUp() {
  const target = { state: mkdtempSync(join(tmpdir(), "cotal-catch-up-")), space: "main" };
  onTestFinished(() => rmSync(target.state, { recursive: true }));
  startCountingLabels(target, trigger);
  const faults = { forge: false, host: false, lostAnswer: false };
  const runs = new Map<string, { runId: string; input: unknown; endedAt?: number; isPruned?: true }>();
  const host = {
    start: async ({ key, input }) => {
      if (faults.host) throw notExecuted(ErrorCode.Unavailable, "the host is down");
      const known = runs.get(key);
      if (known && JSON.stringify(known.input) !== JSON.stringify(input)) throw notExecuted(ErrorCode.Conflict, "used");
      runs.set(key, known ?? { runId: key, input });
      if (faults.lostAnswer) throw notExecuted(ErrorCode.DeadlineExceeded, "no answer");
      return { ...runs.get(key), created: known === undefined };
    },
    get: async (runId) => {
      if (runs.get(runId).isPruned) throw notExecuted(ErrorCode.NotFound, "pruned");
      return runs.get(runId);
    },
  };
  const warn = vi.fn<(text: string) => void>();
  let latest: LabelEvent | undefined;
  const readEvents = async (_target, _trigger, { since }) => {
    if (faults.forge) throw new Error("the token is revoked");
    return latest !== undefined && latest.at >= since ? [latest] : [];
  };
  // Each call is a new process, which remembers nothing.
  const start = (...args) => createStarter(target, (_actor, use) => use(host))(...args);
  const catchUp = () => new CatchUp(target, { warn }, { start, readEvents, onStarted: () => undefined });
  const webhook = (action: string, login: string) => {
    const issue = { number: 1, html_url: URL, updated_at: new Date().toISOString(), labels: [{ name: "agent" }] };
    const payload = {
      action,
      label: { name: "agent" },
      issue,
      sender: { login },
      repository: { full_name: REPOSITORY },
    };
    const headers = { "x-github-event": "issues", "x-github-delivery": String(Date.now()) };
    return { payload, headers, body: Buffer.from(JSON.stringify(payload)) };
  };
  return {
    target,
    faults,
    runs,
    warn,
    editIssue: (author = "eve") => {
      wait(MINUTE);
      latest = { ...latest, mayBeEdited: true, issue: { ...latest.issue, author, body: "Edited" } };
    },
    check: () => catchUp().check(trigger, REPOSITORY),
    /** Returns a function that delivers GitHub's webhook. */
    addLabel: (login = "alice") => {
      wait(MINUTE);
      latest = {
        id: Date.now(),
        label: "agent",
        at: Date.now(),
        sender: { login, id: 1, name: "", email: "" },
        issue: { number: 1, title: "Bug", body: "", url: URL, author: "eve", labels: ["agent"] },
        repository: { id: 1, fullName: REPOSITORY, webUrl: "https://example.com/acme/shop" },
      };
      const { headers, body } = webhook("labeled", login);
      return async () => (await start(trigger, readDelivery(trigger, headers, body))).result;
    },
    changeOnGitea: async () => {
      const { payload, ...received } = webhook("label_updated", "alice");
      return (await catchUp().answer(trigger, ForgeEvent.parse(payload), received))?.result;
    },
    endRuns: (fields = {}) => {
      for (const run of runs.values()) Object.assign(run, { endedAt: run.endedAt ?? Date.now() }, fields);
    },
  };
}

test("a label without a webhook starts one run, also if the webhook arrives after that has ended", async () => {
  const { addLabel, check, runs, endRuns } = setUp();
  const deliver = addLabel();
  wait(600 * MINUTE);
  await check();
  expect(await deliver()).toBe("active");
  endRuns();
  await check();
  expect([await deliver(), runs.size]).toEqual(["duplicate", 1]);
  expect([await addLabel()(), runs.size]).toEqual(["started", 2]);
});

test.each([{}, { isPruned: true }])("a label whose webhook started a run %j starts no other", async (fields) => {
  const { addLabel, check, runs, endRuns } = setUp();
  await addLabel()();
  endRuns(fields);
  await check();
  expect(runs.size).toBe(1);
  addLabel();
  await check();
  expect(runs.size).toBe(2);
});

test("a label that was added during the issue's run starts none afterwards", async () => {
  const { addLabel, check, runs, endRuns } = setUp();
  await addLabel()();
  addLabel();
  wait(MINUTE);
  endRuns();
  await check();
  expect(runs.size).toBe(1);
});

test("a stranger's label starts nothing, even when a listed sender then changes another label on Gitea", async () => {
  const { addLabel, check, changeOnGitea, runs } = setUp();
  addLabel("eve");
  await check();
  expect([await changeOnGitea(), runs.size]).toEqual(["unlisted-label", 0]);
  addLabel();
  expect([await changeOnGitea(), await changeOnGitea(), runs.size]).toEqual(["started", "duplicate", 1]);
});

test.each(["host", "lostAnswer"])("after the fault %s, a label is tried until it has its one run", async (fault) => {
  const { addLabel, check, faults, runs } = setUp();
  addLabel();
  faults[fault] = true;
  wait(60 * MINUTE);
  expect(await check()).toBe(false);
  faults[fault] = false;
  wait(60 * MINUTE);
  expect([await check(), await check(), runs.size]).toEqual([true, true, 1]);
});

test("Gitea's webhook waits for a forge that has been read before, and otherwise decides by itself", async () => {
  const { addLabel, check, changeOnGitea, faults, runs } = setUp();
  faults.forge = true;
  expect(await changeOnGitea()).toBeUndefined();
  faults.forge = false;
  await check();
  faults.forge = true;
  addLabel();
  expect(await changeOnGitea()).toBe("pending");
  wait(60 * MINUTE);
  faults.forge = false;
  await check();
  expect(runs.size).toBe(1);
});

test("labels count from when the trigger got its labels and senders", () => {
  const { target } = setUp();
  const first = Date.now();
  wait(MINUTE);
  expect(startCountingLabels(target, { ...trigger, runsPerHour: 1 })).toBe(first);
  expect(startCountingLabels(target, { ...trigger, senders: ["alice", "eve"] })).toBe(first + MINUTE);
});

test("an outsider's issue that was edited after its label starts no run until it is labelled again", async () => {
  const { addLabel, editIssue, changeOnGitea, check, runs, warn } = setUp();
  addLabel();
  editIssue();
  expect([await changeOnGitea(), await check(), runs.size]).toEqual(["edited", true, 0]);
  expect(warn).toHaveBeenCalledWith(expect.stringContaining(`${URL} may have been edited`));
  addLabel();
  await check();
  expect(runs.size).toBe(1);
});

test("an edit does not matter in a listed sender's issue, or once the label has started its run", async () => {
  const { addLabel, editIssue, check, runs, warn, endRuns } = setUp();
  addLabel();
  editIssue("Alice");
  await check();
  editIssue();
  endRuns();
  await check();
  expect([runs.size, warn.mock.calls]).toEqual([1, []]);
});
