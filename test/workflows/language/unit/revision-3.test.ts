/** The corrections of revision 3, and that they leave earlier runs as they were. */
import { expect, test } from "vitest";
import { check, compile, STEPS } from "../../../../shared/application/language.ts";
import { TestHost, evaluate, outcomeOf } from "../../support/workflow-engine.ts";

const EARLIER = { revision: 2 };
const ID = "1234567890123456789";
const ROUNDED = Number(ID);

test.each(["JSON.parse", "json.parse"])("%s keeps the digits of a large integer", async (parse) => {
  const source = `cotal.output(${parse}('{"id": ${ID}, "list": [-${ID}, 9007199254740991, 1e30, 0.1], "text": "${ID}"}'));`;
  const others = [Number.MAX_SAFE_INTEGER, 1e30, 0.1];
  expect(await evaluate(source)).toEqual({ id: ID, list: [`-${ID}`, ...others], text: ID });
  expect(await evaluate(source, {}, EARLIER)).toEqual({ id: ROUNDED, list: [-ROUNDED, ...others], text: ID });
  expect(await evaluate(`cotal.output(${parse}("${ID}", (key, value) => [value]));`)).toEqual([ID]);
});

test.each([ID, `-${ID}`, "9007199254740993", "1_234_567_890_123_456_789", "0x112210F47DE98115", `{ ${ID}: 1 }`])(
  "the literal %s is refused before the first step",
  async (literal) => {
    const source = `await sleep(1); cotal.output(${literal});`;
    expect(check(source)).toMatchObject([{ code: "L1103", severity: "error", line: 1 }]);
    const host = new TestHost();
    expect([outcomeOf(await host.finish(source)), host.journal]).toEqual(["L1103", []]);
    expect(await new TestHost({}, EARLIER).finish(source)).toMatchObject({ state: "completed" });
  },
);

test.each(["9007199254740991", "100000000000000000000", "9.2e18", "0.12345678901234567890123", `"${ID}"`])(
  "the literal %s is accepted",
  async (literal) => expect(await evaluate(`cotal.output(${literal});`)).toBe(JSON.parse(literal)),
);

test("a run of revision 2 that passed a rounded number to a step continues", async () => {
  const program = compile(`const { id } = JSON.parse('{"id": ${ID}}');
    await cotal.call("com.example.shop", "refund", { id, other: ${ID} }, { name: "refund" });
    await checkpoint("amount", "How much?", { schema: { amount: "integer" } });
    cotal.output(id);`);
  const host = new TestHost({}, EARLIER);
  host.intercept = ({ kind }) =>
    kind === "checkpoint" ? Promise.resolve({ status: "ok", result: { status: "resolved" } }) : undefined;
  host.capacity = 3;
  expect(outcomeOf(await host.finish(program))).toBe("L5010");
  host.capacity = Infinity;
  expect(outcomeOf(await host.finish(program))).toBe(ROUNDED);
  expect(host.performed.filter(({ kind }) => kind === "call")).toHaveLength(1);
});

const askWith = (schema: object): string =>
  `cotal.output((await checkpoint("amount", "How much?", { schema: ${JSON.stringify(schema)} })).value);`;

test.each([
  { amount: "integer" },
  { amount: { type: "number" } },
  { title: "text" },
  { type: "object", requierd: ["amount"] },
  { type: "array", items: {} },
])("a checkpoint with the schema %j fails instead of accepting any answer", async (schema) => {
  const script = { amount: { result: { other: 1 } } };
  expect(check(askWith(schema))).toMatchObject([{ code: "L4022" }]);
  expect(await evaluate(askWith(schema), script)).toBe("L4022");
});

test("a simulated answer must match a checkpoint's JSON Schema", async () => {
  const source = askWith({ type: "object", properties: { amount: { type: "integer" } }, required: ["amount"] });
  expect(check(source)).toEqual([]);
  expect(await evaluate(source, { amount: { result: { amount: 5 } } })).toEqual({ amount: 5 });
  expect(await evaluate(source, { amount: { result: { amount: "all" } } })).toBe("L6001");
});

const COMMIT = JSON.stringify("0".repeat(40));
const ARGUMENTS = {
  agent: '{ agent: "a" }',
  agents: "[]",
  members: "[]",
  items: "[]",
  branches: "{}",
  body: "() => null",
  probe: "() => true",
  duration: "1",
  index: "0",
  event: 'message("a")',
  fact: '{ decision: "a", outcome: "b" }',
  to: '{ role: "a" }',
  change: `{ worktree: "a", base: ${COMMIT}, commit: ${COMMIT} }`,
};

test.each([...STEPS.signatures])("%s refuses an option that it does not know", async (kind, { params }) => {
  const callee = STEPS.cotalMembers.includes(kind) ? `cotal.${kind}` : kind;
  const args = [...params.map(([key]) => ARGUMENTS[key] ?? '"a"'), "options"].join(", ");
  const { error } = await new TestHost().finish(`const options = { chek: "test" }; await ${callee}(${args});`);
  expect(error).toMatchObject({ code: "L3011", message: expect.stringContaining('unknown option "chek"') });
});
