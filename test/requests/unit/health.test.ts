/** When a role has a problem, and what callers cannot do to the figures. */
import { expect, test } from "vitest";
import { assess, reportOf } from "../../../services/delivery/requests/health/assess.ts";
import { RequestHistory } from "../../../services/delivery/requests/health/history.ts";
import { AnswerThresholds } from "../../../services/delivery/requests/health/thresholds.ts";
import { roleTelemetry } from "../../../services/delivery/telemetry/roles.ts";
import { createMetrics } from "../../../shared/daemon/process/metrics.ts";

const MINUTE = 60_000;
const NOW = Date.now();
let count = 0;

const rows = (length: number, fields: (index: number) => object) =>
  Array.from({ length }, (_, index) => ({
    id: `req_${(count += 1)}`,
    messageId: `message ${count}`,
    sender: { owner: "o", actor: "a", uid: "u" },
    to: { role: "triage" },
    createdAt: NOW,
    expiresAt: NOW + 60 * MINUTE,
    ...fields(index),
  }));
const ended = (length: number, state: string, minutes: number) =>
  rows(length, () => ({ agent: "o.b", end: { state, at: minutesAgo(minutes) } }));
const minutesAgo = (minutes: number) => NOW - minutes * MINUTE;
const waiting = (length: number, minutes: number, fields = {}) =>
  rows(length, () => ({ createdAt: NOW - minutes * MINUTE, ...fields }));
const invented = (length: number) =>
  rows(length, (index) => ({ to: { role: `invented${index}` }, end: { state: "expired", at: NOW } }));

function assessed(all: ReturnType<typeof rows>, slowSeconds?: string) {
  const history = new RequestHistory();
  // The sweep can pass a row again.
  for (const row of [...all, ...all]) history.addRequest(row.id, row, NOW);
  const answers = AnswerThresholds.optional().parse(slowSeconds) ?? [];
  return assess(history, { stuckMs: 10 * MINUTE, answers }, NOW);
}

test.each([
  ["four failures", ended(4, "failed", 1), []],
  ["five expiries", ended(5, "expired", 1), ["failing"]],
  ["cancellations", ended(50, "cancelled", 1), []],
  [
    "cancellations for lack of an agent",
    rows(5, () => ({ end: { state: "cancelled", at: NOW, wasUnserved: true } })),
    ["failing"],
  ],
  ["failures after many successes", [...ended(10, "failed", 1), ...ended(5000, "answered", 2)], ["failing"]],
  ["successes after many failures", [...ended(11, "answered", 1), ...ended(5000, "failed", 2)], []],
  ["old failures", ended(50, "failed", 61), []],
  ["a short burst", waiting(500, 1), []],
  ["nine that wait", waiting(9, 6), []],
  ["forty that wait", waiting(40, 6), ["backlog"]],
  ["one that waits long", waiting(1, 10), ["stuck"]],
  ["long work", waiting(40, 30, { agent: "o.b" }), []],
  ["work without progress", waiting(1, 61, { agent: "o.b", startedAt: minutesAgo(61) }), ["stalled"]],
  [
    "long work with progress",
    waiting(1, 300, { agent: "o.b", startedAt: minutesAgo(300), activeAt: minutesAgo(9) }),
    [],
  ],
  [
    "work that waits for a person",
    [
      ...waiting(1, 300, { agent: "o.b", startedAt: minutesAgo(300), messageId: "parent" }),
      ...waiting(1, 300, { to: { agent: "local.cli" }, ancestors: [{ sender: "o.a", messageId: "parent" }] }),
    ],
    [],
  ],
  ["work whose agent has stopped", waiting(1, 30, { agent: "o.b", stoppedAt: minutesAgo(10) }), ["stuck"]],
  ["long work whose agent is restarting", waiting(1, 30, { agent: "o.b", stoppedAt: minutesAgo(1) }), []],
  ["a follow-up that has just become due", waiting(1, 30, { thread: "t", dueAt: minutesAgo(1) }), []],
  ["handed-over work that nobody has taken", waiting(1, 30, { isHandedOver: true }), ["stuck"]],
  ["acknowledged notices", waiting(10, 30, { isHandedOver: true, isAcknowledged: true }), []],
  ["expired notices", rows(10, () => ({ isAcknowledged: true, end: { state: "expired", at: NOW } })), []],
  [
    "follow-ups of long work",
    [...waiting(1, 30, { agent: "o.b", thread: "t" }), ...waiting(20, 20, { thread: "t" })],
    [],
  ],
])("a role with %s has the expected problems", (_name, all, expected) => {
  expect(assessed(all).flatMap(({ problems }) => problems)).toEqual(expected);
});

