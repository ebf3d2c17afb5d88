/** The rules for names, launches and restarts. */
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { addCrash, restartPolicy } from "../../../services/manager/host/restart-policy.ts";
import {
  type LaunchChange,
  type LaunchRow,
  type NameChange,
  NameRow,
  changeLaunch,
  changeName,
} from "../../../shared/agents/rows.ts";

const executor = { instanceId: "first", processEpoch: 1 };
const claimant = {
  caller: { principal: { owner: "o", actor: "cli" }, uid: "u" },
  goalId: "g",
  gen: 1,
  args: { persona: "p" },
};
const claimed: NameRow = {
  v: 1,
  state: "claimed",
  owner: "o",
  name: "n",
  manager: "first",
  agentId: "a",
  claimant,
  secretDigest: "d",
};

test("PB.05 a name changes only along its transitions, and keeps its runtime owner until it is released", () => {
  const changes: NameChange[] = [
    { state: "launching", lifecycleUid: "u" },
    { state: "live", lifecycleUid: "u", runtimeOwner: executor },
    ...(["preserved", "relaunching", "draining", "released"] as const).map((state) => ({ state })),
  ];
  const rows = new Map<string, NameRow>([["claimed", claimed]]);
  const edges: string[] = [];
  for (const row of rows.values()) {
    const successors = changes.flatMap((change) => changeName(row, change) ?? []);
    edges.push(`${row.state}: ${successors.map(({ state }) => state).join(" ")}`);
    for (const next of successors) rows.set(next.state, NameRow.parse(next));
  }
  expect(edges.toSorted()).toEqual([
    "claimed: launching released",
    "draining: released",
    "launching: live draining",
    "live: preserved draining",
    "preserved: relaunching draining",
    "relaunching: live draining",
    "released: ",
  ]);
  for (const state of ["preserved", "relaunching", "draining"])
    expect(rows.get(state)).toMatchObject({ runtimeOwner: executor });
  expect(rows.get("released")?.claimant).toBeNull();
  expect(NameRow.safeParse({ ...claimed, runtimeOwner: executor }).success).toBe(false);
});

test("PB.04 only the executor launches, and at most once", async () => {
  const change = fc.constantFrom<LaunchChange>(
    { phase: "launching", addr: { nameToken: "n", lifecycleUid: "u" } },
    { phase: "launched" },
    { phase: "settled" },
  );
  await fc.assert(
    fc.property(fc.array(fc.tuple(change, fc.constantFrom("first", "second"))), (steps) => {
      let row: LaunchRow = { v: 1, phase: "claimed", executor, attemptId: "a", ts: 0 };
      let history = "";
      for (const [step, by] of steps) {
        const next = changeLaunch(row, step, by, 1);
        if (next !== undefined) history += `${by} ${next.phase};`;
        row = next ?? row;
      }
      expect(history).toMatch(/^(first launching;(first launched;)?)?(\w+ settled;)?$/);
      expect(row).toMatchObject({ executor, attemptId: "a" });
    }),
  );
});

test("PC.07 a crash counts once, within the window, even if the clock goes back", () => {
  const policy = restartPolicy(undefined, undefined);
  expect(policy).toEqual({ maxRestarts: 3, windowMs: 60_000 });
  const history = [{ launch: 1, at: 100_000 }];
  expect(addCrash(history, { launch: 1, at: 100_001 }, policy)).toEqual(history);
  expect(addCrash(history, { launch: 2, at: 159_999 }, policy)).toHaveLength(2);
  expect(addCrash(history, { launch: 2, at: 160_000 }, policy)).toHaveLength(1);
  expect(addCrash(history, { launch: 2, at: 0 }, policy)).toEqual([...history, { launch: 2, at: 100_000 }]);
});

test("a spawn's limits override the persona's", () => {
  expect(restartPolicy(false, undefined).maxRestarts).toBe(0);
  expect(restartPolicy({ maxRestarts: 9, restartWindow: 5 }, { maxRestarts: 1 })).toEqual({
    maxRestarts: 1,
    windowMs: 5,
  });
});
