/** The support example's writer and lead, with the real `openai` library and a scripted endpoint. */
import { once } from "node:events";
import { cpSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { type IncomingMessage, type ServerResponse, createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join, resolve } from "node:path";
import { json } from "node:stream/consumers";
import { afterAll, afterEach, beforeAll, expect, test } from "vitest";
import { ORDERS } from "../../examples/support-triage/orders/service.mts";
import { fromSecret } from "../../shared/local/signed-in.ts";
import { hostEndpoint } from "../../shared/sdk/endpoint/index.ts";
import { type RequestOptions, type Session, connect } from "../../shared/sdk/index.ts";
import { withDaemons } from "../support/programs/cli.ts";
import { type LocalSpace, createLocalSpace } from "../support/spaces/local-space.ts";

type Body = { messages: { role: string; content: string }[]; tools?: object[]; response_format?: object };
/** A promise delays the rest of the response. */
type Chunk = object | Promise<void>;

const EXAMPLE = "examples/support-triage";
const bodies: Body[] = [];
const responses: Chunk[][] = [];

const delta = (fields: object, reason?: string) => ({
  choices: [{ index: 0, delta: { role: "assistant", ...fields }, finish_reason: reason }],
});
const say = (content: string, reason = "stop") => [
  delta({ content }, reason),
  { choices: [], usage: { total_tokens: 7 } },
];
const lookUp = (order: number) => {
  const call = { name: "look_up_order", arguments: JSON.stringify({ order }) };
  return [delta({ tool_calls: [{ index: 0, id: "call", type: "function", function: call }] }, "tool_calls")];
};

async function respond(request: IncomingMessage, response: ServerResponse) {
  bodies.push((await json(request)) as Body);
  const chunks = responses.shift();
  if (chunks === undefined) return void response.writeHead(400).end('{"error":{"message":"no such model"}}');
  response.writeHead(200, { "content-type": "text/event-stream" });
  for (const chunk of chunks) {
    if (chunk instanceof Promise) await chunk;
    else response.write(`data: ${JSON.stringify({ id: "1", ...chunk })}\n\n`);
  }
  response.end("data: [DONE]\n\n");
}
const endpoint = createServer((request, response) => void respond(request, response));

let space: LocalSpace;
let staff: Session;

/** Copies the example, so that `cotal` is the source and not a build. The policy agent is scripted. */
function copyExample(folder: string): void {
  cpSync(EXAMPLE, folder, { recursive: true, filter: (path) => !path.includes("node_modules") });
  const cotal = join(folder, "node_modules", "cotal");
  mkdirSync(cotal, { recursive: true });
  writeFileSync(join(cotal, "package.json"), '{"type":"module","exports":"./index.js"}');
  writeFileSync(join(cotal, "index.js"), `export * from ${JSON.stringify(resolve("exports/source/client.ts"))};`);
  symlinkSync(resolve("node_modules/openai"), join(folder, "node_modules", "openai"));
  const team = readFileSync(join(folder, "cotal.yaml"), "utf8");
  const scriptedPolicy = team.replace(/agent: a2a\n.*url: .*/, "agent: scripted");
  writeFileSync(join(folder, "cotal.yaml"), scriptedPolicy.replace(/ *testRequest: .*|^publications:[^]*/gm, ""));
}

beforeAll(async () => {
  await once(endpoint.listen(0, "127.0.0.1"), "listening");
  const url = `http://127.0.0.1:${(endpoint.address() as AddressInfo).port}/v1`;
  space = await createLocalSpace();
  copyExample(space.root);
  const model = { MODEL_URL: url, MODEL_NAME: "scripted", MODEL_KEY: "none", MODEL_TOOLS: "true" };
  await space.up([withDaemons("manager")], { ...model, COTAL_MANAGER_WORKSPACE: space.root });
  const team = (file: string, ...args: string[]) => space.json("team", "--file", join(space.root, file), ...args);
  const secretOf = async (actor: string) => fromSecret(String((await team("cotal.yaml", "secret", actor))[0]["file"]));
  await team("cotal.yaml", "up", "--actors-only");
  const orders = await hostEndpoint(await secretOf("orders"), ORDERS);
  space.defer(() => orders.drain());
  await team("model.yaml", "up");
  await team("cotal.yaml", "up");
  staff = await connect(await secretOf("staff"));
  space.defer(() => staff.close());
}, 180_000);
afterEach(() => void responses.splice(0));
afterAll(async () => {
  endpoint.close().closeAllConnections();
  await space.stop();
});

const ask = async (text: string, options?: RequestOptions) =>
  (await staff.request({ role: "writer" }, text, options)).result();
const lastMessages = () => bodies.at(-1)?.messages.map(({ content }) => content);

test("the model reads the instructions and its own thread, and nothing else", async () => {
  responses.push(say("Hello, Ann."), say("Hello."), say("Ann."));
  expect(await ask("I am Ann.", { thread: "ann" })).toMatchObject({ text: "Hello, Ann.", usage: { tokens: 7 } });
  await ask("I am Bob.", { thread: "bob" });
  await ask("Who am I?", { thread: "ann" });
  expect(lastMessages()).toEqual([
    expect.stringMatching(/^You answer the customers/),
    "I am Ann.",
    "Hello, Ann.",
    "Who am I?",
  ]);
});

test("a long thread loses its oldest messages", async () => {
  for (const letter of "abc") {
    responses.push(say("Yes."));
    await ask(letter.repeat(3000), { thread: "long" });
  }
  expect(lastMessages()?.map((content) => content[0])).toEqual(["Y", "b", "Y", "c"]);
});

test("the sender sees text before the model has finished", async () => {
  const seen = Promise.withResolvers<void>();
  responses.push([delta({ content: "One" }), seen.promise, ...say(", two")]);
  const request = await staff.request({ role: "writer" }, "Count.");
  for await (const { text } of request.stream()) if (text === "One") seen.resolve();
  expect(await request.result()).toMatchObject({ state: "answered", text: "One, two" });
});

test.each([
  [17, "on its way"],
  [99, "there is no order 99"],
])("the model's tool looks up order %i", async (order, result) => {
  responses.push(lookUp(order), say("I looked."));
  expect(await ask("Where is it?")).toMatchObject({ state: "answered", text: "I looked." });
  expect(lastMessages()?.at(-1)).toContain(result);
});

test("a JSON Schema goes to the endpoint, and only a matching value is an answer", async () => {
  const jsonSchema = { type: "object", properties: { category: { enum: ["billing"] } }, required: ["category"] };
  responses.push(say('{"category":"billing"}'), say('{"category":"other"}'));
  expect(await ask("Classify.", { jsonSchema })).toMatchObject({ state: "answered", value: { category: "billing" } });
  expect(bodies.at(-1)?.response_format).toMatchObject({ json_schema: { schema: jsonSchema } });
  expect(await ask("Classify.", { jsonSchema })).toMatchObject({ state: "failed" });
});

test("an answer that is cut off, or an error of the endpoint, fails the request", async () => {
  responses.push(say("Your ord", "length"));
  expect(await ask("Hi")).toMatchObject({ state: "failed" });
  expect(await ask("Hi")).toMatchObject({ state: "failed", text: expect.stringContaining("no such model") });
});

test("the lead has the model write its reply from the facts", async () => {
  responses.push(say("It is coming."));
  const request = await staff.request({ role: "lead" }, "Where is order 17?");
  expect(await request.result()).toMatchObject({ state: "answered", text: "It is coming." });
  expect(lastMessages()?.at(-1)).toMatch(/^Order 17 is on its way[^]*The customer writes: Where is order 17\?$/);
});
