/** What senders and workflows are told about a turn. Real runners on a real broker; the test plays the agent. */
import { afterAll, beforeAll, expect, test } from "vitest";
import type { Session } from "../../../shared/sdk/index.ts";
import { OWNER, type Runners, type TestAgent, runnersOf } from "../../support/agents/runners.ts";
import { type Sessions, take } from "../../support/spaces/sessions.ts";
import { type TestSpace, startSpace } from "../../support/spaces/space.ts";

let space: TestSpace;
let sessions: Sessions;
let runners: Runners;
let agent: TestAgent;
let ann: Session;
let turns = 0;

beforeAll(async () => {
  space = await startSpace();
  sessions = space.sessions;
  runners = runnersOf(space);
  [agent, ann] = await Promise.all([runners.start("main"), sessions.minted({ owner: OWNER, actor: "ann" })]);
});
afterAll(async () => {
  await runners.stopAll();
  await space.stop();
});

const nextText = async () => (await take(ann, 1))[0].text;
const status = () => expect.poll(() => agent.runner.status());
const chunk = (text: string) => ({ sessionUpdate: "agent_message_chunk", content: { type: "text", text } });

async function turnFor(text: string) {
  await ann.dm(agent.id, text);
  return agent.nextTurn();
}

async function workflowTurn(fields = {}) {
  const result = agent.runner.call("turn", { id: `${(turns += 1)}`, from: ann.me.id, prompt: "work", ...fields });
  return { result, ...(await agent.nextTurn()) };
}

test("the end of an earlier turn's command, or of a call that has ended, does not divide the answer", async () => {
  const earlier = await workflowTurn();
  earlier.update({ sessionUpdate: "tool_call", toolCallId: "old", title: "sleep 5", status: "in_progress" });
  earlier.end("Started");
  await earlier.result;
  const turn = await workflowTurn();
  turn.update(chunk("Let me check."));
  turn.update({ sessionUpdate: "tool_call", toolCallId: "new", title: "ls", status: "completed" });
  turn.update(chunk("Do not "));
  for (const toolCallId of ["old", "new"])
    turn.update({ sessionUpdate: "tool_call_update", toolCallId, status: "completed" });
  turn.end("refund order 17.");
  expect(await turn.result).toMatchObject({ status: "done", note: "Do not refund order 17." });
});

test("an answer has its links, but not the reasoning with which its messages start", async () => {
  const turn = await turnFor("Where is it?");
  const link = { type: "resource_link", name: "report.pdf", uri: "https://example.com/report.pdf" };
  turn.update({ ...chunk("<think>Hm.</think>It is done."), messageId: "1" });
  for (const text of ["<thi", "nk>Hm.</think>", "See"]) turn.update({ ...chunk(text), messageId: "2" });
  turn.update({ sessionUpdate: "agent_message_chunk", content: link, messageId: "2" });
  turn.update({ sessionUpdate: "tool_call", toolCallId: "1", title: "ls", status: "completed" });
  turn.end("<think>Nothing to add.</think>");
  expect(await nextText()).toBe("It is done.\n\nSee [report.pdf](https://example.com/report.pdf)");
});

test("tokens count once, whether a program reports running totals or those of each turn", async () => {
  const counter = await runners.start("counter");
  const count = async (inputTokens: number, outputTokens: number) => {
    const result = counter.runner.call("turn", { id: `${(turns += 1)}`, from: ann.me.id, prompt: "work" });
    const usage = { inputTokens, outputTokens, totalTokens: inputTokens + outputTokens };
    (await counter.nextTurn()).respond({ stopReason: "end_turn", usage }, "Done");
    return (await result).usage.tokens;
  };
  expect([await count(900, 100), await count(1800, 200), await count(2700, 300)]).toEqual([1000, 1000, 1000]);
  await counter.runner.stop();
  await counter.restart();
  expect(await count(3600, 400)).toBe(1000);

  await counter.runner.stop();
  await counter.restart({ fresh: true });
  const ownCounts = [await count(900, 100), await count(1000, 200), await count(1100, 100), await count(1200, 300)];
  expect(ownCounts.reduce((sum, tokens) => sum + tokens)).toBe(1000 + 1200 + 1200 + 1500);
});

test.each([
  ["refusal", "the model refused"],
  ["max_tokens", "token limit"],
  ["max_turn_requests", "limit of requests"],
  ["cancelled", "cancelled"],
])("the stop reason %s blocks a turn, answers no question and is told to a sender", async (stopReason, why) => {
  const turn = await workflowTurn();
  turn.respond({ stopReason }, "So far");
  expect(await turn.result).toMatchObject({ status: "blocked", note: expect.stringMatching(`${why}[^]*So far`) });
  const question = await workflowTurn({ schema: { approved: "boolean" } });
  question.respond({ stopReason }, '{"approved":true} would be wrong, because');
  expect(await question.result).toMatchObject({ status: "unanswered", note: expect.stringContaining(why) });
  (await turnFor("work")).respond({ stopReason }, "So far");
  expect(await nextText()).toMatch(new RegExp(`^So far\n.*stopped early.*${why}`));
});

