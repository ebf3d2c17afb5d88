/** The option `jsonSchema` of `ask` and `cotal.request`, in the engine and in simulations. */
import { expect, test } from "vitest";
import { check } from "../../../../shared/application/language.ts";
import { TRIAGE } from "../../../requests/support/json-schemas.ts";
import { TestHost, evaluate, outcomeOf } from "../../support/workflow-engine.ts";

const program = (options: string, jsonSchema: object = TRIAGE): string =>
  `const jsonSchema = ${JSON.stringify(jsonSchema)}; cotal.output(await ask(await spawn("a"), { name: "q", ${options} }));`;
const REQUEST = `cotal.output((await cotal.request({ role: "a" }, "x", { name: "q", jsonSchema: ${JSON.stringify(TRIAGE)} })).value);`;
const [WRONG, RIGHT] = ["other", "technical"].map((category) => ({ category, order: null }));

test("a simulation's placeholder matches the schema", async () => {
  for (const source of [program("jsonSchema"), REQUEST]) {
    expect(check(source)).toEqual([]);
    expect(await evaluate(source)).toEqual({ category: "billing", order: 1 });
  }
});

test("an answer that does not match uses an attempt, or fails the simulation", async () => {
  const script = { q: [{ result: WRONG }, { result: RIGHT }] };
  expect(await evaluate(program("jsonSchema"), script)).toBe("L4006");
  expect(await evaluate(program("jsonSchema, attempts: 2"), script)).toEqual(RIGHT);
  expect(await evaluate(REQUEST, { q: { result: { value: WRONG } } })).toBe("L6001");
  expect(await evaluate(REQUEST, { q: { result: { value: RIGHT } } })).toEqual(RIGHT);
});

test("ask needs exactly one valid schema", async () => {
  expect(await evaluate(program("jsonSchema, schema: {}"))).toBe("L3011");
  expect(await evaluate(program("jsonSchema", { type: "array" }))).toBe("L4022");
  expect(await evaluate(program("jsonSchema: undefined"))).toBe("L4022");
  expect(check(program("jsonSchema: { minimun: 1 }"))).toMatchObject([{ code: "L4022" }]);
  expect(check(program(""))).toMatchObject([{ code: "L4022" }]);
});

test("a replay notices another schema", async () => {
  const host = new TestHost();
  await host.finish(program("jsonSchema"));
  expect(outcomeOf(await host.finish(program("jsonSchema")))).toMatchObject({ category: "billing" });
  expect(outcomeOf(await host.finish(program("jsonSchema", { type: "object" })))).toBe("L5001");
});
