/** What the console says about runs, their steps and schedules. */
import { describe, expect, test } from "vitest";
import { setbackOf } from "../../../console/server/runs/setback.ts";
import { waitsOf } from "../../../console/server/runs/waits.ts";
import { runOfEntry, stepOfEntry } from "../../../console/web/agents/turns.ts";
import { failingStep, placeOf } from "../../../console/web/runs/failure.ts";
import { costText, scheduleStatus, waitText } from "../../../console/web/runs/text.ts";
import { expiry } from "../../../console/web/ui/format.ts";
import { LATEST_DEADLINE } from "../../../shared/checkpoints/contract/deadline.ts";

const step = (kind, fields = {}) => ({ key: `/${kind}#0`, depth: 0, kind, state: "pending", startedAt: 0, ...fields });

describe("the reason for waiting", () => {
  const run = { runId: "r1", startedBy: "me.cli" };
  const ship = step("checkpoint", { name: "ship" });
  const turn = step("turn", { name: "fix", agent: "coder" });
  const question = (runId, endpoint = "workflow") => ({
    id: "q",
    endpoint,
    approval: { details: { runId, step: "ship" } },
  });
  const request = { endpoint: "manager", approval: { source: "agent coder", owner: "me" } };
  const coder = (fields) => [{ name: "coder", owner: "me", ...fields }];
  const reasons = (steps, context = {}, fields = {}) =>
    waitsOf({ ...run, ...fields }, steps, {
      me: "me.cli",
      approvals: [],
      mayApprove: true,
      agents: [],
      ...context,
    }).map(waitText);

  test.each([
    ["Waiting for you: ship · no deadline", ship, { approvals: [question("r1")] }],
    [
      "Waiting for you: ship · no deadline",
      { ...ship, deadline: LATEST_DEADLINE + 1 },
      { approvals: [question("r1")] },
    ],
    ["Waiting for someone else: ship · no deadline", ship, { mayApprove: false }],
    ["Waiting for an answer: ship · no deadline", ship, { approvals: undefined, mayApprove: false }],
    ["Waiting for an answer: ship · no deadline", ship, { approvals: [question("r2"), question("r1", "com.example")] }],
    ["Waiting for you: ask · no deadline", step("ask", { participant: { id: "me.cli" } }), { mayApprove: false }],
    ["Waiting for coder: fix", turn, { agents: coder({ state: "working" }) }],
    ["Waiting for coder: fix (paused)", turn, { agents: coder({ state: "paused" }) }],
    ["Waiting for you: coder asks for permission · no deadline", turn, { agents: coder({}), approvals: [request] }],
    ["Waiting for a message in #ops", step("wait", { input: { event: { event: "message", channel: "ops" } } }), {}],
    ["Waiting for a child run: part", step("child", { name: "part" }), {}],
  ])("%s (%#)", (text, pending, context) => expect(reasons([pending], context)).toEqual([text]));

  test("a permission request has its own deadline, although the turn has none", () => {
    const context = { agents: coder({}), approvals: [{ ...request, deadline: 1e12 }] };
    expect(reasons([turn], context)[0]).toMatch(/asks for permission · expires .*2001/);
  });

  test("another owner's checkpoint waits for someone else", () => {
    expect(reasons([ship], {}, { startedBy: "other.cli" })[0]).toContain("someone else");
  });

  test("what the user must do comes first", () => {
    const budget = { question: { id: "q" } };
    const steps = [step("sleep", { deadline: 1e12 }), { ...ship, deadline: 1e12 }];
    expect(reasons(steps, { approvals: [question("r1")] }, { budget })).toEqual([
      "Waiting for you: the budget needs approval · no deadline",
      expect.stringMatching(/^Waiting for you: ship · expires .*2001/),
      expect.stringMatching(/^Sleeping until .*2001/),
    ]);
  });
});

test("only the placeholder is no deadline", () => {
  expect(expiry(LATEST_DEADLINE)).toBe("no deadline");
  expect(expiry(Date.UTC(2150, 5))).toMatch(/^expires .*2150/);
});

