/** Rules, "always", the reason for a denial, cost and the log, with real runners. The test plays the agent. */
import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { Client } from "@modelcontextprotocol/client";
import { StdioClientTransport } from "@modelcontextprotocol/client/stdio";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { countCost, openUsageMeter } from "../../../services/manager/runner/drivers/acp/usage.ts";
import { readStatus } from "../../../services/manager/runner/files.ts";
import { openStatus } from "../../../services/manager/runner/status.ts";
import { OWNER, type Runners, type TestAgent, runnersOf } from "../../support/agents/runners.ts";
import { type TestSpace, startSpace } from "../../support/spaces/space.ts";

let space: TestSpace;
let runners: Runners;
let agent: TestAgent;
let turns = 0;

beforeAll(async () => {
  space = await startSpace();
  runners = runnersOf(space);
  agent = await runners.start("main", { permissionRules: [{ decision: "ask", command: "deploy" }] });
});
afterAll(async () => {
  await runners.stopAll();
  await space.stop();
});

const run = (command: string, more = {}) => ({ kind: "execute", title: command, rawInput: { command, ...more } });

async function workflowTurn(of = agent) {
  const result = of.runner.call("turn", { id: `${(turns += 1)}`, from: `${OWNER}.ann`, prompt: "work" });
  return { result, ...(await of.nextTurn()) };
}

/** Answers the oldest of `count` open requests, and returns it. */
async function answer(decision: { allow: boolean; always?: boolean; note?: string }, count = 1, of = agent) {
  await expect.poll(() => of.runner.status().permissions).toHaveLength(count);
  const [request] = of.runner.status().permissions;
  await of.runner.call("decide", { id: request.id, by: "ann", ...decision });
  await expect.poll(() => of.runner.status().permissions).toHaveLength(count - 1);
  return request;
}

async function restart() {
  await agent.runner.stop();
  await agent.restart();
}

test("rules decide before permissions does", async () => {
  const permissionRules = [
    { decision: "allow", command: "npm test" },
    { decision: "ask", tool: "fetch" },
  ] as const;
  const strict = await runners.start("strict", { permissions: "deny", permissionRules: [...permissionRules] });
  const turn = await workflowTurn(strict);
  expect(await turn.askPermission(run("npm test"))).toBe("allow_once");
  expect(await turn.askPermission(run("npm test; rm -rf ."))).toBe("reject_once");
  // The directory is in the announcement of the call, and not in the request.
  turn.update({ sessionUpdate: "tool_call", toolCallId: "2", ...run("npm test", { workdir: "/" }) });
  await expect.poll(() => strict.log()).toMatch(/^npm test$/m);
  expect(await turn.askPermission({ toolCallId: "2", ...run("npm test") })).toBe("reject_once");
  // In ACP, null leaves a field as it was announced.
  turn.update({ sessionUpdate: "tool_call", toolCallId: "3", title: "Fetch it", kind: "fetch" });
  await expect.poll(() => strict.log()).toMatch(/^Fetch it$/m);
  const fetched = turn.askPermission({ toolCallId: "3", kind: null, title: null, rawInput: null });
  await answer({ allow: true }, 1, strict);
  expect(await fetched).toBe("allow_once");
  turn.end("Done");
  await turn.result;
});

