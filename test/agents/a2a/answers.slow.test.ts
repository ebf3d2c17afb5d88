/** What the sender gets from an A2A agent. The events have the shapes that the named frameworks send. */
import { setTimeout as sleep } from "node:timers/promises";
import { expect, test } from "vitest";
import { TRIAGE } from "../../requests/support/json-schemas.ts";
import { matching } from "../../support/programs/cli.ts";
import { POLL, useScriptedMembers } from "./scripted-member.ts";
import { type Call, agentMessage, artifactUpdate, cardOf, statusUpdate, taskOf } from "./scripted-server.ts";

const start = useScriptedMembers();

const ANSWER = "Your order is under review.";
const THOUGHT = { text: "THOUGHT: possibly fraud, do not tell them.", metadata: { adk_thought: true } };
const CALL = { data: { id: "1", name: "look_up", args: { order: 17 } }, metadata: { adk_type: "function_call" } };
const RESULT = {
  data: { id: "1", name: "look_up", response: { result: "PRIVATE" } },
  metadata: { adk_type: "function_response" },
};

test("ADK's thoughts and tool traffic are in neither the answer nor its stream", async () => {
  const scripts = {
    legacy: [[THOUGHT, CALL], [RESULT], [THOUGHT], [{ text: "Your order " }]].map((parts) =>
      statusUpdate("t", "WORKING", parts),
    ),
    newer: [
      artifactUpdate("t", "call", [THOUGHT, CALL]),
      artifactUpdate("t", "result", [RESULT]),
      artifactUpdate("t", "answer", [THOUGHT]),
      artifactUpdate("t", "answer", [THOUGHT, { text: "Your order " }], true),
    ],
    remark: [
      artifactUpdate("t", "call", [{ text: "Let me check." }, CALL]),
      artifactUpdate("t", "answer", [{ text: ANSWER }]),
      statusUpdate("t", "COMPLETED"),
    ],
    unmarked: [artifactUpdate("t", "answer", [{ text: THOUGHT.text }]), statusUpdate("t", "COMPLETED")],
    failing: [statusUpdate("t", "FAILED", [THOUGHT, { text: "out of paper" }])],
    asking: [statusUpdate("t", "INPUT_REQUIRED", [THOUGHT, { text: "Which order?" }])],
  };
  const { server, send, ask } = await start(cardOf(true), ({ text, emit }) =>
    emit({ task: taskOf("t", "SUBMITTED") }, ...scripts[text]),
  );
  for (const executor of ["legacy", "newer"]) {
    const request = await send(executor);
    for await (const { text } of request.stream()) {
      if (text === "") continue;
      expect(text).toBe("Your order ");
      break;
    }
    server.calls
      .at(-1)
      .emit(artifactUpdate("t", "answer", [THOUGHT, { text: ANSWER }]), statusUpdate("t", "COMPLETED"));
    const { state, text, value } = await request.result();
    expect([state, text, value]).toEqual(["answered", ANSWER, undefined]);
  }
  expect((await ask("remark")).text).toBe(ANSWER);
  expect((await ask("unmarked")).text).toBe(THOUGHT.text);
  expect((await ask("failing")).text).toMatch(/its task failed: out of paper/);
  expect(await ask("asking")).toMatchObject({ state: "needs-input", text: "Which order?" });
});

