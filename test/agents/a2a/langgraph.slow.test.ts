/** LangGraph's dialect, with the shapes that `langgraph.long.test.ts` gets from its own server. */
import { describe, expect, test } from "vitest";
import { matching } from "../../support/programs/cli.ts";
import { POLL, useScriptedMembers } from "./scripted-member.ts";
import { type Call, agentMessage, cardOf, taskOf } from "./scripted-server.ts";

const start = useScriptedMembers();

const CARD = { ...cardOf(true), skills: [{ id: "main", name: "support", tags: ["assistant", "langgraph"] }] };
const review = (order: number) => ({ type: "tool_approval", name: "refund", args: { order } });
const INTERRUPTS = {
  question: [{ id: "q", value: "Refund order 18?" }],
  plain: [{ id: "p", value: { question: "Do you want to proceed?", details: "Refund order 18" } }],
  refund: [{ id: "r", value: { action_requests: [{ name: "refund", args: { order: 17 } }] } }],
  both: [17, 18].map((order) => ({ id: `r${order}`, value: review(order) })),
};

/** Answers with the value that has resumed it. Its stored task has neither the answer nor the interrupts. */
async function startLangGraph(persona: object) {
  let pending: object[] = [];
  const thread = { isReadable: true };
  const member = await start(
    CARD,
    ({ method, params, text, reply, emit, response }: Call) => {
      if (method === "GetTask")
        return reply(
          pending.length > 0
            ? taskOf("t", "INPUT_REQUIRED")
            : taskOf("t", "COMPLETED", [{ text: "Task completed successfully" }]),
        );
      const isResumed = params.message.taskId === "t";
      pending = isResumed ? [] : (INTERRUPTS[text] ?? []);
      const answer = isResumed ? `resumed with ${text ?? JSON.stringify(params.message.parts[0].data)}` : "one two";
      const state = pending.length > 0 ? "INPUT_REQUIRED" : "COMPLETED";
      const artifactWith = (interrupts: object[]) =>
        interrupts.length > 0
          ? { artifactId: "i", name: "Interrupt", parts: interrupts.map((data) => ({ kind: "data", data })) }
          : { artifactId: "a", name: "Assistant Response", parts: [{ kind: "text", text: answer }] };
      if (method === "SendMessage") return reply({ task: taskOf("t", state, undefined, [artifactWith(pending)]) });
      const ids = { taskId: "t", contextId: "context" };
      const toolResults = agentMessage([{ kind: "data", data: { tool_results: [{ content: "PRIVATE" }] } }]);
      emit(
        { task: taskOf("t", "SUBMITTED") },
        { ...ids, kind: "status-update", status: { state: "TASK_STATE_WORKING", message: toolResults } },
        { ...ids, kind: "artifact-update", artifact: artifactWith(pending.slice(-1)) },
        { ...ids, kind: "status-update", status: { state: `TASK_STATE_${state}` }, final: true },
      );
      response.end();
    },
    () => persona,
  );
  member.server.hooks.intercept = ({ url }, _body, response) => {
    if (!url.endsWith("/threads/context/state")) return false;
    const state = { tasks: pending.map((interrupt) => ({ interrupts: [interrupt], result: null })) };
    return Boolean(thread.isReadable ? response.end(JSON.stringify(state)) : response.writeHead(404).end());
  };
  return { ...member, thread };
}

describe.each([true, false])("with streaming: %s", (streaming) => {
  test("an answer and an interrupt's question arrive, and the reply resumes the graph", async () => {
    const { server, ask } = await startLangGraph({ streaming });
    expect(await ask("count")).toMatchObject({ state: "answered", text: "one two" });
    expect(server.calls[0].method).toBe(streaming ? "SendStreamingMessage" : "SendMessage");
    expect(await ask("question", { thread: "a" })).toMatchObject({ state: "needs-input", text: "Refund order 18?" });
    expect(await ask("yes", { thread: "a" })).toMatchObject({ state: "answered", text: "resumed with yes" });
  });

  test("the owner decides on the middleware's request", async () => {
    const { agent, send } = await startLangGraph({ streaming });
    for (const [allow, type] of [
      [false, "reject"],
      [true, "approve"],
    ] as const) {
      const request = await send("refund");
      await expect
        .poll(() => agent.runner.status().permissions, POLL)
        .toMatchObject([{ title: "Call the tool refund", detail: matching(/"order":17/) }]);
      expect(await request.status()).toMatchObject({ state: "working" });
      await agent.runner.call("decide", { id: agent.runner.status().permissions[0].id, allow });
      expect((await request.result()).text).toBe(`resumed with {"resume":{"decisions":[{"type":"${type}"}]}}`);
      await expect.poll(() => agent.runner.status().permissions, POLL).toEqual([]);
    }
  });
});

test("a reply resumes an interrupt that asks for approval only with confirmations: sender", async () => {
  for (const [fields, state] of [
    [{}, "failed"],
    [{ confirmations: "sender" }, "answered"],
  ] as const) {
    const { ask } = await startLangGraph(fields);
    await ask("plain", { thread: "a" });
    expect(await ask("no", { thread: "a" })).toMatchObject({ state });
  }
});

test("a sender's reply approves only the calls that it was shown", async () => {
  const { agent, ask, thread } = await startLangGraph({ confirmations: "sender" });
  for (const [isReadable, first] of [
    [true, "approve"],
    [false, "reject"],
  ] as const) {
    thread.isReadable = isReadable;
    const question = await ask("both", { thread: first });
    expect([question.text.includes('"order":17'), question.text.includes('"order":18')]).toEqual([isReadable, true]);
    thread.isReadable = true;
    const resume = { r17: { type: first }, r18: { type: "approve" } };
    expect((await ask("approve", { thread: first })).text).toBe(`resumed with ${JSON.stringify({ resume })}`);
  }
  await expect.poll(agent.log, POLL).toMatch(/Cannot read its question.*404[^]*Denied a tool call that the sender/);
});

test.each([
  ["owner", "failed", /was not sent/],
  ["sender", "answered", /resumed with/],
])("with confirmations: %s, a sender's own resume value is %s", async (confirmations, state, text) => {
  const { ask } = await startLangGraph({ confirmations, messageParts: "intact" });
  await ask("question", { thread: "a" });
  const parts = [{ kind: "data", data: { resume: { decisions: [{ type: "approve" }] } } }];
  expect(await ask(parts, { thread: "a" })).toMatchObject({ state, text: matching(text) });
});
