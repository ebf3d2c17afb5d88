/** Lets the tests of a `describe` block use one space in turn. */
import { afterAll, afterEach, beforeAll, expect } from "vitest";
import { PATIENT } from "./reports.ts";
import { type SlotSpace, startSlotSpace } from "./slots.ts";

/** Returns a function that gives the space. Each test finds it without unfinished runs, agents or received messages. */
export function shareSlotSpace(...args: Parameters<typeof startSlotSpace>): () => SlotSpace {
  let space: SlotSpace;
  beforeAll(async () => {
    space = await startSlotSpace(...args);
  });
  afterEach(async () => {
    for (const { runId, endedAt } of (await space.runs.list()).runs) {
      if (endedAt !== undefined) continue;
      await space.runs.cancel(runId);
      await space.runs.result(runId);
    }
    await expect.poll(() => despawnAll(space), PATIENT).toEqual([]);
    space.items.length = 0;
  });
  afterAll(() => space.stop());
  return () => space;
}

/** Returns the agents that there were, each with the result of stopping it. A run may be ending its agent meanwhile. */
async function despawnAll({ agents }: SlotSpace): Promise<unknown[]> {
  return Promise.allSettled((await agents.list()).agents.map(({ name }) => agents.despawn(name)));
}