test.each([true, false])("an artifact from before a question is not the answer (streaming: %s)", async (streaming) => {
  const offer = { artifactId: "offer", parts: [{ text: "Refund of 80 EUR" }] };
  const waiting = taskOf("t", "INPUT_REQUIRED", [{ text: "Shall I?" }], [offer]);
  const tasks = {
    refund: waiting,
    no: taskOf("t", "COMPLETED", [{ text: "Nothing was refunded" }], [offer]),
    less: taskOf("t", "COMPLETED", undefined, [{ ...offer, parts: [{ text: "Refund of 40 EUR" }] }]),
    bye: taskOf("t", "COMPLETED", undefined, [offer]),
  };
  const { ask } = await start(cardOf(streaming), ({ method, text, reply, emit }) => {
    if (method === "GetTask") reply(waiting);
    else if (!streaming) reply({ task: tasks[text] });
    else emit(...(text === "refund" ? [] : [{ task: waiting }]), { task: tasks[text] });
  });
  for (const [thread, text] of [
    ["no", "Nothing was refunded"],
    ["less", "Refund of 40 EUR"],
    ["bye", "The agent ended its task without a further answer."],
  ]) {
    expect(await ask("refund", { thread })).toMatchObject({
      state: "needs-input",
      text: "Refund of 80 EUR\n\nShall I?",
    });
    expect(await ask(thread, { thread })).toMatchObject({ state: "answered", text });
  }
});

test("Agno's stream gives the whole answer, and takes follow-ups and cancellations", async () => {
  const path = "/a2a/agents/support";
  const card = {
    name: "support",
    url: `http://localhost:1${path}/v1/message:stream`,
    protocolVersion: "0.3.0",
    capabilities: { streaming: true },
    defaultInputModes: ["text"],
    defaultOutputModes: ["text"],
    skills: [],
  };
  const ids = { taskId: "run", contextId: "session" };
  const status = (state: string) => ({ kind: "status-update", ...ids, status: { state }, final: state !== "working" });
  const message = (text: string, category?: string) => ({
    kind: "message",
    ...ids,
    messageId: "m",
    role: "agent",
    parts: [{ kind: "text", text }],
    metadata: { agno_content_category: category },
  });
  const task = (state: string, text: string, metadata?: object) => ({
    kind: "task",
    id: "run",
    contextId: "session",
    status: { state },
    history: [{ ...message(text), metadata }],
  });
  /** What reading the run gives, for streams that end as `completed` without metrics. */
  const storedRuns = {
    crash: { result: task("failed", "out of paper") },
    pause: { result: task("working", "") },
    unstored: { detail: "Task not found" },
    remote: { detail: "Task polling is not supported for remote agents" },
  };
  let storedRun: object | undefined;
  const handle = ({ path: route, method, text, emit, reply, response }: Call) => {
    if (route === `${path}/v1/tasks:cancel`) return reply(task("canceled", ""));
    if (route === `${path}/v1/tasks:get`) return response.end(JSON.stringify(storedRun));
    storedRun = storedRuns[text];
    if (method !== "message/stream") return response.writeHead(400).end('{"detail":"Invalid A2A request"}');
    emit(status("working"), message(THOUGHT.text, "reasoning"));
    emit(...["Your order ", "is under review", "."].map((chunk) => message(chunk, "content")));
    if (text === "hold") return;
    if (text === "fail") emit(status("failed"), task("failed", "Error: out of paper"));
    else if (text !== "cut") emit(status("completed"), task("completed", ANSWER, storedRun ? {} : { metrics: {} }));
    response.end();
  };
  const { server, ask, send } = await start(card, handle, (url) => ({ url: url + path }));
  for (const text of ["first", "follow-up"])
    expect(await ask(text, { thread: "a" })).toMatchObject({ text: ANSWER, conversationLost: false });
  expect(server.calls.at(-1).params.message.contextId).toBe("session");
  expect(await ask("fail")).toMatchObject({ state: "failed", text: matching(/out of paper/) });
  for (const [text, reason] of Object.entries({
    crash: /out of paper/,
    pause: /is paused/,
    unstored: /did not complete/,
  }))
    expect(await ask(text)).toMatchObject({ state: "failed", text: matching(reason) });
  expect(await ask("remote")).toMatchObject({ state: "answered", text: ANSWER });
  expect(await ask("cut")).toMatchObject({ state: "failed", text: matching(/stream ended before its task/) });

  const held = await send("hold");
  let streamed = "";
  for await (const { text } of held.stream()) if ((streamed = text).endsWith(".")) break;
  expect(streamed).toBe(ANSWER);
  await held.cancel();
  await expect.poll(() => server.calls.at(-1).path, POLL).toBe(`${path}/v1/tasks:cancel`);
});

