/** Real agent programs with a scripted model. Needs Linux. */
import { beforeAll, expect, test } from "vitest";
import { type Sandbox, createSandbox } from "./sandbox.ts";

let sandbox: Sandbox;

beforeAll(async () => {
  sandbox = await createSandbox();
  return sandbox.remove;
}, 600_000);

test("Gemini CLI reads a direct message and answers it through the installed cotal mcp", async () => {
  const { sent, reply } = (await sandbox.run("gemini-scenario.ts")) as {
    sent: { id: string; to: string };
    reply: unknown;
  };
  expect(reply).toMatchObject({
    kind: "dm",
    from: { id: sent.to, name: "gemini" },
    replyTo: sent.id,
    parts: [{ text: "ARE YOU THERE?" }],
  });
}, 600_000);

test("Gemini CLI asks Qwen Code for a person, by tool and in plain text, and remembers it after SIGKILL", async () => {
  const automatic = { kind: "ai.cotal.automatic" };
  const counted = (name: string, agent: string): unknown =>
    expect.objectContaining({ name, agent, tokens: expect.any(Number) as unknown });
  expect(await sandbox.run("team-scenario.ts")).toMatchObject({
    byTool: { isReply: true, parts: [{ text: "reviewer says ANSWER BY TOOL" }] },
    plain: { isReply: true, parts: [{ text: "reviewer says IS IT READY?" }, automatic] },
    agents: expect.arrayContaining([counted("coder", "gemini"), counted("reviewer", "qwen")]) as unknown,
    afterCrash: { isReply: true, parts: [{ text: expect.stringContaining("answer by tool") as unknown }, automatic] },
  });
}, 600_000);
