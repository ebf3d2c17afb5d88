/** Structured answers of managed agents, in a whole local space. */
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { REQUEST_TOOL } from "../../shared/mcp/request-tool.ts";
import { PYDANTIC, TRIAGE, ZOD_TICKET } from "../requests/support/json-schemas.ts";
import { promptsIn } from "../support/agents/thread-agent.ts";
import { matching } from "../support/programs/cli.ts";
import { type ManagedSpace, startManagedSpace } from "../support/spaces/managed-space.ts";

let space: ManagedSpace;
let cwd: string;

beforeAll(async () => {
  space = await startManagedSpace({}, undefined, ["workflow"]);
  cwd = join(space.workspace, "reciter");
  mkdirSync(cwd);
  const command = [process.execPath, join(import.meta.dirname, "../support/agents/reciting-agent.mjs")];
  space.writePersona(
    "reciter",
    "agent: acp",
    `command: ${JSON.stringify(command)}`,
    `cwd: ${cwd}`,
    'acceptFrom: ["*"]',
  );
  space.writePersona("sample", "agent: scripted");
  await Promise.all(["reciter", "sample"].map((name) => space.agents.spawn({ persona: name, name })));
});
afterAll(() => space.stop());

const CATEGORY = { schema: { category: "string" } };
const VERDICT = { schema: { approved: "boolean", feedback: "string" } };
const [BILLING, TECHNICAL] = [{ category: "billing" }, { category: "technical" }];
const [YES, NO] = [true, false].map((approved) => ({ approved, feedback: "" }));
const json = JSON.stringify;

/** Each has the first reply, the answer, and what the retry must say. The second reply is the answer by itself. */
const ROWS: [string, object, string, object, string?][] = [
  [
    "an object in reasoning",
    CATEGORY,
    `<think>Maybe ${json(BILLING)}? No.</think>I do not know.`,
    TECHNICAL,
    "no JSON",
  ],
  ["a verdict in reasoning", VERDICT, `<think>Maybe ${json(YES)}? No.</think>I do not know.`, NO, "no JSON"],
  ["braces in reasoning", CATEGORY, `<think>Not ${json(BILLING)} {x}</think>${json(TECHNICAL)}`, TECHNICAL],
  ["braces in a path", CATEGORY, `It is about /invoices/{id}. ${json(BILLING)}`, BILLING],
  ["a verdict after empty reasoning", VERDICT, `<think></think>\n\n${json(YES)}`, YES],
  ["two verdicts", VERDICT, `<think></think>${json(YES)}\n${json(NO)}`, NO, "ambiguous"],
  ["a copy of the schema", CATEGORY, json(CATEGORY.schema), BILLING, "repeats the schema"],
  ["a wrong type", CATEGORY, '{"category":1}', BILLING, "field category"],
  [
    "an unlisted choice",
    { jsonSchema: TRIAGE },
    '{"category":"x","order":1}',
    { ...BILLING, order: null },
    "field category",
  ],
];
const promptOf = (first: string, answer: object): string => json([first, json(answer)]);

async function askByRequest(): Promise<unknown[]> {
  const values = [];
  for (const [, form, first, answer] of ROWS) {
    const request = await space.session.request({ agent: "reciter" }, promptOf(first, answer), form);
    values.push((await request.result()).value);
  }
  return values;
}

async function runProgram(source: string, input: unknown): Promise<unknown> {
  const file = join(space.root, "program.js");
  writeFileSync(file, source);
  const result = (await space.json("run", "start", file, "--input", json(input))).at(-1);
  expect(result).toMatchObject({ state: "completed" });
  return result.output;
}

const askByWorkflow = (): Promise<unknown> =>
  runProgram(
    `const [agent, values] = [await spawn("reciter"), []];
    for (const options of cotal.input) values.push(await ask(agent, { name: "ask", attempts: 2, ...options }));
    cotal.output(values);`,
    ROWS.map(([, form, first, answer]) => ({ ...form, prompt: promptOf(first, answer) })),
  );

