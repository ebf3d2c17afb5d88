/** A supervised child reports a failed first start and restarts after later exits. */
import { expect, onTestFinished, test, vi } from "vitest";
import type { Child } from "../../../launcher/processes/child.ts";
import type { StackEvent } from "../../../launcher/stack/events.ts";
import { supervise } from "../../../launcher/processes/supervisor.ts";

/** A child that runs until stopped. */
function lasting(): Child {
  let leave = (): void => undefined;
  const ended = new Promise<{ code: number; signal: null }>((resolve) => {
    leave = () => resolve({ code: 0, signal: null });
  });
  return {
    identity: { pid: 1, start: "now", boot: "" },
    ready: Promise.resolve(),
    ended,
    hasEnded: () => false,
    end: () => Promise.resolve(leave()),
    kill: leave,
  };
}

/** A child that follows `launches`, repeating the last entry. */
function supervised(...launches: readonly ("fails" | "lasts")[]) {
  const events: StackEvent[] = [];
  const children: Child[] = [];
  let tries = 0;
  const part = supervise({
    name: "late",
    launch: () => {
      tries += 1;
      if (launches[Math.min(tries, launches.length) - 1] === "fails") return Promise.reject(new Error("not yet"));
      const child = lasting();
      children.push(child);
      return Promise.resolve(child);
    },
    report: (event) => events.push(event),
    changed: () => undefined,
  });
  return { part, events, tries: () => tries, children };
}

test("a failed first start rejects without a retry", async () => {
  const { part, events, tries } = supervised("fails", "lasts");
  await expect(part.started).rejects.toThrow("not yet");
  expect([events, tries()]).toEqual([[], 1]);
});

test("restarts after an exit or failed restart, logging each failure and the recovery", async () => {
  const { part, events, children } = supervised("lasts", "fails", "lasts");
  await part.started;
  children[0]?.kill();
  await expect.poll(() => events.map(({ kind }) => kind), { timeout: 10_000 }).toEqual(["died", "died", "restarted"]);
  expect(events[1]).toMatchObject({ child: "late", why: "not yet" });
  await part.stop(100);
});

test("stopping cancels retries", async () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const { part, tries, children, events } = supervised("lasts", "fails");
  await part.started;
  children[0]?.kill();
  await vi.advanceTimersByTimeAsync(1000);
  expect(events.length).toBeGreaterThan(1);
  await part.stop(100);
  const tried = tries();
  await vi.advanceTimersByTimeAsync(60_000);
  expect(tries()).toBe(tried);
});

test("the delay does not grow while the child keeps becoming ready", async () => {
  const { part, events, children } = supervised("lasts");
  await part.started;
  for (let kills = 1; kills <= 4; kills += 1) {
    children.at(-1)?.kill();
    await expect.poll(part.restarts, { timeout: 10_000 }).toBe(kills);
  }
  await part.stop(100);
  expect(events.filter((event) => event.kind === "died" && event.waitMs <= 300)).toHaveLength(4);
});
