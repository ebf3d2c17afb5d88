/** Getters, private members and own conversions, and the advice for what a language lacks. */
import { expect, test } from "vitest";
import { check } from "../../../../shared/application/language.ts";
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
  "const o = { a: 1, get b() { return this.a++; }, get ['c' + 1]() { return () => this.a; } }; return [o.b, o.b, o['c' + 1](), 'b' in o, Object.keys(o), o.a]",
  "let n = 0; const o = { get a() { return ++n; }, get b() { return [n]; } }; const { a, ...rest } = o; return [a, rest, { ...o }, Object.entries(o), Object.assign({}, o), JSON.stringify([o]), structuredClone(o)]",
  "const o = { get a() { return 1; }, get b() { return 1; }, ...{ a: 2 } }; o.a++; delete o.b; o.b = 4; return o",
  "const o = { get a() { return 1; } }; o.a = 2",
  "throw { get name() { return 'own'; }, get message() { return 'm'; } }",
  "return [{}, [], '', 1, true, new Set(), new Date(0), /a/, new TypeError('a'), JSON.parse('{}')].map((x) => [x.constructor === Object, x.constructor.name])",
  "class A {} const { constructor } = []; return [new A().constructor === A, new constructor(1, 2), ({ constructor: 1 }).constructor, typeof Object.create(null).constructor]",
  "const u = new URL('../b c?x=1', 'https://EXAMPLE.com:443/a/'); u.searchParams.append('q', 'é &'); u.hash = 'h'; return [`${u}`, u.origin, u.pathname, JSON.stringify({ u }), Object.fromEntries(u.searchParams)]",
  "const u = new URL('https://example.com'), p = u.searchParams; u.search = new URLSearchParams({ b: 1, a: [2, 3] }); p.set('b', 4); p.sort(); return [[...p], p.size, u.href, u instanceof URL, URL.canParse('a')]",
  "new URL('no scheme')",
])("the result is JavaScript's: %s", async (body) => {
  const expression = `(() => { try { ${body}; } catch (error) { return error.name; } })()`;
  expect(check(expression)).toEqual([]);
  expect(await evaluate(`cotal.output(${expression});`)).toEqual(sampleInNode(expression));
});

test("a getter is called for a step, a branch's result and the output, also across pauses", async () => {
  const host = new TestHost({}, { yieldEvery: 1 });
  const result = await host.finish(`const item = { get id() { return "a"; }, url: new URL("https://example.com") };
    await cotal.call("e", "c", { get item() { return item; } }, { get name() { return "go"; } });
    cotal.output([item, ...(await fanOut([item], (each) => each, { name: "all" }))]);`);
  const item = { id: "a", url: "https://example.com/" };
  expect([host.performed[0], result]).toMatchObject([
    { name: "go", input: { args: { item } } },
    { output: [item, item] },
  ]);
  expect(await evaluate("throw { get message() { return 'm'; }, inner: { get a() { return now(); } } };")).toBe(
    "L4000",
  );
  expect(check("log({ get a() { return URL; } });", "a.js", "2")).toMatchObject([{ code: "L1015" }, { code: "L2012" }]);
});

test("a computed key finds no constructor, nor does a run of an earlier release", async () => {
  const source = 'const o = {}, word = "constructor"; cotal.output([o.constructor === Object, o[word] ?? 0]);';
  expect([await evaluate(source), await evaluate(source, {}, { revision: 1 })]).toEqual([
    [true, 0],
    [false, 0],
  ]);
});

test.each(["url.port = 1", "url.searchParams.sort()"])("only the branch that has a URL can do %s", async (change) => {
  const prefix = `const [url] = await Promise.all([1].map(async () => new URL("https://example.com")));
    const change = () => { ${change}; };`;
  expect(await evaluate(`${prefix} change();`)).toBe(null);
  expect(await evaluate(`${prefix} await parallel({ a: () => change() });`)).toBe("L2032");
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