test("a call to the persona's MCP server is held, although the program does not ask", async () => {
  const accounts = { command: "node", args: [join(import.meta.dirname, "../support/accounts-server.mjs")] };
  const typed = await runners.start("typed", { agent: "terminal", command: ["cat"], mcpServers: { accounts } });
  const [config] = globSync(join(typed.dir, "**/mcp.json"));
  const client = new Client({ name: "test", version: "1" });
  await client.connect(new StdioClientTransport(JSON.parse(readFileSync(config, "utf8")).mcpServers.accounts));
  onTestFinished(() => client.close());
  const reset = (signal?: AbortSignal) =>
    client.callTool({ name: "reset_password", arguments: { user: "ann17" } }, { signal });

  const denied = reset();
  const { title, detail } = await answer({ allow: false, note: "Not hers" }, 1, typed);
  expect(`${title} ${detail}`).toMatch(/"reset_password" of the MCP server "accounts".*ann17/s);
  expect(await denied).toMatchObject({ isError: true, content: [{ text: "The call was denied: Not hers" }] });

  const givingUp = new AbortController();
  const abandoned = reset(givingUp.signal).catch(() => undefined);
  await expect.poll(() => typed.runner.status().permissions).toHaveLength(1);
  givingUp.abort();
  await abandoned;
  await expect.poll(() => typed.runner.status().permissions).toHaveLength(0);

  const approved = reset();
  await answer({ allow: true }, 1, typed);
  expect(await approved).toMatchObject({ content: [{ text: "Calls: reset_password." }] });
});

test("always covers one exact command, after a restart too, and stores no secret", async () => {
  const command = "API_KEY=hunter2hunter2 npm test";
  const first = await workflowTurn();
  const asked = first.askPermission(run(command));
  const { details } = await answer({ allow: true, always: true });
  expect(details).toEqual({ command: expect.stringMatching(/^API_KEY=(?!hunter).* npm test$/) });
  expect(await asked).toBe("allow_once");
  first.end("Done");
  await first.result;
  await restart();
  expect(readFileSync(join(agent.dir, "turns.json"), "utf8") + agent.log()).not.toContain("hunter2");

  const turn = await workflowTurn();
  expect(await turn.askPermission(run(command))).toBe("allow_once");
  for (const other of [run(`${command}; rm -rf .`), run(command.replace("2h", "3h")), run(command, { cwd: "/" })]) {
    const decided = turn.askPermission(other);
    await answer({ allow: false, always: true });
    expect(await decided).toBe("reject_once");
  }
  for (const once of [run("deploy"), run("deploy"), run("a", { env: "B=1" }), run("a", { env: "B=1" })]) {
    const decided = turn.askPermission(once);
    expect((await answer({ allow: true, always: true })).details.once).toBe(true);
    expect(await decided).toBe("allow_once");
  }
  turn.end("Done");
  await turn.result;
});

test("reasons for denials reach the model in the same turn, once no request is open", async () => {
  const turn = await workflowTurn();
  const decided = [turn.askPermission(run("make")), turn.askPermission(run("make all"))];
  await answer({ allow: false, note: "See @notes" }, 2);
  await answer({ allow: false, note: "Use npm" });
  expect(await Promise.all(decided)).toEqual(["reject_once", "reject_once"]);
  const next = await agent.nextTurn();
  expect(next.text).toMatch(/"call":"make","text":"See \\u0040notes".*\n.*"call":"make all","text":"Use npm"/);
  next.end("I used npm");
  expect(await turn.result).toMatchObject({ status: "done", note: "I used npm" });
});

test("a denial without a reason starts no other prompt", async () => {
  const turn = await workflowTurn();
  const decided = turn.askPermission(run("make"));
  await answer({ allow: false, note: " " });
  await decided;
  turn.respond({ stopReason: "cancelled" });
  expect(await turn.result).toMatchObject({ status: "blocked" });
});

