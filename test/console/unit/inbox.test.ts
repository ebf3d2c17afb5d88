/** What the inbox lists, what it counts as unread, and what it says about sources that it could not read. */
import { expect, test } from "vitest";
import { hasFailed, isStuck } from "../../../console/server/api/inbox.ts";
import { ALL, countUnread, marksToAdd } from "../../../console/web/conversations/unread.ts";
import { dismissalMarks, isDismissed } from "../../../console/web/inbox/dismissed.ts";
import { gapsOf } from "../../../console/web/inbox/gaps.ts";
import { groupConcerns } from "../../../console/web/inbox/group.ts";
import { mergeMarks } from "../../../shared/requests/read-marks.ts";

test.each([
  [true, { state: "paused", detail: "possible loop with reviewer" }],
  [true, { state: "restarting" }],
  [true, { state: "working", detail: "retrying after a rate limit" }],
  [true, { state: "working", detail: "a setting is ignored; it has been silent for over 5m" }],
  [true, { state: "idle", pid: 1, detail: "it gave up its last message: its turn failed 3 times" }],
  [true, { state: "waiting", agent: "terminal" }],
  [true, { state: "escalated", ended: {} }],
  [false, { state: "paused", detail: "paused by o.cli" }],
  [false, { state: "working", detail: "a setting is ignored" }],
  [false, { state: "idle", detail: "stopped until its pools have work" }],
  [false, { state: "waiting", agent: "claude" }],
  [false, { state: "stopped", ended: {} }],
])("stuck is %s for an agent with %j", (expected, fields) => {
  expect(isStuck({ name: "coder", ...fields })).toBe(expected);
});

test.each([
  [true, { state: "failed" }],
  [true, { state: "completed", error: { code: "L4104" } }],
  [false, { state: "failed", parent: { run: "p" } }],
  [false, { state: "completed" }],
  [false, { state: "cancelled" }],
])("failed is %s for a run with %j", (expected, fields) => {
  expect(hasFailed({ runId: "r", name: "a.js", ...fields })).toBe(expected);
});

const entry = (to: string, seq: number, fields = {}) => ({ kind: "chat", to, seq, at: seq, isOwn: false, ...fields });
const byName = (marks) => new Map(marks.map((mark) => [mark.name, mark]));
const counts = (entries, marks) =>
  Object.fromEntries(
    [...countUnread(entries, byName(marks))].map(([key, each]) => [key, [each.count, each.addressed.length]]),
  );
const withMark = (marks, entries, target, upToSeq: number) =>
  mergeMarks(
    marks,
    marksToAdd(byName(marks), entries, target, ({ seq }) => seq <= upToSeq),
  );

test("a mark covers one conversation up to its sequence, and never moves back", () => {
  const note = { sender: "alice", text: "@cli" };
  // The first sender's clock is ahead.
  const posts = [entry("a", 1, { at: 99 }), entry("b", 2), entry("a", 3), entry("a", 4, { note })];
  const entries = [...posts, entry("a", 5, { isOwn: true }), entry("a", 1, { kind: "dm", note })];
  expect(counts(entries, [])).toEqual({ "chat a": [3, 1], "chat b": [1, 0], "dm a": [1, 1] });
  const marks = withMark([], entries, { kind: "chat", to: "a" }, 3);
  expect(counts(entries, marks)).toEqual({ "chat a": [1, 1], "chat b": [1, 0], "dm a": [1, 1] });
  expect(withMark(marks, entries, { kind: "chat", to: "a" }, 1)).toEqual(marks);
  expect(counts(entries, withMark(marks, entries, { kind: "chat", to: ALL }, Infinity))).toEqual({ "dm a": [1, 1] });
});

test("messages that are read out of order, or in two browsers, end as one range", () => {
  const target = { kind: "chat", to: "a" };
  const entries = [10, 20, 30, 40].map((seq) => entry("a", seq));
  const read = (...seqs: number[]) => marksToAdd(new Map(), entries, target, ({ seq }) => seqs.includes(seq));

  expect(counts(entries, read(20, 40))).toEqual({ "chat a": [2, 0] });
  expect(mergeMarks(read(20, 40), read(10, 30))).toEqual([
    { name: "chat a", at: 40, ranges: [{ first: 0, last: 40 }] },
  ]);
});

