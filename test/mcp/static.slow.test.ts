/** `cotal mcp` in a space that uses credentials files. */
import { join } from "node:path";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { type McpAgent, startMcp } from "../support/agents/mcp.ts";
import { type LocalSpace, startLocalSpace } from "../support/spaces/local-space.ts";

let space: LocalSpace;

beforeAll(async () => {
  space = await startLocalSpace("--auth", "static");
});
afterAll(() => space?.stop());

async function openAgent(...flags: string[]): Promise<McpAgent & { id: string }> {
  const agent = await startMcp(space, ...flags);
  onTestFinished(() => agent.client.close());
  const [{ id } = {}] = await agent.rows("orientation");
  return { ...agent, id: String(id) };
}

async function openOtherOwner(actor: string, ...flags: string[]) {
  const file = join(space.state, `other-${actor}.creds`);
  await space.json("mint", "--owner", "other", "--actor", actor, "--out", file, ...flags);
  return openAgent("--creds", file);
}

test("an observer can read history but has no messaging tools", async () => {
  const observer = await openOtherOwner("watcher", "--profile", "observer");
  await space.json("send", "audit", "visible", "--as", "alice");
  expect(await observer.rows("history", { channel: "audit" })).toMatchObject([{ text: "visible" }]);
  expect((await observer.tools()).join(" ")).toBe("channels describe endpoints history invoke orientation roster");
});

test("every view tells apart two owners' agents with the same name", async () => {
  const [bot, other] = await Promise.all([openAgent("--as", "bot"), openOtherOwner("carol")]);
  const name = `carol (${other.id})`;
  const carolId = bot.id.replace(/bot$/, "carol");
  await space.json("send", "general", "real", "--as", "carol");
  await other.rows("send", { channel: "general", text: "other" });
  const posts = [
    { from: carolId, name: "carol" },
    { from: other.id, name },
  ];
  expect(await bot.read(2)).toMatchObject(posts);
  expect(await bot.rows("history", { channel: "general" })).toMatchObject(posts);
  expect(await bot.rows("roster")).toContainEqual({ id: other.id, name, status: "idle" });
  expect(await bot.rows("dm", { to: "carol", text: "hi" })).toMatchObject([{ to: carolId }]);
});
