/** `killed`: the time from `kill -9` until the answer to a request that was being worked on. */
import { KILLS } from "../../agents/support/killed-holders.ts";
import { startManagedSpace } from "../../support/spaces/managed-space.ts";
import { until } from "../../support/until.ts";
import { type Report, benchLine } from "../support/line.ts";

const ROUNDS = 3;
const START_MS = 60_000;

export async function killed(report: Report): Promise<void> {
  await using cleanup = new AsyncDisposableStack();
  const space = await startManagedSpace();
  cleanup.defer(space.stop);
  for (const [metric, start] of Object.entries(KILLS)) {
    const seconds: number[] = [];
    while (seconds.length < ROUNDS) {
      const holder = await start(space);
      try {
        const request = await space.session.request({ role: holder.role }, "hold it");
        await until("the work starts", () => holder.starts("it") === 1 || "not yet", START_MS);
        const killedAt = performance.now();
        await holder.kill();
        await until("the work starts again", () => holder.starts("it") === 2 || "not yet", 2 * START_MS);
        holder.release("it");
        if ((await request.result()).state !== "answered") throw new Error("the request was not answered");
        seconds.push((performance.now() - killedAt) / 1000);
      } finally {
        await holder.stop();
      }
    }
    const about = { metric, unit: "s", aim: "< 10" };
    report(benchLine("killed", about, seconds), about);
  }
}
