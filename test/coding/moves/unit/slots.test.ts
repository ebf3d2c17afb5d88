import { expect, onTestFinished, test, vi } from "vitest";
import { type Occupant, Slots } from "../../../../services/manager/host/slots.ts";
import { newRoot } from "../../../support/new-root.ts";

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
  expect([slots.free(), slots.freeFor({ run: "a" }), slots.freeFor({ run: "b" })]).toEqual([0, 1, 0]);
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
  expect([reserve("a", 1, 5), slots.freeFor({ run: "a" }), reserve("b", 2, 1)]).toEqual([true, 3, false]);
  expect([reserve("a", 1, 2), reserve("b", 2, 1)]).toEqual([true, true]);
});

test("an agent leaves standby only once all the run's slots are free", () => {
  const { slots, occupants, reserve } = openSlots(3);
  occupants.push({ run: "moved", isOnStandby: true }, { run: "moved", isOnStandby: true });
  expect([reserve("moved", 1), reserve("other", 2)]).toEqual([true, true]);
  const waking = { run: "moved", isOnStandby: true, wake: { agentId: "coder", since: 1 } };
  expect(slots.mayWake(waking)).toBe(false);
  slots.release("other");
  expect(slots.mayWake(waking)).toBe(true);
});

test("a run without a reservation takes back the slots of all the agents that the manager has stopped", () => {
  const { slots, occupants } = openSlots(3);
  const stopped = { run: "a", isOnStandby: true, sharesSlotsOfRun: true };
  occupants.push(stopped, stopped, { run: undefined, isOnStandby: false });
  expect([slots.free(), slots.freeFor({ run: "a" })]).toEqual([2, 0]);
  occupants[0] = { run: "a", isOnStandby: false };
  expect([slots.free(), slots.mayWake({ ...stopped, wake: { agentId: "second", since: 1 } })]).toEqual([0, true]);
});

test("an agent that wakes, a spawn and a task share one queue, which a direct spawn does not overtake", () => {
  const { slots, occupants, reserve } = openSlots(1);
  const spawn = { owner: "o", run: "b", name: "coder", since: 2 };
  const whoMayStart = () => [slots.freeFor(spawn) > 0, slots.freeFor({}) > 0, reserve("c", 3, 1)];
  occupants.push({ run: "a", isOnStandby: true, wake: { agentId: "first", since: 1 } });
  expect(slots.queueSpawn(spawn)).toBe(1);
  expect(whoMayStart()).toEqual([false, false, false]);
  occupants.pop();
  expect(whoMayStart()).toEqual([true, false, false]);
  slots.dequeueSpawn(spawn);
  expect(whoMayStart()).toEqual([true, true, true]);
});
