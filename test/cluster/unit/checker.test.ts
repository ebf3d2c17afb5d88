/** Plants one violation at a time in a history that is otherwise correct. */
import { describe, expect, test } from "vitest";
import { seeded } from "../../support/random/seeded.ts";
import { checkHistory } from "../support/checker.ts";
import { faultName, namedFault, randomFaults } from "../support/faults.ts";
import {
  EVERYDAY_KINDS,
  type EventBody,
  type History,
  type HistoryEvent,
  WORK_KINDS,
  type WorkKind,
  operationsOf,
} from "../support/history.ts";
import { longestStandstill, steadyMs } from "../support/progress.ts";
import { type HostName, type MachineName, machinesExcept } from "../support/topology.ts";

const event = (second: number, body: EventBody, machine: HostName = "a"): HistoryEvent => ({
  ...body,
  machine,
  at: second * 1000,
});
const rulesBrokenBy = (...histories: History[]): string[] => checkHistory(histories.flat()).map(({ rule }) => rule);
const without = (history: History, ...types: EventBody["type"][]): History =>
  history.filter(({ type }) => !types.includes(type));

/** Work that succeeds at once. */
function work(kind: WorkKind, second = 0, machine: HostName = "a", id = "x"): History {
  const recipients = kind === "post" || kind === "dm" ? machinesExcept(machine) : [];
  const handlers = recipients.length > 0 ? recipients : [machine];
  return [
    event(second, { type: "begun", id, kind, recipients }, machine),
    event(second, { type: "acknowledged", id, ref: id }, machine),
    ...handlers.map((on, index) => event(second, { type: "effect", id, key: id, attempt: index + 1, pid: index }, on)),
    event(second, { type: "succeeded", id, result: "first" }, machine),
    event(1000, { type: "read-back", id, results: ["first"] }, machine),
  ];
}

/** Machine c is dead from second 100 to 200. The others do all kinds of work at second 110, and `late` at `second`. */
function outage(late?: WorkKind, second = 0): History {
  const workOnA = WORK_KINDS.flatMap((kind) => work(kind, 110, "a", `${kind}-a`));
  const workOnB = WORK_KINDS.flatMap((kind) => work(kind, kind === late ? second : 110, "b", `${kind}-b`));
  return [
    event(100, { type: "fault", fault: namedFault("kill:machine:c") }, "c"),
    ...workOnA,
    ...workOnB,
    event(200, { type: "healed" }, "c"),
    event(210, { type: "recovered" }, "c"),
  ];
}

function failedRun(second: number, outcome: string): History {
  return [
    ...without(work("run", second), "succeeded"),
    event(second, { type: "failed", id: "x", outcome, message: "" }),
  ];
}

test.each([
  ["is read again by a returning actor after a broker's loss", {}, []],
  ["was read long before that loss", { second: 80 }, ["repeated"]],
  ["is read again although no broker was lost", { fault: "kill:auth:c" }, ["repeated"]],
  ["is read again with another id", { key: "y" }, ["repeated"]],
  ["is read again from an inbox that was awake", { kind: "dm" }, ["repeated"]],
  ["is read again from an awake inbox with one replica", { kind: "dm", hasOneReplica: true }, []],
])("a message that %s", (_, change, expected) => {
  const { kind = "return", second = 99, fault = "kill:machine:c", key = "x", hasOneReplica = false } = change;
  const history = [
    ...work(kind, second),
    event(100, { type: "fault", fault: namedFault(fault) }, "c"),
    event(120, { type: "effect", id: "x", key, attempt: 1, pid: 9 }),
  ];
  const rules = checkHistory(history, hasOneReplica).map(({ rule }) => rule);
  expect(rules.filter((rule) => rule === "repeated")).toEqual(expected);
});

test("a correct history has no violations", () => {
  expect(checkHistory(outage())).toEqual([]);
});

describe("losses", () => {
  test.each(["post", "dm", "role"] as const)("an acknowledged %s that nobody received", (kind) => {
    expect(rulesBrokenBy(without(work(kind), "effect"))).toEqual(["lost"]);
  });

  test("a post that reached only one of two members", () => {
    expect(rulesBrokenBy(work("post").filter(({ machine }) => machine !== "c"))).toEqual(["lost"]);
  });

  test("work that cannot be read back is lost only if it was acknowledged", () => {
    const interrupted = without(work("action"), "succeeded", "read-back");
    expect(rulesBrokenBy(interrupted)).toEqual(["lost"]);
    expect(rulesBrokenBy(without(interrupted, "acknowledged"))).toEqual([]);
  });

  test.each([
    [[], "lost"],
    [["second"], "lost"],
    [["first", "first"], "repeated"],
  ])("the stored results %j count as %s", (results, rule) => {
    const readBack = event(1000, { type: "read-back", id: "x", results });
    expect(rulesBrokenBy(without(work("pool"), "read-back"), [readBack])).toEqual([rule]);
  });
});

test.each([
  ["action", { attempt: 2 }, []],
  ["action", { pid: 9 }, ["repeated"]],
  ["pool", { attempt: 2, key: "other" }, ["repeated"]],
  ["slow-run", { attempt: 2 }, ["repeated"]],
  ["serving", { pid: 9 }, []],
  ["serving", {}, ["repeated"]],
  ["post", {}, ["repeated"]],
] as const)("a second effect of a %s that differs by %j breaks %j", (kind, difference, rules) => {
  const again = event(1, { type: "effect", id: "x", key: "x", attempt: 1, pid: 0, ...difference });
  expect(rulesBrokenBy(work(kind), [again])).toEqual(rules);
});

