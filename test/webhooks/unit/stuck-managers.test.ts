import { expect, onTestFinished, test, vi } from "vitest";
import { stuckManagerFinder } from "../../../cli/webhooks/notify/stuck-managers.ts";

const HEALTHY = { instanceId: "m".repeat(26), capacity: 1, agents: 0, states: {}, brokenPersonas: 0 };

test.each(["disk", "forge", "takeover"])(
  "a manager's %s problem is reported once it lasts, without its text",
  async (reason) => {
    vi.useFakeTimers();
    onTestFinished(() => void vi.useRealTimers());
    const find = stuckManagerFinder();
    const checkLater = (manager: object) => {
      vi.advanceTimersByTime(120_000);
      return find(async () => ({ data: { managers: [manager], unreachable: [] } }));
    };
    const stuck = { ...HEALTHY, [`${reason}Problems`]: [{ message: "private words", next: "wait" }] };
    for (const manager of [stuck, HEALTHY, stuck]) expect((await checkLater(manager)).events).toEqual([]);
    const { events, isOver } = await checkLater(stuck);
    expect(events).toMatchObject([{ type: "manager.stuck", data: { manager: HEALTHY.instanceId, reason } }]);
    expect(JSON.stringify(events)).not.toContain("private");
    const [{ key }] = events;
    expect([isOver(key), (await checkLater(HEALTHY)).isOver(key)]).toEqual([false, true]);
  },
);
