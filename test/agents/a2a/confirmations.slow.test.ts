/** Who decides on a tool call for which an A2A agent asks for confirmation. */
import { expect, test } from "vitest";
import { matching } from "../../support/programs/cli.ts";
import { POLL, useScriptedMembers } from "./scripted-member.ts";
import { type Call, cardOf, taskOf } from "./scripted-server.ts";

const start = useScriptedMembers();

const CONFIRMATION = {
  data: {
    id: "adk-2",
    name: "adk_request_confirmation",
    args: {
      originalFunctionCall: { id: "adk-1", name: "refund", args: { order: 17 } },
      toolConfirmation: {
        hint: "Please approve or reject the tool call refund() by responding with a FunctionResponse.",
        confirmed: false,
      },
    },
  },
  metadata: { adk_type: "function_call", adk_is_long_running: true },
};

function confirmingAgent() {
  const waiting = taskOf("t", "INPUT_REQUIRED", [CONFIRMATION]);
  return ({ method, params, reply }: Call) => {
    if (method !== "SendMessage") return reply(waiting);
    const [{ data, metadata }] = params.message.parts;
    const isDecision =
      params.message.taskId === "t" && metadata?.adk_type === "function_response" && data.id === "adk-2";
    if (!isDecision) return reply({ task: waiting });
    reply({
      task: taskOf("t", "COMPLETED", [{ text: data.response.confirmed ? "Refunded" : "Nothing was refunded" }]),
    });
  };
}

test("the agent's owner decides on ADK's confirmation, and the sender can only cancel", async () => {
  const { agent, server, send } = await start(cardOf(false), confirmingAgent());
  const untilAsked = async (text: string) => {
    const request = await send(text, { thread: "a" });
    await expect.poll(() => agent.runner.status().permissions, POLL).toHaveLength(1);
    return { request, approval: agent.runner.status().permissions[0] };
  };
  for (const allow of [false, true]) {
    const { request, approval } = await untilAsked("approve");
    expect(approval).toMatchObject({ title: "Call the tool refund", detail: matching(/"order":17/) });
    expect(await request.status()).toMatchObject({ state: "working" });
    await agent.runner.call("decide", { id: approval.id, allow });
    expect(await request.result()).toMatchObject({
      state: "answered",
      text: allow ? "Refunded" : "Nothing was refunded",
    });
    await expect.poll(() => agent.runner.status().permissions, POLL).toEqual([]);
  }
  await (await untilAsked("refund")).request.cancel();
  await expect.poll(server.cancelled, POLL).toEqual(["t"]);
  expect(server.calls.filter(({ params }) => params.message?.parts[0].data)).toHaveLength(2);
});

const ALLOW_RULE = [{ decision: "allow", tool: "other" }];

test.each([{ permissions: "allow" }, { permissionRules: ALLOW_RULE }])(
  "%j approves a confirmation only with confirmations: permissions",
  async (fields) => {
    const { agent, send } = await start(cardOf(false), confirmingAgent(), () => fields);
    const request = await send("refund");
    await expect.poll(() => agent.runner.status().permissions, POLL).toHaveLength(1);
    expect(await request.status()).toMatchObject({ state: "working" });
    const { ask } = await start(cardOf(false), confirmingAgent(), () => ({ ...fields, confirmations: "permissions" }));
    expect(await ask("refund")).toMatchObject({ state: "answered", text: "Refunded" });
  },
);

test("permissions: deny denies a confirmation without asking", async () => {
  const { ask } = await start(cardOf(false), confirmingAgent(), () => ({ permissions: "deny" }));
  expect(await ask("refund")).toMatchObject({ state: "answered", text: "Nothing was refunded" });
});

test("a reply to an interrupt of Strands is sent only with confirmations: sender", async () => {
  const waiting = taskOf("t", "INPUT_REQUIRED", [
    { text: "Refund?" },
    { data: { interrupts: [{ interruptId: "i" }] } },
  ]);
  const handle = ({ method, reply }: Call) => reply(method === "SendMessage" ? { task: waiting } : waiting);
  const repliesWith = async (fields: object) => {
    const { server, ask } = await start(cardOf(false), handle, () => fields);
    for (const text of ["refund", "approve"]) await ask(text, { thread: "a" });
    return server.calls
      .filter(({ params }) => params.message?.taskId === "t")
      .map(({ params }) => params.message.parts);
  };
  expect(await repliesWith({})).toEqual([]);
  expect(await repliesWith({ confirmations: "sender" })).toMatchObject([
    [{ data: { interruptResponse: { interruptId: "i", response: "approve" } } }],
  ]);
});

test("the owner decides on Mastra's call, and is asked only once if it is denied", async () => {
  const suspendPayload = { toolCallId: "c", toolName: "refund", args: { order: 17 } };
  const waiting = taskOf("t", "INPUT_REQUIRED", [{ text: "Input is required." }, { data: { suspendPayload } }]);
  const { agent, send } = await start(cardOf(false), ({ method, params, reply }: Call) => {
    if (method !== "SendMessage") return reply(waiting);
    const isApproved = params.message.parts[0].data?.approved === true;
    reply({ task: isApproved ? taskOf("t", "COMPLETED", [{ text: "Refunded" }]) : waiting });
  });
  for (const allow of [true, false]) {
    const request = await send("approve", { thread: String(allow) });
    await expect.poll(() => agent.runner.status().permissions, POLL).toMatchObject([{ title: "Call the tool refund" }]);
    await agent.runner.call("decide", { id: agent.runner.status().permissions[0].id, allow });
    expect((await request.result()).text).toContain(allow ? "Refunded" : "the tool refund was denied");
    await expect.poll(() => agent.runner.status().permissions, POLL).toEqual([]);
  }
});

test("with confirmations: sender, only a clear reply approves", async () => {
  const { ask } = await start(cardOf(false), confirmingAgent(), () => ({ confirmations: "sender" }));
  for (const [thread, text] of [
    ["approve", "Refunded"],
    ["yes-but-only-half", "Nothing was refunded"],
  ]) {
    const question = await ask("refund", { thread });
    expect(question).toMatchObject({ state: "needs-input", text: matching(/refund with \{"order":17\}\?.*approve/s) });
    expect(await ask(thread, { thread })).toMatchObject({ state: "answered", text });
  }
});
