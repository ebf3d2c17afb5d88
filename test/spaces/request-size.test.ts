/** The size limit on commands that every member may call. */
import { expect, onTestFinished, test } from "vitest";
import { startSpace } from "../support/spaces/space.ts";

test("an oversized request is rejected with the limit, and the next one is served", async () => {
  const space = await startSpace({ delivery: false });
  onTestFinished(space.stop);
  const as = await space.mint({ actor: "member" });
  await expect(space.call("space", { text: "x".repeat(20_000) }, { as })).rejects.toThrow("limit of 16384 bytes");
  expect(await space.call("space", {}, { as })).toHaveProperty("settings");
});