test("an outcome must match what the handler did", () => {
  expect(rulesBrokenBy(without(work("run"), "effect"))).toEqual(["wrong-outcome"]);
  expect(rulesBrokenBy(outage(), failedRun(120, "not-executed"))).toEqual(["wrong-outcome"]);
  expect(rulesBrokenBy(outage(), without(failedRun(120, "not-executed"), "effect"))).toEqual([]);
});

test.each([
  ["token", 119, true, []],
  ["token", 121, false, ["revoked-access"]],
  ["exchange", 201, false, ["revoked-access"]],
  ["session", 121, true, ["revoked-access"]],
  ["session", 201, false, []],
  ["session", 300, false, ["revoked-access"]],
] as const)(
  "access by %s at %i s, after a revocation at 120 s (confirmed: %s), breaks %j",
  (via, second, isConfirmed, rules) => {
    const revoked = event(120, { type: "revoked", actor: "guest", isConfirmed });
    const access = (isAllowed: boolean) =>
      event(second + 5, { type: "access", actor: "guest", via, begunAt: second * 1000, isAllowed });
    expect(rulesBrokenBy(outage(), [revoked, access(true)])).toEqual(rules);
    expect(rulesBrokenBy(outage(), [revoked, access(false)])).toEqual([]);
  },
);

describe("progress", () => {
  test.each(WORK_KINDS)("%s must move for each healthy client before the fault ends", (kind) => {
    expect(checkHistory(outage(kind, 201))).toEqual([
      { rule: "no-progress", detail: `during fault 1 (kill:machine:c): ${kind} on b` },
    ]);
  });

  const laptopWork = (late?: WorkKind): History =>
    EVERYDAY_KINDS.flatMap((kind) => work(kind, kind === late ? 201 : 110, "laptop", kind));

  test.each(EVERYDAY_KINDS)("with a laptop, %s must move too", (kind) => {
    expect(checkHistory([...outage(), ...laptopWork(kind)])).toEqual([
      { rule: "no-progress", detail: `during fault 1 (kill:machine:c): ${kind} on laptop` },
    ]);
  });

  test("only the agent of the faulty machine may fail", () => {
    const failedAgent = (needs: MachineName): History => [
      event(150, { type: "begun", id: "x", kind: "agent", recipients: [], needs }, "laptop"),
      event(150, { type: "failed", id: "x", outcome: undefined, message: "" }, "laptop"),
    ];
    expect(rulesBrokenBy(outage(), laptopWork(), failedAgent("c"))).toEqual([]);
    expect(rulesBrokenBy(outage(), laptopWork(), failedAgent("b"))).toEqual(["no-progress"]);
  });

  test("a success in the first moments of a fault is not enough", () => {
    expect(rulesBrokenBy(outage("run", 101))).toEqual(["no-progress"]);
  });

  test("work in flight must finish, unless its client is on the faulty machine", () => {
    expect(rulesBrokenBy(outage(), without(work("action", 99, "a"), "succeeded"))).toEqual(["no-progress"]);
    expect(rulesBrokenBy(outage(), without(work("action", 99, "c"), "succeeded"))).toEqual([]);
  });

  test("work may fail only if it was begun in the first 30 seconds", () => {
    expect(rulesBrokenBy(outage(), failedRun(129, "unknown"))).toEqual([]);
    expect(rulesBrokenBy(outage(), failedRun(131, "unknown"))).toEqual(["no-progress"]);
  });

  test("a request that fails or hangs interrupts steady progress", () => {
    const steadyWith = (other: History): number =>
      steadyMs(operationsOf([...work("run", 8, "a", "early"), ...other, ...work("run", 12, "a", "late")]), {
        from: 0,
        to: Infinity,
      });
    expect(steadyWith(work("run", 9))).toBe(12_000);
    expect(steadyWith(without(work("run", 9), "succeeded"))).toBe(8000);
    expect(steadyWith(failedRun(9, "unknown"))).toBe(3000);
  });

  test("the cluster must recover", () => {
    expect(rulesBrokenBy(without(outage(), "recovered"))).toEqual(["no-progress"]);
  });

  test("a standstill is the longest gap of the worst client, up to the end of the fault", () => {
    const operations = operationsOf(outage("run", 125));
    expect(longestStandstill(operations, "run", { from: 100_000, to: 130_000, faulty: "c" })).toBe(25_000);
    expect(longestStandstill(operations, "run", { from: 100_000, to: 200_000, faulty: "c" })).toBe(90_000);
  });
});

test.each([
  [50, ["without-fault"]],
  [120, []],
  [250, ["without-fault"]],
])("a takeover or an unknown outcome at %i s breaks %j", (second, rules) => {
  expect(rulesBrokenBy(outage(), [event(second, { type: "takeover", of: "run" })])).toEqual(rules);
  expect(rulesBrokenBy(outage(), failedRun(second, "unknown"))).toEqual(rules);
});

test("only a daemon of the faulty machine may exit", () => {
  expect(rulesBrokenBy(outage(), [event(205, { type: "exited", process: "auth" }, "c")])).toEqual([]);
  expect(rulesBrokenBy(outage(), [event(205, { type: "exited", process: "auth" }, "a")])).toEqual(["exited"]);
  expect(rulesBrokenBy(outage(), [event(205, { type: "exited", process: "client" }, "c")])).toEqual(["exited"]);
});

test("a seed determines the faults, and each can be run again by its name", () => {
  const faults = randomFaults(seeded(1), 60);
  expect(randomFaults(seeded(1), 60)).toEqual(faults);
  expect(randomFaults(seeded(2), 60)).not.toEqual(faults);
  expect(faults.map(faultName).map(namedFault)).toEqual(faults);
});