test("an unknown cost is not zero", () => {
  const [usd, eur] = ["USD", "EUR"].map((currency) => ({ cost: { amount: 0.25, currency } }));
  expect(costText(undefined)).toBe("none reported");
  expect(costText({ agents: [{ tokens: 5 }] })).toBe("unknown");
  expect(costText({ agents: [usd, usd, {}] })).toBe("at least 0.50 USD");
  expect(costText({ agents: [usd, eur] })).toBe("0.25 USD + 0.25 EUR");
  expect(costText({ cost: { amount: 0, currency: "USD" }, agents: [] })).toBe("0.00 USD");
});

describe("a failed run", () => {
  const error = { code: "L4000", message: "no such endpoint" };
  const failed = (key, endedAt) => step("call", { key, state: "failed", error, endedAt });

  test("its cause is the last and innermost step with its error", () => {
    const steps = [failed("/call#0", 1), failed("/parallel#0", 3), failed("/parallel#0/b:a/call#0", 2)];
    expect(failingStep({ state: "failed", error }, steps)).toBe(steps[2]);
  });

  test("an error that the program caught is not the cause", () => {
    expect(
      failingStep({ state: "failed", error: { ...error, message: "gave up" } }, [failed("/call#0", 1)]),
    ).toBeUndefined();
    expect(failingStep({ state: "completed", error }, [failed("/call#0", 1)])).toBeUndefined();
  });

  test("a checkpoint that expired is the cause if the run failed on its line", () => {
    const steps = [2, 3].map((line) => step("checkpoint", { state: "ok", setback: "expired", line }));
    expect(failingStep({ state: "failed", error: { code: "L4007", line: 2 } }, steps)).toBe(steps[0]);
  });

  test("its line is in the file that the excerpt names", () => {
    expect(placeOf({ line: 3, frame: "lib/a b.ts:3 | f();\n | ^" })).toEqual({ file: "lib/a b.ts", line: 3 });
    expect(placeOf({ line: 3, frame: "3 | f(a ? b :3 | 4);\n | ^" })).toEqual({ file: "", line: 3 });
    expect(placeOf(error)).toBeUndefined();
  });
});

test.each([
  ["turn", { status: "blocked" }, "blocked"],
  ["checkpoint", { status: "expired" }, "expired"],
  ["checkpoint", { status: "resolved", value: { approved: false } }, "denied"],
  ["call", { status: "blocked" }, undefined],
])("a %s step with the result %j is marked %s", (kind, result, text) => {
  expect(setbackOf(step(kind, { state: "ok", result }))).toBe(text);
});

test.each([
  ["active", { lastRun: { state: "completed" } }],
  ["failing", { lastRun: { state: "failed" } }],
  ["paused", { lastRun: { state: "paused" }, skipped: "the previous run had not ended" }],
  ["skipped", { lastRun: { state: "completed" }, skipped: "its creator was revoked" }],
  ["overdue", { nextAt: 1 }],
  ["ended", { nextAt: undefined }],
  ["unknown", { unread: "no host answered" }],
])("a schedule is %s", (state, fields) => {
  expect(scheduleStatus({ nextAt: 2e6, ...fields }, 1e6).state).toBe(state);
});

test("a prompt belongs to the turn that ended next", () => {
  const entry = (at, text = "turn from run r1: go") => ({ kind: "prompt", at, text });
  const steps = [
    step("turn", { endedAt: 20 }),
    step("turn", { startedAt: 20, endedAt: 40 }),
    step("turn", { startedAt: 41 }),
  ];
  expect([5, 21, 30, 50].map((at) => steps.indexOf(stepOfEntry(entry(at), steps)))).toEqual([0, 1, 1, 2]);
  expect(stepOfEntry(entry(5, "ask from run r1: go"), steps)).toBeUndefined();
  expect(runOfEntry(entry(0))).toBe("r1");
  expect(runOfEntry(entry(0, "dm from bob: turn from run r1: go"))).toBeUndefined();
  expect(runOfEntry({ ...entry(0), kind: "text" })).toBeUndefined();
});
