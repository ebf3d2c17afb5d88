/** Getters, private members and own conversions, and the advice for what a language lacks. */
import { expect, test } from "vitest";
import { check } from "../../../../shared/workflows/language/index.ts";
import { sampleInNode } from "../../support/workflow-builtins.ts";
import { TestHost, evaluate } from "../../support/workflow-engine.ts";

test.each([
  "const a = { toString() { return 'a'; } }; return [`${a}`, a + 1, String(a), a < 'b']",
  "class E extends Error { toString() { return 'own'; } } return `${new E('a')}` + new E('b')",
  "class A { #n = 1; next() { return ++this.#n; } } const a = Object.freeze(new A()); return [a.next(), a.next()]",
  "class A { #n; static read(o) { return o.#n; } } return [A.read(new A()) ?? null, A.read({})]",
  "class A { #n = 1; } const a = new A(); a['#n'] = 2; return [a, Object.keys(structuredClone(new A()))]",
  "class A { #n = 1; f() { const B = class { #n = 2; g(o) { return #n in o; } }; return [new B().g(this), this.#n]; } } return new A().f()",
  "class A { #f; #list = []; m() { [this.#f] = [() => 1]; this.#list.push(this.#f?.()); return this?.#list; } } return new A().m()",
  "class A { get #n() { return 2; } get f() { return () => this.#n; } static get s() { return 3; } } return [new A().f(), A.s, 'f' in new A()]",
  "class A { get n() { return 1; } } new A().n = 2",
  "class A { get n() { return 1; } } class B extends A { n = 2; } return new B().n++",
])("the result is JavaScript's: %s", async (body) => {
  const expression = `(() => { try { ${body}; } catch (error) { return error.name; } })()`;
  expect(check(expression)).toEqual([]);
  expect(await evaluate(`cotal.output(${expression});`)).toEqual(sampleInNode(expression));
});

test("a private method may perform steps, and must be awaited", async () => {
  const source = (call) => `class Job { #tries: number = 0;
    async #try() { await sleep("1s"); this.#tries += 1; }
    async run() { ${call}; return this.#tries; } }
    cotal.output(await new Job().run());`;
  expect(await evaluate(source("await this.#try()"))).toBe(1);
  expect(check(source("this.#try()"))).toMatchObject([{ code: "L2013" }]);
});

test("only the branch that has an instance can change its private members", async () => {
  const prefix = `class Log { #lines = []; #count = 0; add() { this.#lines.push(1); } count() { this.#count++; } }
    const [made] = await Promise.all([1].map(async () => new Log()));`;
  for (const change of ["made.add()", "made.count()"]) {
    expect(await evaluate(`${prefix} ${change};`)).toBe(null);
    expect(await evaluate(`${prefix} await parallel({ a: () => ${change} });`)).toBe("L2032");
  }
});

test.each([
  ["L4014", "class A { get length() { return 1; } } Array.from(new A())"],
  ["L4014", "class E extends Error { get name() { return 'E'; } } `${new E()}`"],
  ["L4014", "class E extends Error { get message() { return 'E'; } } new E()"],
  ["L4018", "[{ toString: () => 'a' }].join()"],
])("%s ends the run where the library would have to call the program: %s", async (code, source) => {
  expect(await evaluate(`try { ${source}; } catch {}`)).toBe(code);
});

test.each([
  ["[2, 1].sort()", "`sort(list)`", "sort([2, 1])", [1, 2]],
  ["[1, 2].reverse()", "`reverse(list)`", "reverse([1, 2])", [2, 1]],
  ["max([1, 2])", "`max(...list)`", "max(...[1, 2])", 2],
])("language 2's advice for %s works", async (refused, advice, advised, output) => {
  const [fix, pins] = [expect.stringContaining(advice), { languageVersion: "2" }];
  expect(check(`log(${refused});`, "a.js", "2")).toMatchObject([{ fix }]);
  const inBranch = `await parallel({ a: () => ${refused} });`;
  expect(await new TestHost({}, pins).finish(inBranch)).toMatchObject({ error: { fix } });
  expect(check(`cotal.output(${advised});`, "a.js", "2")).toEqual([]);
  expect(await evaluate(`cotal.output(${advised});`, {}, pins)).toEqual(output);
});

test.each([
  "await ask(agent, { name: 'a', schema: SCHEMA });",
  "const schema = SCHEMA; await ask(agent, { name: 'a', schema });",
  "const options = { name: 'a', schema: SCHEMA }; await ask(agent, options);",
])("check says that a JSON Schema will fail: %s", async (step) => {
  const source = (schema) => `const agent = await spawn("coder"); ${step.replace("SCHEMA", schema)}`;
  const jsonSchema = "{ type: 'object', properties: { n: { type: 'number', minimum: -1 } } }";
  expect(check(source(jsonSchema))).toMatchObject([{ code: "L4022", message: expect.stringContaining("JSON Schema") }]);
  expect(await evaluate(source(jsonSchema))).toBe("L4022");
  expect(check(source("{ n: 'integer' }"))).toMatchObject([{ code: "L4022" }]);
  expect(check(source("{ type: 'string', properties: 'array' }"))).toEqual([]);
});
