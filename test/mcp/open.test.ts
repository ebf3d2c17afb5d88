/** `cotal mcp` in a space without authentication. */
import { expect, onTestFinished, test } from "vitest";
import { cli } from "../support/programs/cli.ts";
import { startMcp } from "../support/agents/mcp.ts";
import { startLocalSpace } from "../support/spaces/local-space.ts";

test("in an open space, an agent holds the role it names and is told that senders are not verified", async () => {
  const space = await startLocalSpace("--open");
  onTestFinished(space.stop);
  const bot = await startMcp(space, "--as", "bot", "--role", "review");
  onTestFinished(() => bot.client.close());
  expect((await bot.call("orientation")).text).toContain("not verified");
  expect(await bot.rows("inbox", { limit: null, waitSeconds: null })).toEqual([]);
  await bot.rows("anycast", { role: "review", text: "request" });
  await space.json("dm", "bot", "direct", "--as", "carol");
  expect((await bot.texts(2)).toSorted()).toEqual(["direct", "request"]);
  expect(await bot.rows("inbox")).toEqual([]);

  // Hooks count a message while the server holds it, and after it has gone back to the broker.
  const input = JSON.stringify({ hook_event_name: "UserPromptSubmit" });
  const hook = async () => (await cli(["hook", "codex", "--as", "bot", "--state", space.state], { input })).out;
  await space.json("dm", "bot", "unread", "--as", "carol");
  await expect.poll(hook).toContain(": 1 direct message.");
  await bot.client.close();
  expect(await hook()).toContain(": 1 direct message.");
});
