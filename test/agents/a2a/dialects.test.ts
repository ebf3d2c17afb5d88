/** Servers that depart from A2A give the agent's answer, or a failure that says what they sent and what to try. */
import { describe, expect, test } from "vitest";
import { matching } from "../../support/programs/cli.ts";
import { BREAK, type Script, askScript } from "./memory-server.ts";
import { agentMessage, artifactUpdate, cardOf, statusUpdate, taskOf } from "./scripted-server.ts";

const ANSWER = "Your order is under review.";
const PIECES = ["Your order ", "is under review", "."];
const START = { task: taskOf("t", "SUBMITTED") };
const END = statusUpdate("t", "COMPLETED");

const working = (text: string) => statusUpdate("t", "WORKING", [{ text }]);
const chunk = (text: string, append = false) => artifactUpdate("t", "a", [{ text }], append);
const withArtifact = (...parts: object[]) => taskOf("t", "COMPLETED", undefined, [{ artifactId: "a", parts }]);
const withMessage = (text: string) => taskOf("t", "COMPLETED", [{ text }]);
const withHistory = (texts: string[], task = taskOf("t", "COMPLETED")) => ({
  ...task,
  history: [
    { ...agentMessage([{ text: "Hello" }]), role: "ROLE_USER" },
    ...texts.map((text) => agentMessage([{ text }])),
  ],
});
const STORED = withArtifact({ text: ANSWER });
const PLACEHOLDER = withMessage("Task completed successfully");
const UNKNOWN = { kind: "delta", content: ANSWER };
const NO_STREAM = { streaming: false };

describe.concurrent("a reply that is not whole", () => {
  test.for<[string, unknown[], RegExp]>([
    ["an unknown event", [UNKNOWN, END], /an event of an unknown kind: \{kind: "delta", content\}/],
    ["an event that is not JSON", [ANSWER, END], /an event that is not JSON/],
    [
      "an error",
      [chunk("Your "), JSON.stringify({ error: { code: -1, message: "no paper" } })],
      /the error -1: no paper/,
    ],
    ["an event of over 4 MiB", [chunk("x".repeat(5 * 2 ** 20)), END], /exceeded the maximum/],
    ["a broken connection", [chunk("Your order "), BREAK], /its stream broke/],
    ["an early end", [chunk("Your order ")], /its reply ended before its task/],
    ["another task's answer", [artifactUpdate("other", "a", [{ text: "Hi." }]), END], /an event of another task/],
    ["an unknown state", [statusUpdate("t", "DONE", [{ text: ANSWER }])], /without a valid status.*TASK_STATE_DONE/],
    ["a piece after the end", [chunk("Your order "), END, chunk("is under review.", true)], /went on after/],
    ["pieces without append", [...PIECES.map((piece) => chunk(piece)), END], /without append/],
  ])("with %s, only a stored answer is used", async ([, events, cause], { expect }) => {
    const askWith = (stored?: object) => askScript({ events: [START, ...events], stored });
    for (const stored of [PLACEHOLDER, withMessage("All finished")]) {
      const { state, text } = await askWith(stored);
      expect([state, text, text]).toEqual([
        "failed",
        matching(cause),
        matching(/try streaming: false in the persona$/),
      ]);
      expect(text).not.toContain(ANSWER);
    }
    const { state, text, log } = await askWith(STORED);
    expect([state, text, log.at(-1)]).toEqual(["answered", ANSWER, matching(cause)]);
  });
});

test("streaming: false sends no stream, and gets the answer of a server whose stream cannot be read", async () => {
  const script = { events: [START, UNKNOWN, { task: STORED }], stored: PLACEHOLDER };
  expect(await askScript({ ...script, events: script.events.slice(0, 2) })).toMatchObject({ state: "failed" });
  expect(await askScript({ ...script, persona: NO_STREAM })).toMatchObject({ text: ANSWER, methods: ["SendMessage"] });
});

const RESTARTED = { events: [], sent: { taskId: "t" } };
const ALWAYS_APPENDED = [START, ...PIECES.map((piece) => chunk(piece, true)), END];

