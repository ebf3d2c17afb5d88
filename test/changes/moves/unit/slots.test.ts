import { expect, onTestFinished, test, vi } from "vitest";
import { type Occupant, Slots } from "../../../../services/manager/host/slots.ts";
import { endStandby } from "../../../../services/manager/host/standby.ts";
import { newRoot } from "../../support/forge-workspace.ts";

function openSlots(capacity: number, data = newRoot()) {
  const [occupants, ended]: [Occupant[], string[]] = [[], []];
  const slots = new Slots({
    data,
    capacity,
    closing: new AbortController().signal,
    log: console,
    occupants: () => occupants,
    hasRunEnded: async (run) => ended.includes(run),
  });
  const reserve = (run: string, since: number, agents = 2): boolean =>
    slots.reserve({ owner: "o", run, agents, since });
  return { slots, occupants, ended, reserve, data };
}

test("reserved slots are only for their run, until it ends, even across a restart", async () => {
  const before = openSlots(3);
  expect([before.reserve("a", 1), before.reserve("a", 1), before.reserve("b", 2)]).toEqual([true, true, false]);
  const { slots, occupants, ended, reserve } = openSlots(3, before.data);
  occupants.push({ run: "a", isOnStandby: false }, { run: undefined, isOnStandby: false });
  expect([slots.free(), slots.free("a"), slots.free("b")]).toEqual([0, 1, 0]);
  occupants.shift();
  await slots.releaseEnded("without-agents");
  expect(reserve("b", 2)).toBe(false);
  ended.push("a");
  await slots.releaseEnded("without-agents");
  expect(reserve("b", 2)).toBe(true);
});

test("a later run does not overtake an earlier one, unless that stops asking", () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const { slots, reserve } = openSlots(2);
  expect([reserve("a", 1), reserve("late", 3, 1), reserve("early", 2)]).toEqual([true, false, false]);
  slots.release("a");
  expect(reserve("late", 3, 1)).toBe(false);
  vi.advanceTimersByTime(31_000);
  expect(reserve("late", 3, 1)).toBe(true);
});

test("a run holds no slot while all its agents are on standby", () => {
  const { slots, occupants, reserve } = openSlots(2);
  reserve("a", 1);
  occupants.push({ run: "a", isOnStandby: true }, { run: "a", isOnStandby: true });
  expect(slots.free()).toBe(2);
  occupants[0] = { run: "a", isOnStandby: false };
  expect(slots.free()).toBe(0);
});

test("a run that wants more than the capacity gets all of it, and can give some back", () => {
  const { slots, reserve } = openSlots(3);
  expect([reserve("a", 1, 5), slots.free("a"), reserve("b", 2, 1)]).toEqual([true, 3, false]);
  expect([reserve("a", 1, 2), reserve("b", 2, 1)]).toEqual([true, true]);
});

test("an agent leaves standby only once all the run's slots are free", () => {
  const { slots, occupants, reserve } = openSlots(3);
  occupants.push({ run: "moved", isOnStandby: true }, { run: "moved", isOnStandby: true });
  expect([reserve("moved", 1), reserve("other", 2)]).toEqual([true, true]);
  const record = { standby: "on", standsByForTurn: true, goal: { args: { run: "moved" } } };
  const agent = { record, save: (change: object) => Object.assign(record, change) };
  endStandby(agent, [agent], slots);
  expect(record.standby).toBe("on");
  slots.release("other");
  endStandby(agent, [agent], slots);
  expect(record.standby).toBe("ending");
});