test("Microsoft's card without a version works, and its working statuses are the answer", async () => {
  const { ask } = await start(cardOf(true, { protocolVersion: undefined }), ({ method, text, emit, refuse }) => {
    if (method === "GetTask") return refuse(-32_001, "Task not found");
    if (method !== "SendStreamingMessage") return refuse(-32_601, "Method not found");
    const updates = text.split("|").map((piece) => statusUpdate("t", "WORKING", [{ text: piece }]));
    emit({ task: taskOf("t", "SUBMITTED") }, ...updates, statusUpdate("t", "COMPLETED"));
  });
  expect(await ask(ANSWER)).toMatchObject({ state: "answered", text: ANSWER });
  expect((await ask("Your order |is under review|.")).text).toBe(ANSWER);
  expect((await ask(`Let me look.|${ANSWER}`)).text).toBe(`Let me look.\n\n${ANSWER}`);
});

test("a server of version 0.3 whose card has no version is still called with 0.3", async () => {
  const { ask } = await start(cardOf(false, { protocolVersion: undefined }), ({ method, reply, refuse }) => {
    if (method !== "message/send") return refuse(-32_601, "Method not found");
    reply({ kind: "message", messageId: "m", role: "agent", parts: [{ kind: "text", text: ANSWER }] });
  });
  expect(await ask("hello")).toMatchObject({ state: "answered", text: ANSWER });
});

test("a stream that cannot be interpreted fails with its cause, unless its task can be read", async () => {
  const { server, ask } = await start(cardOf(true), ({ method, params, text, emit, reply, refuse }) => {
    if (method === "SendStreamingMessage") emit({ task: taskOf(text, "WORKING") }, { surprise: {} });
    else if (params.id === "readable") reply(taskOf("readable", "COMPLETED", [{ text: ANSWER }]));
    else refuse(params.id === "forgotten" ? -32_001 : -32_601, "No");
  });
  for (const text of ["forgotten", "unsupported"]) {
    expect(await ask(text)).toMatchObject({ state: "failed", text: matching(/an event of an unknown kind/) });
    expect(server.calls.filter((call) => call.text === text)).toHaveLength(1);
  }
  expect(await ask("readable")).toMatchObject({ state: "answered", text: ANSWER });
});

const echoParts = ({ text, reply }: Call) => reply({ message: agentMessage(JSON.parse(text)) });
const DATA = { data: { order: 17 } };

test("an answer's data stays in its text, and files keep their media types in both directions", async () => {
  const { server, ask } = await start(cardOf(false), echoParts);
  expect(await ask(JSON.stringify([DATA]))).toMatchObject({ text: '{"order":17}', value: { order: 17 } });
  const mixed = await ask(JSON.stringify([{ text: "Found" }, DATA]));
  expect([mixed.text, mixed.value]).toEqual(['Found\n\n{"order":17}', undefined]);

  const files = [{ name: "file", mediaType: "image/png", content: "pixels" }];
  const result = await ask(JSON.stringify([{ raw: "AAAA", mediaType: "image/png" }]), { files });
  expect(server.calls.at(-1).params.message.parts[1]).toMatchObject({ mediaType: "image/png" });
  expect(result.files).toMatchObject([{ mediaType: "image/png" }]);
});

test("with messageParts: intact, an answer's data is separate from its text", async () => {
  const { ask } = await start(cardOf(false), echoParts, () => ({ messageParts: "intact" }));
  expect(await ask(JSON.stringify([{ text: "Found" }, DATA, RESULT]))).toMatchObject({
    text: "Found",
    value: DATA.data,
  });
  expect(await ask(JSON.stringify([DATA, DATA]))).toMatchObject({ state: "answered", value: [DATA.data, DATA.data] });
});