test("an answer of 100 kB is whole, and a longer one is refused for its size", async () => {
  const answerWith = async (feedback: string) => {
    const turn = await workflowTurn({ schema: { feedback: "string" } });
    await agent.tool("cotal_answer", { value: { feedback } });
    turn.end("Done.");
    return turn.result;
  };
  const feedback = "x".repeat(100_000);
  expect(await answerWith(feedback)).toMatchObject({ status: "answered", value: { feedback } });
  expect(await answerWith(feedback + feedback)).toMatchObject({
    status: "unanswered",
    note: expect.stringContaining("the answer is over 131072 bytes"),
  });
});

test.each([
  ["200,000 characters", "x".repeat(200_000), false],
  ["2 MB", "x".repeat(2_000_000), true],
  ["emoji and escapes", '😀"\u0001'.repeat(50_000), true],
])("an answer of %s keeps its verdict, and is whole or marked", async (_, body, isCut) => {
  const text = `Start ${body} Verdict: reject`;
  const turn = await workflowTurn();
  turn.end(text);
  const { note } = await turn.result;
  const [, start, missing = "0", end = ""] = /^([^\n]*)(?:\n\[truncated: (\d+) .*\n([^]*))?$/.exec(note);
  expect([missing !== "0", start.length + Number(missing) + end.length]).toEqual([isCut, text.length]);
  expect([note.slice(0, 5), note.slice(-15), note.isWellFormed()]).toEqual(["Start", "Verdict: reject", true]);
  (await turnFor("review")).end(text);
  expect(await nextText()).toBe(note);
});

test("a workflow is told that a turn had no answer, and a retry after an outage keeps its reason", async () => {
  const turn = await workflowTurn();
  turn.fail("rate limit exceeded");
  const retry = await agent.nextTurn();
  await status().toMatchObject({ state: "working", reason: expect.stringMatching(/^retrying after provider error/) });
  retry.end();
  expect(await turn.result).toMatchObject({ note: expect.stringContaining("gave no answer") });
  await status().not.toHaveProperty("reason");
});

test("text after an early message is sent too, but text before it is not", async () => {
  const turn = await turnFor("work");
  await agent.tool("cotal_dm", { to: ann.me.id, text: "On it" });
  turn.end("The answer");
  expect([await nextText(), await nextText()]).toEqual(["On it", "The answer"]);

  const next = await turnFor("work");
  next.update(chunk("I will send it"));
  next.update({ sessionUpdate: "tool_call", toolCallId: "1", title: "Sending" });
  await expect.poll(agent.log).toContain("Sending");
  await agent.tool("cotal_dm", { to: ann.me.id, text: "Sent" });
  next.end();
  (await turnFor("again")).end("Again");
  expect([await nextText(), await nextText()]).toEqual(["Sent", "Again"]);
});

test("work after a turn can ask for approval, and its answer reaches the sender", async () => {
  const turn = await turnFor("build");
  turn.end("Started");
  expect(await nextText()).toBe("Started");
  await status().toMatchObject({ state: "idle" });
  const decided = turn.askPermission({ title: "deploy" });
  await status().toMatchObject({ state: "waiting" });
  await agent.runner.call("decide", { id: agent.runner.status().permissions[0].id, allow: true });
  expect(await decided).toBe("allow_once");
  turn.update(chunk("Deployed"));
  expect(await nextText()).toBe("Deployed");
  await status().toMatchObject({ state: "idle" });
});

test.each([
  ["a line", "Please sign in at the website\n", "Please sign in at the website"],
  ["terminal codes before a message", "\u001B]0;title\u0007\u001B[2KLoading", "Loading"],
  ["JSON that is no message", '{"id":4,"level":"info"}\n[1]\n', '{"id":4,"level":"info"}'],
  ["a brace before a message", 'Config: {"id": ', 'Config: {"id":'],
])("output that is not protocol (%s) is logged, and the turn ends once", async (_, output, logged) => {
  const turn = await turnFor("work");
  turn.print(output);
  turn.end("Finished");
  expect(await nextText()).toBe("Finished");
  await expect.poll(agent.log).toContain(logged);
});

test("a program that waits for a sign-in instead of starting is quoted", async () => {
  const command = ["sh", "-c", "printf 'Enter your sign-in code: '; sleep 600"];
  await expect(runners.start("hint", { command }, { startMs: 6000 })).rejects.toThrow("Enter your sign-in code");
});

test("a peer's @ reaches the program only as a JSON escape", async () => {
  const turn = await turnFor("/clear @/etc/passwd \\@x");
  expect(turn.text).not.toContain("@");
  expect(JSON.parse(turn.text.split("\n").at(-1)).text).toBe("/clear @/etc/passwd \\@x");
  turn.end("ok");
  expect(await nextText()).toBe("ok");
});

test.each([
  ["has ended", ["Session not found"], ["load"]],
  ["is unknown", ['Resource not found: {"sessionId":"test"}'], ["load"]],
  ["is full", ["400 prompt is too long"], ["new"]],
  [
    "is full in llama.cpp",
    ["400 request (8293 tokens) exceeds the available context size (8192 tokens), try increasing it"],
    ["new"],
  ],
  ["fills llama.cpp's context while it writes", ["500 Context size has been exceeded."], ["new"]],
  ["keeps failing", ["invalid history", "invalid history"], ["new"]],
])("a conversation that %s is replaced, and the message is answered", async (_, errors, opened) => {
  const before = agent.opened.length;
  await ann.dm(agent.id, "work");
  for (const error of errors) (await agent.nextTurn()).fail(error);
  (await agent.nextTurn()).end("Recovered");
  expect(await nextText()).toBe("Recovered");
  expect(agent.opened.slice(before)).toEqual(opened);
});

test("a message that does not fit in a new conversation either is blocked", async () => {
  const turn = await workflowTurn();
  turn.respond({ stopReason: "max_tokens" });
  (await agent.nextTurn()).respond({ stopReason: "max_tokens" });
  expect(await turn.result).toMatchObject({ status: "blocked", note: expect.stringContaining("token limit") });
});

test.each([
  [1, "direct", "direct"],
  [3, "direct", "direct"],
  [3, "role", "role"],
  [2, "direct", "role"],
])("%i %s requests for which the agent's own HTTP call fails do not hold up a %s request", async (count, bad, good) => {
  const name = `${bad}${count}${good}`;
  const desk = await runners.start(name, { role: name }, { retryMs: 1 });
  const sender = await sessions.minted({ owner: OWNER, actor: `customer_${name}` });
  const send = (kind: string, text: string) => (kind === "role" ? sender.ask(name, text) : sender.dm(desk.id, text));
  const play = async () => {
    for (;;) {
      const turn = await desk.nextTurn();
      if (turn.text.split("\n").at(-1)?.includes("good ticket")) turn.end("Solved");
      else turn.fail("HTTP Error 404: Not Found");
    }
  };
  void play();
  for (let sent = 0; sent < count; sent += 1) await send(bad, "missing ticket");
  await expect.poll(desk.log).toContain("404");
  await send(good, "good ticket");
  const refusal = expect.stringContaining("failed 3 times (HTTP Error 404");
  const replies: string[] = [];
  while (replies.length <= count) {
    const [{ text, notice }] = await take(sender, 1);
    if (notice === undefined) replies.push(text);
  }
  expect(replies).toEqual([refusal, "Solved", ...Array(count - 1).fill(refusal)]);
  await expect.poll(() => desk.runner.status().state).toBe("idle");
  await desk.runner.stop();
});

test("an agent whose every turn fails gives up one message, then pauses with its queue", async () => {
  const broken = await runners.start("broken", {}, { retryMs: 1 });
  const states: string[] = [];
  broken.runner.onStatus(({ state, reason }) => states.push(`${state}: ${reason}`));
  for (const text of ["one", "two", "three"]) await ann.dm(broken.id, text);
  for (let attempt = 0; attempt < 10; attempt += 1) (await broken.nextTurn()).fail("bad configuration");
  expect(await nextText()).toContain("failed 3 times (bad configuration)");
  await expect.poll(() => states).toContain("paused: every turn fails: bad configuration");
  expect(broken.runner.status().warning).toContain("it gave up its last message");
  for (const text of ["two", "three"]) {
    const turn = await broken.nextTurn();
    expect(turn.text).toContain(`"text":"${text}"`);
    turn.end(text);
    expect(await nextText()).toBe(text);
  }
  expect(broken.runner.status().warning ?? "").not.toContain("gave up");
});

test("a program that should ask gets a warning if it edits without asking", async () => {
  expect(agent.runner.status().warning ?? "").not.toContain("without asking");
  const turn = await workflowTurn();
  turn.update({ sessionUpdate: "tool_call", toolCallId: "2", title: "Edit a.js", kind: "edit", status: "completed" });
  turn.end("Done");
  await status().toMatchObject({ warning: expect.stringContaining("it changed a file without asking: Edit a.js") });
});

test("an approval hides a key in a diff or in a list of arguments, and names a change that it cannot show", async () => {
  const turn = await workflowTurn();
  const content = [{ type: "diff", path: ".env", oldText: "A=1\n", newText: "A=1\nAPI_KEY=hunter2hunter2\n" }];
  void turn.askPermission({ title: "Edit", content, rawInput: { command: ["deploy", "--api-key", "hunter3hunter3"] } });
  await status().toMatchObject({ state: "waiting" });
  const [{ detail }] = agent.runner.status().permissions;
  expect(detail).toMatch(/"deploy","--api-key",[^]*\n A=1\n\+API_KEY=/);
  expect(detail).not.toContain("hunter");
  void turn.askPermission({ kind: "edit", content, locations: [{ path: ".env" }, { path: "big.bin" }] });
  await expect.poll(() => agent.runner.status().permissions[1]?.detail).toMatch(/\nThe agent did not .* "big.bin"\.$/);
  turn.end("Done");
  await turn.result;
});