test("a mark does not hide the messages that get its sequences again after a restore", () => {
  const target = { kind: "chat", to: "a" };
  const old = withMark([], [entry("a", 500)], target, 500);
  const [first, second] = [entry("a", 1, { at: 900 }), entry("a", 2, { at: 901 })];
  expect(counts([first], old)).toEqual({ "chat a": [1, 0] });
  expect(counts([first, second], withMark(old, [first], target, 1))).toEqual({ "chat a": [1, 0] });
});

test("a source that failed, was denied, is partial or is still loading is never taken as empty", () => {
  const whole = {
    approvals: { data: [] },
    posts: { data: {} },
    direct: { data: { hasMore: false, messages: [] } },
    sent: { data: { isLoading: false, requests: new Map() } },
    marks: { data: new Map() },
    runs: { data: { isComplete: true } },
    agents: { data: { unreachable: 0 } },
    requests: { data: { gaps: [] } },
    daemons: { data: [] },
    doctor: { data: [] },
  };
  const texts = (change: object) => gapsOf({ ...whole, ...change }).gaps.map(({ text }) => text);
  expect(gapsOf(whole)).toEqual({ gaps: [], isLoading: false });
  for (const [name, source] of Object.entries(whole)) {
    expect(gapsOf({ ...whole, [name]: {} }).isLoading).toBe(true);
    expect(texts({ [name]: { ...source, error: { message: "it is down" } } })).toEqual([
      expect.stringContaining("could not be checked: it is down"),
    ]);
  }
  expect(texts({ runs: { error: { code: "permission-denied" } } })).toEqual([
    "Runs were not checked: you lack the run capability.",
  ]);
  expect(texts({ requests: { data: { gaps: ["it is too old"] } } })).toEqual(["It is too old."]);
  expect(texts({ posts: { data: { unreadable: 1 } } })).toEqual([expect.stringContaining("unreadable")]);
  expect(texts({ agents: { data: { unreachable: 1 } }, runs: { data: { isComplete: false } } })).toHaveLength(2);
});

test("a schedule's failures are one row, apart from its stuck run and another owner's schedule", () => {
  const run = (key: string, owner?: string, hasEnded = true) => ({
    key,
    name: "a.js",
    detail: key,
    hasEnded,
    schedule: owner && { owner, name: "nightly" },
  });
  const rows = groupConcerns([
    run("stuck", "a", false),
    run("new", "a"),
    run("x"),
    run("y"),
    run("other", "b"),
    run("old", "a"),
  ]);
  expect(rows.map(({ key }) => key)).toEqual(["stuck", "new", "x", "y", "other"]);
  expect(rows[1]).toMatchObject({ name: "Schedule nightly", detail: "2 runs went wrong. The latest: new" });
});

test("a dismissal covers a schedule's earlier failures, or a whole long section, but no later failure", () => {
  const failure = (id: number, schedule?: object) => ({ key: `run/${id}`, at: id, hasEnded: true, schedule });
  const nightly = { owner: "a", name: "nightly" };
  const dismissedOf = (rows, dismissed) =>
    rows.map((row) => isDismissed(row, byName(mergeMarks([], dismissalMarks(dismissed)))));

  const rows = [failure(1, nightly), failure(2), failure(3, nightly), failure(4, nightly)];
  expect(dismissedOf(rows, [rows[2]])).toEqual([true, false, true, false]);

  const many = Array.from({ length: 5000 }, (_, id) => failure(id));
  const agent = { key: "agent/a/b/1", at: 1, hasEnded: true };
  expect(dismissedOf([many[0], many[4999], failure(5000), agent], many)).toEqual([true, true, false, false]);
  expect(mergeMarks([], dismissalMarks(many))).toHaveLength(1);
});