describe.each([
  ["a request", askByRequest],
  ["a workflow's ask", askByWorkflow],
])("%s", (_, askAll) => {
  let values: unknown;
  let prompts: { text: string; lastAttempt?: string }[];
  beforeAll(async () => {
    const before = promptsIn(cwd).length;
    values = await askAll();
    prompts = promptsIn(cwd).slice(before);
  }, 120_000);

  test.each(ROWS)("gets the right answer after %s", (title, _form, first, answer, problem?) => {
    expect(values[ROWS.findIndex(([each]) => each === title)]).toEqual(answer);
    const problems = prompts.filter(({ text }) => text === promptOf(first, answer)).map((each) => each.lastAttempt);
    expect(problems).toEqual(problem === undefined ? [undefined] : [undefined, matching(new RegExp(problem))]);
  });
});

test("an ACP program gets the JSON Schema in its line and in _meta, and only with its own request", async () => {
  const ask = async (options: object) =>
    (await space.session.request({ agent: "reciter" }, '["{}"]', options)).result();
  expect(await ask({ jsonSchema: TRIAGE })).toMatchObject({ state: "failed", text: matching(/'category'/) });
  const meta = { "ai.cotal.jsonSchema": TRIAGE };
  expect(promptsIn(cwd).at(-1)).toMatchObject({ schema: CATEGORY.schema, jsonSchema: TRIAGE, meta });
  await ask({});
  expect(promptsIn(cwd).at(-1)).not.toHaveProperty("meta");
});

test.each([
  ["<think>Hm.</think>Hello", { state: "answered", text: "Hello" }],
  ["Hm.\n</think>\n\nHello", { state: "answered", text: "Hello" }],
  ["Write <think>this</think>.", { state: "answered", text: "Write <think>this</think>." }],
  ["<think>Hm, so", { state: "failed", text: expect.stringContaining("without an answer") }],
])("without a schema, the final text %j gives %j", async (text, result) => {
  expect(await (await space.session.request({ agent: "reciter" }, json([text]))).result()).toMatchObject(result);
});

test("the scripted agent answers a JSON Schema from the CLI, the tool, the SDK and a workflow", async () => {
  const value = { category: "billing", order: 1 };
  expect(await space.run("ask", "@sample", "x", "--json-schema", json(TRIAGE), "--wait")).toMatchObject({
    code: 0,
    out: `${json(value)}\n`,
  });
  const context = { session: space.session, resolveRecipient: async (name) => name, signal: AbortSignal.any([]) };
  const result = await REQUEST_TOOL.run({ agent: "sample", text: "x", jsonSchema: json(TRIAGE) }, context as never);
  expect(JSON.parse(result as string)).toMatchObject({ state: "answered", text: json(value) });

  for (const jsonSchema of [ZOD_TICKET, PYDANTIC.Ticket]) {
    const asked = await space.agents.ask({ agent: { name: "sample" }, prompt: "x", jsonSchema });
    expect(asked.value).toMatchObject({ kind: "ticket" });
  }
  const source = `const agent = await spawn("sample");
    const { value } = await cotal.request({ agent: agent.agent }, "x", { name: "request", jsonSchema: cotal.input });
    cotal.output([value, await ask(agent, { name: "ask", jsonSchema: cotal.input })]);`;
  expect(await runProgram(source, PYDANTIC.Ticket)).toMatchObject([BILLING, BILLING]);
});

test("an invalid JSON Schema is refused before the agent is prompted", async () => {
  const jsonSchema = { properties: { a: { pattern: "(a)\\1" } } };
  const before = promptsIn(cwd).length;
  expect(await space.run("ask", "@reciter", "x", "--json-schema", json(jsonSchema))).toMatchObject({
    err: matching(/jsonSchema is invalid/),
  });
  const asked = space.agents.ask({ agent: { name: "reciter" }, prompt: "x", jsonSchema });
  await expect(asked).rejects.toThrow("jsonSchema is invalid");
  expect(promptsIn(cwd)).toHaveLength(before);
});