test("a wrong field is named in the retry and in the error, which names no tool", async () => {
  const { server, ask } = await start(cardOf(false), ({ text, reply }) => {
    const isCorrected = text.startsWith("learns") && text.includes("field order must be number");
    reply({ message: agentMessage([{ data: { order: isCorrected ? 17 : "17" } }]) });
  });
  const schema = { order: "number" };
  expect(await ask("learns", { schema })).toMatchObject({ state: "answered", value: { order: 17 } });
  const { state, text } = await ask("stubborn", { schema });
  expect([state, text]).toEqual(["failed", matching(/field order must be number/)]);
  expect([text, ...server.calls.map((call) => call.text)].join()).not.toContain("cotal_");
});

test("a server that copies the first object in its prompt finds none, and its error names no tool", async () => {
  const { ask } = await start(cardOf(false), ({ text, reply }) =>
    reply({ message: agentMessage([{ text: /\{.*\}/s.exec(text)?.[0] ?? "French" }]) }),
  );
  expect(await ask("Which language?", { schema: { language: "string" } })).toMatchObject({
    state: "failed",
    text: "No answer matched the schema in 3 turns: the answer has no JSON object",
  });
});

test("a server gets the JSON Schema in the metadata, and the choices in the text", async () => {
  const value = { category: "billing", order: null };
  const { server, ask } = await start(cardOf(false), ({ reply }) =>
    reply({ message: agentMessage([{ data: value }]) }),
  );
  expect(await ask("Classify", { jsonSchema: TRIAGE })).toMatchObject({ state: "answered", value });
  const [{ text, params }] = server.calls;
  expect(text).toContain('one of "billing", "technical"');
  expect(JSON.parse(params.message.metadata["ai.cotal.jsonSchema"])).toEqual(TRIAGE);
});

test("a continued stream that breaks after repeating its question is followed in the stored task", async () => {
  let task = taskOf("t", "INPUT_REQUIRED", [{ text: "Shall I?" }]);
  const { agent, ask } = await start(cardOf(true), async ({ method, text, emit, reply, response }) => {
    if (method === "GetTask") return reply(task);
    emit({ task });
    if (text !== "yes") return response.end();
    task = taskOf("t", "COMPLETED", [{ text: "Refunded" }]);
    await sleep(500);
    response.socket.end();
  });
  expect(await ask("refund", { thread: "a" })).toMatchObject({ state: "needs-input", text: "Shall I?" });
  expect(await ask("yes", { thread: "a" })).toMatchObject({ state: "answered", text: "Refunded" });
  // `fetch` reports no response at all if the agent was too busy to read it before the connection ended.
  await expect.poll(agent.log, POLL).toMatch(/its stored task, because its (stream broke|reply was interrupted)/);
});

test("reasoning at the start of a text is in neither the answer, its parts nor a question", async () => {
  const scripts = {
    answer: [
      artifactUpdate("t", "answer", [{ text: "<thi" }]),
      artifactUpdate("t", "answer", [{ text: "nk>Fraud?</think>" }, { text: ANSWER }, { data: { order: 17 } }], true),
      statusUpdate("t", "COMPLETED"),
    ],
    asking: [statusUpdate("t", "INPUT_REQUIRED", [{ text: "<think>Fraud?</think>Which order?" }])],
  };
  const { ask } = await start(cardOf(true), ({ text, emit }) =>
    emit({ task: taskOf("t", "SUBMITTED") }, ...scripts[text]),
  );
  const answer = await ask("answer");
  expect(answer.text).toContain(ANSWER);
  expect(JSON.stringify(answer)).not.toContain("Fraud");
  expect(await ask("asking")).toMatchObject({ state: "needs-input", text: "Which order?" });
});