const answeredIn = (length: number, seconds: number, minutesAgo = 1, fields = {}) =>
  rows(length, () => {
    const at = NOW - minutesAgo * MINUTE;
    return { agent: "o.b", createdAt: at - seconds * 1000, end: { state: "answered", at }, ...fields };
  });

test.each([
  ["no threshold", undefined, answeredIn(20, 3000), []],
  ["five late answers", "60", answeredIn(5, 61), ["triage"]],
  ["four late answers", "60", answeredIn(4, 61), []],
  ["answers just in time", "60", answeredIn(20, 60), []],
  ["late answers after many fast ones", "60", [...answeredIn(10, 61), ...answeredIn(500, 1, 2)], ["triage"]],
  ["fast answers after many late ones", "60", [...answeredIn(11, 1), ...answeredIn(500, 61, 2)], []],
  ["work that does not end", "60", [...waiting(10, 2, { agent: "o.b" }), ...answeredIn(500, 1, 3)], ["triage"]],
  ["work that has just begun", "60", [...waiting(50, 0, { agent: "o.b" }), ...answeredIn(5, 61)], ["triage"]],
  ["a longer threshold of its own", "10,triage=100", answeredIn(5, 61), []],
  ["a shorter threshold of its own", "triage=10, 100", answeredIn(5, 61), ["triage"]],
  ["only a publication's threshold", "shop=10", answeredIn(5, 61, 1, { publication: "shop" }), ["shop"]],
])("with %s, the expected recipients are slow", (_name, setting, all, expected) => {
  const slow = assessed(all, setting).filter(({ problems }) => problems.includes("slow"));
  expect(slow.map(({ name }) => name)).toEqual(expected);
});

test.each(["0", "10s", "1.5", "604801", "triage", "triage=", "=5", "a b=5", "5,6", "a=5,a=6", "5,"])(
  "the threshold %s is refused",
  (setting) => expect(AnswerThresholds.safeParse(setting).success).toBe(false),
);

test("invented roles do not hide a real one, and the report counts what it leaves out", () => {
  const all = assessed([...invented(5000), ...ended(5, "failed", 1)]);
  expect(all).toHaveLength(202);
  const { subjects, omitted } = reportOf(all);
  expect(subjects.slice(0, 2)).toMatchObject([{ kind: "other" }, { name: "triage", problems: ["failing"] }]);
  expect(omitted).toEqual({ subjects: 152, withProblems: 0 });
});

function newTelemetry() {
  const metrics = createMetrics({ daemon: "delivery", processMetrics: false });
  return { text: metrics.text, telemetry: roleTelemetry(metrics)("main") };
}

test("invented roles and agents add no series, but a role that an actor has does", async () => {
  const { text, telemetry } = newTelemetry();
  const byName = rows(300, (index) => ({ to: { agent: `o.x${index}` }, end: { state: "failed", at: NOW } }));
  const all = [...invented(300), ...byName];
  telemetry.onRole("triage");
  for (const row of all) telemetry.onEnded(row);
  telemetry.onAssessed(assessed(all), []);
  const roles = new Set((await text()).match(/(?<=role=")[^"]*/g));
  expect([...roles].toSorted()).toEqual(["(by name)", "(unknown)", "triage"]);
});

test("a failing role beyond the limit of label values is still counted", async () => {
  const { text, telemetry } = newTelemetry();
  const healthy = rows(150, (index) => ({
    to: { role: `r${index}` },
    agent: "o.b",
    end: { state: "answered", at: NOW },
  }));
  for (const { to } of [...healthy, { to: { role: "triage" } }]) telemetry.onRole(to.role);
  telemetry.onAssessed(assessed([...ended(5, "failed", 1), ...healthy]), []);
  expect(await text()).toContain('role_problems{space="main",role="other",publication="",reason="failing"} 1');
});

test("usage that is reported after the end is counted once", async () => {
  const { text, telemetry } = newTelemetry();
  const [row] = ended(1, "cancelled", 0);
  const withCost = (amount: number) => ({ ...row, usage: { "o.b": { cost: { amount, currency: "EUR" } } } });
  telemetry.onEnded(withCost(1));
  telemetry.onLateUsage(withCost(1), withCost(3));
  telemetry.onLateUsage(withCost(3), withCost(2));
  expect(await text()).toContain('role_cost_total{space="main",role="triage",publication="",currency="EUR"} 3');
});
