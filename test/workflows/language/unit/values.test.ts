/** Pure code: its meaning, the library, run-time errors and limits. */
import { expect, test } from "vitest";
import { longOnly } from "../../../support/harness/long-only.ts";
import { compile } from "../../../../shared/application/language.ts";
import { nextMacrotask } from "../../../../shared/workflows/language/runtime/eventual.ts";
import { assertPatternsMatchNode } from "../../support/regexp-differential.ts";
import { TEST_SEED, runs } from "../../../support/random/seeded.ts";
import { assertSameAsNode } from "../../support/workflow-differential.ts";
import { TestHost, evaluate, outcomeOf } from "../../support/workflow-engine.ts";

test("F2.01 generated programs give the same values as Node", async () => {
  await assertSameAsNode(runs(1500), TEST_SEED);
});

test("generated regular expressions are refused or match as in Node", () => {
  const count = runs(600);
  expect(assertPatternsMatchNode(count, TEST_SEED)).toBeGreaterThan(count / 2);
});

test.each<[string, unknown]>([
  ["[keys({ a: 1 }), values({ a: 1 }), entries({ a: 1 })]", [["a"], [1], [["a", 1]]]],
  ["[has({ a: 1 }, 'a'), has({}, 'toString'), merge({ a: 1 }, { a: 2, b: 3 })]", [true, false, { a: 2, b: 3 }]],
  ["[len([1]), len('ab'), len({}), range(2), range(3, 5), sum([1, 2])]", [1, 2, 0, [0, 1], [3, 4], 3]],
  [
    "[map([' a'], trim), filter([0, 1], abs), find([0], abs), some([0, 1], abs), every([0, 1], abs)]",
    [["a"], [1], null, true, false],
  ],
  ["[slice([1, 2], 1), concat([1], [2]), join([1, 2], '-'), reverse([1, 2])]", [[2], [1, 2], "1-2", [2, 1]]],
  ["unique([1, '1', 1, { a: 1, b: 2 }, { b: 2, a: 1 }])", [1, "1", { a: 1, b: 2 }]],
  ["[split('a b', ' '), lower('A'), upper('a'), replace('a.a', 'a', '$&')]", [["a", "b"], "a", "A", "$&.$&"]],
  ["[startsWith('ab', 'a'), endsWith('ab', 'a'), contains('ab', 'b'), contains([1], 2)]", [true, false, true, false]],
  ["[min(2, 1), max([1, 3]), floor(1.5), ceil(1.5), round(2.5), parseNumber('1e3')]", [1, 3, 1, 2, 3, 1000]],
  ["[json.parse('[1]'), json.stringify({ b: 1, a: [] }), duration('1.5m')]", [[1], '{"b":1,"a":[]}', 90_000]],
  [
    "[randomInt(1), randomInt(4, 5), pick(['x']), run(), channel('#a.b')]",
    [0, 4, "x", { id: "run", startedAt: 0, programHash: expect.stringMatching(/^sha256:/) }, { channel: "a.b" }],
  ],
  [
    "sort([{}, [1], 'a', 'B', NaN, 10, 2, true, false, null, undefined]).map((x) => typeof x === 'object' ? x : `${x}`)",
    ["undefined", null, "false", "true", "2", "10", "NaN", "B", "a", [1], {}],
  ],
  ["sort(['bb', 'c', 'aa'], len)", ["c", "bb", "aa"]],
  ["await [3, 1].map(async (n) => { await sleep(n + 's'); return now(); })", [3000, 4000]],
])("F2.05 the library: %s", async (expression, expected) => {
  expect(await evaluate(`cotal.output(${expression});`)).toEqual(expected);
});

test.each([
  ["L2004", "const f = () => b; f(); const b = 1;"],
  ["L2031", "const shared = json; shared.parse = 1;"],
  ["L2032", "let n; const f = () => { n = 1; }; await parallel({ f });"],
  ["L2032", "const outer = []; await parallel({ f: () => { const alias = outer; alias.push(1); } });"],
  ["L2032", "await parallel({ f: () => cotal.output(1) });"],
  ["L3011", "const options = { nmae: 1 }; await sleep('1s', options);"],
  ["L3021", "const items = [{}]; await fanOut(items, log, { name: 'f' });"],
  ["L3024", "await fanOut([1, 1], log, { name: 'f' });"],
  ["L3025", "await fanOut(['a/b'], log, { name: 'f', key: (x) => x });"],
  ["L3041", "cotal.output({ x: 0 / 0 });"],
  ["L3041", "const a = []; a.push(a); cotal.output(a);"],
  ["L3042", "cotal.output([log]);"],
  ["L4010", "null.x;"],
  ["L4011", "({}).f();"],
  ["L4012", "assert(false);"],
  ["L4015", "[...{}];"],
  ["L4016", "json.parse('{');"],
  ["L4016", "'x'.repeat(-1);"],
  ["L4017", "[].length = 1;"],
  ["L4018", "`${{}}`;"],
  ["L4019", "[][1] = 1;"],
  ["L4020", "[].map;"],
  ["L4021", "({ then: log });"],
  ["L4024", "await waitUntil(() => 1, { name: 'w', every: '1s', deadline: '1m', terminal: (x) => x });"],
])("F2.03 %s is thrown, and an old run can catch it: %s", async (code, source) => {
  expect(await evaluate(source)).toBe(code);
  const catching = `try { ${source} } catch (error) { cotal.output([error.code]); }`;
  expect(await evaluate(catching, {}, { revision: 0 })).toEqual([code]);
});

