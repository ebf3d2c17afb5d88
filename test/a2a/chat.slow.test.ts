/** Publications as models, with OpenAI's official client and its default retries. */
import { once } from "node:events";
import { connect, createServer } from "node:net";
import { pipeline } from "node:stream";
import OpenAI from "openai";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { matching, withDaemons } from "../support/programs/cli.ts";
import { type LocalSpace, startLocalSpace } from "../support/spaces/local-space.ts";
import { type Agent, issueToken, spawnInstance, startAgent } from "./support.ts";

const POLL = { timeout: 30_000 };
const model = "support";

let space: LocalSpace;
let agent: Agent;
let apiKey: string;
let client: OpenAI;

beforeAll(async () => {
  space = await startLocalSpace(withDaemons("a2a"));
  apiKey = await issueToken(space, "shop");
  agent = await startAgent(space);
  const options = ["--role", "triage", "--caller", "shop", "--chat", "--rate", "9999"];
  const [{ chatUrl }] = await space.json("agent", "publish", model, ...options);
  client = new OpenAI({ baseURL: String(chatUrl), apiKey });
});
afterAll(() => space.stop());

/** The texts are the user's and the assistant's in turn. */
const messagesOf = (texts: string[]) =>
  texts.map((content, index) => ({ role: index % 2 === 0 ? "user" : "assistant", content }) as const);
const complete = (texts: string[], fields = {}, using = client) =>
  using.chat.completions.create({ model, messages: messagesOf(texts), ...fields });
const say = async (texts: string[], fields = {}, using = client) =>
  (await complete(texts, fields, using)).choices[0].message.content;
const fromHistory = (last: string) => matching(new RegExp(`^These JSON lines[^;]*(;"[^;]*)*\\n${last};$`));
const untilReceived = (text: string) => expect.poll(() => agent.count(text), POLL).toBe(1);

test("a follow-up is one new request in its thread, and an edited or regenerated one starts from the history", async () => {
  expect((await client.models.list()).data).toMatchObject([{ id: model }]);
  expect(await complete(["one"], { temperature: 0.2, tools: [] })).toMatchObject({
    choices: [{ message: { content: "one;" }, finish_reason: "stop" }],
    cotal: { usage: { requests: 1, unreported: { tokens: 1 } } },
  });
  expect(await say(["one", "one;", "ask"])).toBe("Which order?");
  expect(await say(["one", "one;", "ask", "Which order?\n", "17"])).toBe("one;ask;17;");

  const edited = await say(["one", "one;", "two"]);
  expect(edited).toEqual(fromHistory("two"));
  expect(edited).toContain('{"role":"user","text":"one"}\n{"role":"assistant","text":"one;"}');
  expect(await say(["one", "one;", "two", edited, "three"])).toBe(`${edited}three;`);
  expect(await say(["one", "one;", "ask"])).toEqual(fromHistory("ask"));
});

test("two people who type the same words share no thread, and keep their own if the client names them", async () => {
  await Promise.all([say(["hi"]), say(["hi"])]);
  expect(agent.count("hi")).toBe(2);
  expect(await say(["hi", "hi;", "I am Ann"])).toEqual(fromHistory("I am Ann"));

  await Promise.all(["ann", "bob"].map((user) => say(["hi"], { user })));
  for (const user of ["ann", "bob"]) expect(await say(["hi", "hi;", user], { user })).toBe(`hi;${user};`);
});

test("a stream has the text as it is written, and then the usage", async () => {
  const options = { stream: true, stream_options: { include_usage: true } } as const;
  const stream = await client.chat.completions.create({ model, messages: messagesOf(["hold-stream"]), ...options });
  const seen = [];
  for await (const { choices, usage } of stream) {
    seen.push(usage?.total_tokens ?? choices[0].finish_reason ?? choices[0].delta.content);
    if (seen.at(-1) === "first ") agent.release("hold-stream");
  }
  expect(seen).toEqual(["", "first ", "second", "stop", 0]);
  expect(await say(["hold-stream", "first second", "more"])).toBe("hold-stream;more;");
});

