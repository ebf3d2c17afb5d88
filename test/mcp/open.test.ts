/** `cotal mcp` in a space without authentication. */
import { expect, onTestFinished, test } from "vitest";
import { startPlane } from "../support/cli.ts";
import { startMcp } from "../support/mcp.ts";

test("in an open space, an agent holds the role it names and is told that senders are not verified", async () => {
  const plane = await startPlane("--open");
  onTestFinished(plane.stop);
  const bot = await startMcp(plane, "--as", "bot", "--role", "review");
  onTestFinished(() => bot.client.close());
  expect((await bot.call("orientation")).text).toContain("not verified");
  expect(await bot.rows("inbox")).toEqual([]);
  await bot.rows("anycast", { role: "review", text: "request" });
  await plane.json("dm", "bot", "direct", "--as", "carol");
  expect((await bot.texts(2)).toSorted()).toEqual(["direct", "request"]);
  expect(await bot.rows("inbox")).toEqual([]);
});