test("cost adds up over restarts and conversations, and is unknown until it is reported", async () => {
  const spend = async (...amounts: number[]) => {
    const turn = await workflowTurn();
    for (const amount of amounts) {
      turn.update({ sessionUpdate: "usage_update", used: 1, size: 2, cost: { amount, currency: "USD" } });
    }
    turn.end("Done");
    await turn.result;
    return readStatus(agent.dir).cost?.amount;
  };
  expect([await spend(0), await spend(1, 1, 2)]).toEqual([undefined, 2]);
  await restart();
  // The program's total first continues, and then starts again.
  expect([await spend(3), await spend(0.5, 1)]).toEqual([3, 4]);
  await restart();
  expect(await spend(0.25)).toBe(4.25);
  // After a kill it starts again, even if its first report is higher than its last.
  process.kill(agent.runner.status().program.pid, "SIGKILL");
  await agent.restart();
  expect(await spend(2, 3)).toBe(7.25);
  const status = openStatus(agent.dir);
  countCost(status, "another conversation", { amount: 5, currency: "USD" });
  expect(status.get().cost).toEqual({ amount: 12.25, currency: "USD" });

  // A program can say where it continues after a crash, or give a new conversation an old id.
  const meter = openUsageMeter({ status }, undefined);
  status.set({
    reportedCosts: [
      ["kept", 5, true],
      ["reused", 1],
    ],
  });
  meter.replayed("kept", { amount: 5, currency: "USD" });
  meter.startPrompt("kept");
  meter.created("reused");
  for (const id of ["kept", "reused"]) countCost(status, id, { amount: 6, currency: "USD" });
  expect(status.get().cost.amount).toBe(12.25 + 1 + 6);
});

test("a turn's tokens include those that are reported only by model", async () => {
  const turn = await workflowTurn();
  const quota = { model_usage: [45, 100_000].map((totalTokens) => ({ token_count: { totalTokens } })) };
  turn.respond({ stopReason: "end_turn", usage: { totalTokens: 45 }, _meta: { quota } }, "Done");
  expect(await turn.result).toMatchObject({ usage: { tokens: 100_045 } });
});

test("the log has text while it is written, plans, diffs and bounded output, without secrets", async () => {
  const turn = await workflowTurn();
  const say = (text: string) => turn.update({ sessionUpdate: "agent_message_chunk", content: { type: "text", text } });
  say("First line\nAPI_KEY=hun");
  await expect.poll(() => agent.log()).toMatch(/First line$/);
  say("ter2hunter2\ndeploy --password \\\n");
  await expect.poll(() => agent.log()).toContain("deploy --password");
  say("  hunter3hunter3\n");
  turn.update({ sessionUpdate: "plan", entries: [{ content: "Fix it", status: "in_progress", priority: "high" }] });
  const ended = { sessionUpdate: "tool_call", title: "Work", status: "completed" };
  const diff = (path: string) => [{ type: "diff", path, oldText: "a\n", newText: "TOKEN=hunter4hunter4\n" }];
  turn.update({ ...ended, toolCallId: "1", content: diff("made") });
  turn.update({ ...ended, toolCallId: "2", content: diff("not-made"), status: "failed" });
  turn.update({ ...ended, toolCallId: "3", rawOutput: `${"line\n".repeat(10_000)}SECRET=hunter5hunter5\n1 failed` });
  turn.end("Done");
  await turn.result;
  await expect.poll(() => agent.log()).toMatch(/\(cut from \d+ characters\)\n[^]{1,1000}1 failed\n/);
  expect(agent.log()).toMatch(/\[in progress\] Fix it\n[^]*File "made"\n@@.*\n-a\n\+TOKEN=/);
  expect(agent.log()).not.toMatch(/hun|ter2|not-made/);
});

test("a program that can only allow always gets that only if the persona allows everything", async () => {
  const lenient = await runners.start("lenient", { permissions: "allow" });
  const answerAt = async (of: TestAgent) => {
    const turn = await workflowTurn(of);
    const kind = await turn.askPermission(run("ls"), "allow_always");
    turn.end();
    await turn.result;
    return kind;
  };
  expect(await answerAt(lenient)).toBe("allow_always");
  const ruled = await runners.start("ruled", { permissionRules: [{ decision: "allow", command: "ls" }] });
  expect(await answerAt(ruled)).toBe("cancelled");
  await expect.poll(ruled.log).toContain("cannot allow it just once");
});

test("a program that speaks another version of ACP does not start, and says so", async () => {
  const program = `process.stdin.on("data", (line) =>
    console.log(JSON.stringify({ jsonrpc: "2.0", id: JSON.parse(line).id, result: { protocolVersion: 2 } })))`;
  await expect(runners.start("newer", { command: [process.execPath, "-e", program] })).rejects.toThrow(
    "version 2 of ACP",
  );
});