test.for<[string, Script, string?]>([
  ["appends even its first chunk", { events: ALWAYS_APPENDED, stored: taskOf("t", "COMPLETED") }],
  ["stores only its last chunk", { events: ALWAYS_APPENDED, stored: withArtifact({ text: "." }) }],
  [
    "repeats a chunk, and stores the answer",
    { events: ALWAYS_APPENDED.toSpliced(2, 0, chunk(PIECES[1], true)), stored: STORED },
  ],
  [
    "sends keep-alive events",
    { events: [START, { ping: 1 }, statusUpdate("t", "COMPLETED", [{ text: ANSWER }])], stored: withMessage(ANSWER) },
  ],
  [
    "uses one task for a conversation",
    {
      events: [START, chunk(ANSWER), END],
      remote: { contextId: "context", taskId: "t" },
      stored: { ...STORED, artifacts: [{ artifactId: "old", parts: [{ text: "Hi." }] }, ...STORED.artifacts] },
    },
  ],
  ["ends as OpenAI does", { events: [START, chunk(ANSWER), END, "[DONE]"] }],
  [
    "sends no final status",
    { events: [START, { artifactUpdate: { ...chunk(ANSWER).artifactUpdate, lastChunk: true } }], stored: PLACEHOLDER },
  ],
  [
    "sends a message before its task",
    { events: [{ message: agentMessage([{ text: "One moment." }]) }, START, chunk(ANSWER), END] },
  ],
  [
    "sends its pieces as messages",
    { events: [START, ...PIECES.map((text) => ({ message: agentMessage([{ text }]) })), END] },
  ],
  ["has its pieces only in the history", { events: [START], stored: withHistory(PIECES), persona: NO_STREAM }],
  [
    "has a remark and its answer in the history",
    { events: [START], stored: withHistory(["Working", "42"]), persona: NO_STREAM },
    "42",
  ],
  [
    "has tokens without spaces in the history",
    { events: [START], stored: withHistory(["订单", "正在", "审核"]), persona: NO_STREAM },
    "订单正在审核",
  ],
  ["has its answer in the stored status after a restart", { ...RESTARTED, stored: withMessage(ANSWER) }],
  [
    "has an unknown part beside its artifact",
    { events: [START, chunk(ANSWER), statusUpdate("t", "COMPLETED", [{ widget: "stars" }])] },
  ],
  [
    "has two artifacts without ids",
    {
      events: [{ task: taskOf("t", "COMPLETED", undefined, [{ parts: [{ text: "A" }] }, { parts: [{ text: "B" }] }]) }],
    },
    "A\n\nB",
  ],
  [
    "reports only completion after its answer",
    { events: [START, working(ANSWER), statusUpdate("t", "COMPLETED", [{ text: "Task completed." }])] },
    `${ANSWER}\n\nTask completed.`,
  ],
  ["sends digits that look cumulative", { events: [START, working("1"), working("10"), END] }, "110"],
  [
    "uses HTTP+JSON of 0.3",
    {
      card: cardOf(true, { protocolBinding: "HTTP+JSON", protocolVersion: "0.3" }),
      events: [{ msg: { messageId: "m", content: [{ text: "Found" }, { data: { data: { order: 17 } } }] } }],
    },
    'Found\n\n{"order":17}',
  ],
])("a server that %s is understood", async ([, script, text = ANSWER]) => {
  expect(await askScript(script)).toMatchObject({ state: "answered", text });
});

test.for<[string, Script, RegExp]>([
  [
    "an unknown part in its answer",
    { events: [{ task: withArtifact({ text: "See" }, { table: [["a"]] }) }], persona: NO_STREAM },
    /a part that Cotal cannot read: \{table\}; make the server send/,
  ],
  [
    "its answer in a wrong field",
    { events: [{ task: { ...withMessage("Done"), output: ANSWER } }], persona: NO_STREAM },
    /cannot read: \{output\}/,
  ],
  [
    "a reply of an unknown kind",
    { events: [{ answer: ANSWER }], persona: NO_STREAM },
    /an event of an unknown kind: \{answer\}/,
  ],
  [
    "several messages without a task",
    { events: PIECES.map((text) => ({ message: agentMessage([{ text }]) })) },
    /went on after/,
  ],
  ["a lost first chunk", { events: ALWAYS_APPENDED.toSpliced(1, 1) }, /an artifact that it had not started/],
  [
    "a stored task that has failed",
    { events: ALWAYS_APPENDED, stored: taskOf("t", "FAILED", [{ text: "no paper" }]) },
    /its task failed: no paper/,
  ],
  [
    "only a placeholder after a restart",
    { ...RESTARTED, stored: withHistory([ANSWER], PLACEHOLDER) },
    /says only that it has completed/,
  ],
  [
    "lost artifacts after a restart",
    { events: [], sent: { taskId: "t", needsArtifacts: true }, stored: withMessage("Done") },
    /has no artifacts/,
  ],
  [
    "a question that cannot be read",
    { events: [START, { ask: "Which?" }], stored: taskOf("t", "INPUT_REQUIRED") },
    /has no question/,
  ],
])("a server with %s fails with that cause", async ([, script, cause]) => {
  expect(await askScript(script)).toMatchObject({ state: "failed", text: matching(cause) });
});

test("cumulative statuses are streamed once, with or without an artifact", async () => {
  for (const last of [[], [chunk("one two")]]) {
    const events = [START, working("one"), working("one two"), working("one two"), ...last, END];
    expect(await askScript({ events })).toMatchObject({ text: "one two", drafts: ["one", "one two"] });
  }
});

test("a large integer in a stream keeps its digits", async () => {
  const events = [START, '{"message":{"parts":[{"data":{"order":9007199254740993}}]}}', END];
  expect(await askScript({ events })).toMatchObject({ text: '{"order":"9007199254740993"}' });
});