test.each([
  ["L2031", "const { input } = cotal; input.x = 1;"],
  ["L2031", "const sent = { list: [] }; await cotal.call('e', 'c', sent, { name: 'c' }); sent.list.push(1);"],
  ["L2031", "const reply = await cotal.call('e', 'c', {}, { name: 'c' }); reply.x = 1;"],
  ["L4014", "[].sort();"],
  ["L4018", "[] + 1;"],
])("F2.03 F2.04 F2.05 an old run and the standard language throw %s: %s", async (code, source) => {
  const program = `try { ${source} } catch (error) { cotal.output([error.code]); }`;
  expect(await evaluate(program, {}, { revision: 0 })).toEqual([code]);
  expect(await evaluate(program, {}, { languageVersion: "2" })).toEqual([code]);
});

test("F2.04 a replayed result is frozen at every depth", async () => {
  const host = new TestHost({ c: { result: { list: [] } } }, { languageVersion: "2" });
  const source = `const reply = await cotal.call("e", "c", {}, { name: "c" });
    try { reply.list.push(1); } catch (error) { cotal.output([error.code]); }`;
  const program = compile(source, "x.js", "2");
  expect(outcomeOf(await host.finish(program))).toEqual(["L2031"]);
  expect(outcomeOf(await host.finish(program))).toEqual(["L2031"]);
  expect(host.performed).toHaveLength(1);
});

test("F2.04 no value of an old run or of the standard language has a member of the host", async () => {
  const source = `
    const found = [];
    let caught;
    try { null.x; } catch (error) { caught = error; }
    for (const value of [{}, [], "", 1, true, log, () => 1, json, cotal, cotal.input, caught, { ...log }, await spawn("p")]) {
      for (const key of ["constructor", "__proto__", "prototype", "valueOf", "apply", "source", "stack"]) {
        try { found.push(typeof value[key]); } catch (error) { found.push(error.code); }
        try { found.push(typeof value[key]()); } catch (error) { found.push(error.code); }
      }
    }
    cotal.output(sort(unique(found)));`;
  for (const pins of [{ revision: 0 }, { languageVersion: "2" }]) {
    expect(await evaluate(source, {}, pins)).toEqual(["L4011", "L4014", "undefined"]);
  }
});

test("F2.04 __proto__ in JSON is an ordinary field, and cannot be assigned", async () => {
  const text = '{"__proto__":{"x":1}}';
  expect(JSON.stringify(await evaluate(`cotal.output(merge({ ...json.parse('${text}') }));`))).toBe(text);
  expect(await evaluate(`const key = "__proto__"; ({})[key] = {};`)).toBe("L1028");
});

test("F2.04 an invalid argument is rejected with its path and position before anything is recorded", async () => {
  const host = new TestHost();
  expect(await host.finish("const a = {};\nawait cotal.call('e', 'c', { x: [a.y] }, { name: 'c' });")).toMatchObject({
    error: { code: "L3041", message: "args.x.0 is undefined, which is not JSON", line: 2, column: 7 },
  });
  expect(host.journal).toEqual([]);
});

const HUGE_TREE = "let a = []; for (const i of range(50)) { a = [a, a]; }";

test.each([
  ["L4013", "while (true) {}"],
  ["L4102", `${HUGE_TREE} json.stringify(a);`],
  ["L4013", "const a = range(100000); while (true) { a.includes(-1); }"],
  ["L4013", "'a'.repeat(2000000).lastIndexOf('a'.repeat(1000000) + 'b');"],
  ["L4101", "const f = () => [1].map(f); f();"],
  ["L4101", "const f = () => parallel({ f }); await f();"],
  ["L4102", "let s = 'x'; while (true) { s += s; }"],
  ["L4013", "let s = 'xx'; while (true) { s = s.replaceAll('x', s); }"],
  ["L4102", "let a = [1]; while (true) { a = [...a, ...a]; }"],
  ["L4102", "const a = [1]; while (true) { a.push(...a); }"],
  ["L4102", "const kept = []; while (true) { kept.push('x'.repeat(1000000)); }"],
  ["L4102", "range(1e12);"],
  ["L4102", "({})['k'.repeat(10000)] = 1;"],
  ["L4102", "''.padEnd(1e12);"],
  ...longOnly([
    ["L4013", `${HUGE_TREE} a.flat(60);`],
    ["L4013", `${HUGE_TREE} cotal.output(a);`],
  ]),
  ["L5006", "cotal.output('é'.repeat(200000));"],
  ["L5006", "await cotal.post('c', 'x'.repeat(300000), { name: 'p' });"],
  ["L4009", "while (true) { await sleep('1s'); }"],
])("F2.15 %s ends the run and cannot be caught: %s", async (code, source) => {
  const host = new TestHost({}, { effectCeiling: 50 });
  const result = await host.finish(`try { ${source} } catch { log("catch"); } finally { log("finally"); }`);
  expect(result).toMatchObject({ state: "failed", error: { code, line: 1 } });
  expect(host.logs).toEqual([]);
});

test("recursion within the limit works, also after many caught errors", async () => {
  const source = `
    const fail = () => null.x;
    for (const i of range(1100)) { try { fail(); } catch {} }
    function depth(n) { if (n > 0) { return 1 + depth(n - 1); } return 0; }
    cotal.output(depth(999));`;
  expect(await evaluate(source)).toBe(999);
});

test("F2.15 an endless loop lets other runs continue, and can be released", async () => {
  const execution = new TestHost({}, { stepBudget: Infinity }).start(
    "await parallel({ a: () => { while (true) {} } });",
  );
  await nextMacrotask();
  expect(await evaluate("cotal.output(1);")).toBe(1);
  expect(execution.waiting()).toBeUndefined();
  execution.release();
  expect(outcomeOf(await execution.result)).toBe("L5012");
});