test("files and images arrive, and an answer's files are links that hold them", async () => {
  const content = [
    { type: "text", text: "look" },
    { type: "image_url", image_url: { url: "data:image/png;base64,AAEC" } },
    { type: "file", file: { filename: "a[1].pdf", file_data: "data:application/pdf;base64,AwQF" } },
  ];
  const answer = await say([], { messages: [{ role: "user", content }] });
  expect(answer).toMatch(/^look;\n\n!?\[file\.png\]\(data:\S+,AAEC\)\n\n\[a\\\[1\\\]\.pdf\]\(data:\S+,AwQF\)$/);
});

test("a failure is an error that is not retried, and what cannot be honoured is refused", async () => {
  for (const stream of [false, true])
    await expect(complete(["fail"], { stream })).rejects.toMatchObject({
      status: 502,
      error: { message: "out of stock" },
    });
  expect(agent.count("fail")).toBe(2);

  const linked = [{ role: "user", content: [{ type: "image_url", image_url: { url: "https://example.com/a.png" } }] }];
  const refusals = [
    [{ tools: [{ type: "function", function: { name: "f" } }] }, 400, /^tools: a team has its own/],
    [{ n: 2 }, 400, /^n: /],
    [{ response_format: { type: "json_object" } }, 400, /^response_format/],
    [{ messages: linked }, 400, /fetches no URLs/],
    [{ messages: messagesOf(["refused", "and"]) }, 400, /must be the user's/],
    [{ messages: messagesOf(["x".repeat(300_000)]) }, 400, /over the limit/],
    [{ model: "gpt" }, 404, /only model is support/],
  ] as const;
  for (const [fields, status, message] of refusals)
    await expect(complete(["refused"], fields)).rejects.toMatchObject({
      status,
      error: { message: matching(message) },
    });
  const stranger = client.withOptions({ apiKey: "wrong" });
  await expect(stranger.models.list()).rejects.toMatchObject({ status: 401, code: "unauthenticated" });
  const [{ url }] = await space.json("agent", "publish", "plain", "--role", "triage", "--caller", "shop");
  await expect(client.withOptions({ baseURL: `${String(url)}/v1` }).models.list()).rejects.toThrow("add --chat");
  expect(agent.count("refused")).toBe(0);
});

test("a conversation outlasts a killed instance, and the client's retry repeats no work", async () => {
  const instances = await Promise.all([spawnInstance(space), spawnInstance(space)]);
  for (const { stop } of instances) onTestFinished(stop);
  await Promise.all(instances.map(({ ready }) => ready));
  let [{ port }] = instances;
  const balancer = createServer((socket) => pipeline(socket, connect(port, "127.0.0.1"), socket, () => undefined));
  await once(balancer.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => void balancer.close());
  const balanced = new OpenAI({ baseURL: `http://127.0.0.1:${balancer.address().port}/a2a/support/v1`, apiKey });

  await say(["start"], {}, balanced);
  const held = say(["start", "start;", "hold-kill"], {}, balanced);
  await untilReceived("hold-kill");
  ({ port } = instances[1]);
  await instances[0].kill();
  agent.release("hold-kill");
  expect(await held).toBe("first second");
  expect(await say(["start", "start;", "hold-kill", "first second", "end"], {}, balanced)).toBe("start;hold-kill;end;");
});

test("a long wait keeps the connection alive, and a failure after it is still no answer", async () => {
  const patient = client.withOptions({ maxRetries: 0 });
  const calls = [["hold-long"], ["hold-cancel"], ["hold-cancel-stream"]].map((texts, index) =>
    complete(texts, { stream: index === 2 }, patient),
  );
  await Promise.all(calls.map((call) => call.asResponse()));
  agent.release("hold-long");
  expect((await calls[0]).choices[0].message.content).toBe("first second");

  const failures = Promise.allSettled([calls[1], calls[2].then((stream) => Array.fromAsync(stream as never))]);
  for (const { id } of await space.json("task", "list", "--status", "open"))
    await space.json("task", "cancel", String(id));
  expect(await failures).toMatchObject([{ status: "rejected" }, { reason: { code: "request_cancelled" } }]);
  const retry = client.withOptions({ defaultHeaders: { "x-stainless-retry-count": "1" } });
  await expect(complete(["hold-cancel"], {}, retry)).rejects.toMatchObject({ status: 502 });
  expect(agent.count("hold-cancel")).toBe(1);
}, 90_000);
