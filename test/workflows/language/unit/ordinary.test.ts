/** Workflows written as ordinary JavaScript: whole examples, and each kind of syntax compared with Node. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { setImmediate } from "node:timers/promises";
import { runInNewContext } from "node:vm";
import { expect, test } from "vitest";
import { readWorkflow } from "../../../../shared/workflows/client/index.ts";
import { check, compile } from "../../../../shared/application/language.ts";
import { type Program, foldJournal } from "../../../../shared/workflows/language/index.ts";
import { TestHost, evaluate, outcomeOf } from "../../support/workflow-engine.ts";

const EXAMPLES = join(import.meta.dirname, "../../../vectors/workflows");
const EXPECTED = JSON.parse(readFileSync(join(EXAMPLES, "expected.json"), "utf8"));

function hostWith(input): TestHost {
  const host = new TestHost();
  host.run = { ...host.run, input };
  return host;
}

/** A branch that has lost by the time of a resume never begins its step, so cancelled steps may differ. */
const finishedSteps = (host: TestHost) =>
  Object.fromEntries(Object.entries(host.statuses()).filter(([, status]) => status !== "cancelled"));

/** Stops the run at each append in turn, resumes it, and replays the finished journal. */
async function expectSameAfterEveryStop(program: Program, input, output): Promise<void> {
  const uninterrupted = hostWith(input);
  expect(await uninterrupted.finish(program)).toEqual({ state: "completed", output });
  const lengths = [...uninterrupted.journal.keys()];
  for (const stops of [...lengths.map((length) => [length]), lengths]) {
    const host = hostWith(input);
    for (host.capacity of stops) await host.finish(program);
    for (host.capacity of [Infinity, 0])
      expect([stops, outcomeOf(await host.finish(program))]).toEqual([stops, output]);
    expect(finishedSteps(host)).toEqual(finishedSteps(uninterrupted));
    expect(host.violations).toEqual([]);
  }
}

test.each(Object.keys(EXPECTED))("%s gives its output, also after a stop at each append", async (file) => {
  const { input, output } = EXPECTED[file];
  await expectSameAfterEveryStop(compile(readWorkflow(join(EXAMPLES, file)).source), input, output);
});

/** Runs code in Node with timers that fire in order, however busy the machine is. */
async function runInNode(code: string): Promise<unknown> {
  const timers: { at: number; fire: () => void }[] = [];
  let now = 0;
  const setTimeout = (callback, ms, value) => timers.push({ at: now + ms, fire: () => callback(value) });
  const result = runInNewContext(code, { setTimeout });
  for (;;) {
    await setImmediate();
    const next = timers.sort((a, b) => a.at - b.at).shift();
    if (next === undefined) return result;
    now = next.at;
    next.fire();
  }
}

/** Runs the body of an async function in Node and as a workflow. */
async function expectAsInNode(body: string): Promise<void> {
  const prelude = `"use strict"; const after = (ms, value) => new Promise((resolve) => setTimeout(resolve, ms, value));
    const fail = async (ms, reason) => { await after(ms); throw reason; };`;
  const call = `(async () => { ${prelude}\n${body}\n})()`;
  const expected = JSON.stringify([await runInNode(call)]);
  await expectSameAfterEveryStop(compile(`cotal.output(JSON.stringify([await ${call}]));`), null, expected);
}

test.each([
  "let n = 0; for (const x of [1, 2]) if (x > 1) n += x; else n -= 5; while (n < 0) n++; return n",
  "return [1 == '1', null == undefined, null == 0, '' != 0, [] == [], void 0 === undefined, (1, 2)];",
  "const r = { a: 1, b: 2, c: 3 }, seen = []; for (const k in r) { seen.push(k); delete r.b; } return [seen, 'b' in r, delete r?.z];",
  "let i = 0, n = 0; do { if (++i === 2) continue; n += i; } while (i < 4); do n++; while (false); return n;",
  "const s = []; a: b: for (const x of [1, 2, 3]) { for (;;) { try { if (x === 1) continue a; switch (x) { case 2: continue b; } break a; } finally { s.push(x); } } } c: { break c; } return s;",
  "const s = []; for (const x of [1, 2, 9]) switch (x) { case 1: s.push('a'); default: s.push('d'); case 2: s.push('b'); } return s;",
  "const early = v, fs = []; var v = 1; { var v = 2, [w] = [3]; } for (var i = 0; i < 2; i++) fs.push(() => i); var v; return [early, v, w, fs.map((f) => f())];",
  "function f(a) { var a; var b = b ?? a; for (var k in { x: 1 }); return [a, b, k]; } return f(1);",
  "const k = 'a', { [k]: first, ...rest } = { [k]: 1, [k + 'b']: 2, [3]: 4 }; return [first, rest];",
  "const f = (a, b = a + 1, ...c) => [a, b, c]; return [f(1), f(1, undefined, 3, 4)];",
  "const max = 1, message = 2, Map = 3, Promise2 = 4; function log(keys) { return keys + max; } return [log(message), Map, Promise2];",
  "const counter = { n: 0, add(by) { [1, 2].forEach(() => (this.n += by)); return this; } }; return counter.add(1)?.add(2).n;",
  "const r = { catch: (x) => x + 1 }, make = () => r; return make().catch(1);",
  `class A { x = 1; static count = 0; static make() { return new this(5); } constructor(y) { this.y = y; A.count++; } sum() { return this.x + this.y; } }
   class B extends A { z = this.y * 2; get = () => this.z; sum() { return super.sum() + this.z; } }
   const b = B.make(), { get } = b;
   return [b, b.sum(), get(), A.count, b instanceof A, new A() instanceof B, 'sum' in b, b.constructor.name, Object.keys(b), typeof A];`,
  `class E extends RangeError { constructor(code) { super('m' + code, { cause: 1 }); this.code = code; } } const F = class extends E {};
   try { throw new F(2); } catch (e) { return [e.message, e.name, e.cause, e, e instanceof Error, e instanceof RangeError, e instanceof E, \`\${e}\`]; }`,
  "class P { toJSON() { return 'json'; } toString() { return 'text'; } } return [new P(), String(new P())];",
  "async function f() { try { return fail(1, 'late'); } catch { return 'inside'; } } try { return await f(); } catch (e) { return e; }",
  "const seen = []; for await (const x of [1, 2]) seen.push(x); return seen;",
])("syntax has JavaScript's meaning: %s", expectAsInNode);

test.each([
  "const all = await Promise.all([after(2, 'a'), 5, after(1), ...[1, 2].map((x, i, xs) => after(1, x + i + xs.length))]); all.push(all[2] === undefined); return all.reverse();",
  "const [set, date, error] = await Promise.all([after(1, new Set([1])), after(1, new Date(0)), after(1, new Error('e'))]); return [[...set.add(2)], date.getTime(), error.message];",
  "const item = {}, [same] = await Promise.all([item].map(async (x) => x)); return [same === item, await Promise.all([]), await Promise.allSettled([])];",
  "return await Promise.all(Array.from({ length: 2 }, (_, i) => Promise.all(Array.from(new Set([1, 2]), (x) => after(x, x * i)))));",
  "try { await Promise.all([after(1), fail(2, 'first'), fail(200, 'second')]); } catch (e) { return e; }",
  "return await Promise.allSettled([fail(2, 'no'), after(1, 'yes'), after(1), Promise.reject(3)]);",
  "return [await Promise.race([after(200, 'slow'), after(1, 'fast')]), await Promise.race([after(1, 'timer'), 'value']), await Promise.race([after(200), fail(1, 'x')]).catch((e) => e)];",
  "return await Promise.any([fail(1, 'a'), after(200, 'slow'), after(3, 'fast')]);",
  "const errorsOf = (e) => [e.name, e.errors]; return [await Promise.any([fail(2, 'a'), fail(1, 'b')]).catch(errorsOf), await Promise.any([]).catch(errorsOf)];",
  "const s = []; const r = await after(1, 1).then((x) => fail(1, x + 1)).then(() => s.push('skipped')).catch((e) => e * 2).finally(() => s.push('done')); return [r, s];",
  "const work = after(1, 'ok'); const timeout = fail(200, 'late'); try { return await Promise.race([work, timeout]); } catch (e) { return e; }",
  "const jobs = [1, 2].map(async (x) => after(x, x)); let sum = 0; for (const x of await Promise.all(jobs)) sum += x; return sum;",
  "const jobs = [after(9, 'first')]; for (let i = 0; i < 3; i++) { const ms = 3 - i; if (i !== 1) jobs.push(after(ms, i)); } ['a'].forEach((x) => jobs.push(fail(1, x), 7)); return await Promise.allSettled(jobs);",
  "const early = await limit(after(1, 'in time'), 5); function limit(promise, ms) { const timeout = fail(ms, 'late'); return Promise.race([promise, timeout]); } return [early, await limit(Promise.all([after(9)]), 5).catch((e) => e), await limit(4, 5)];",
  "const limit = (start) => { const work = start(); return Promise.race([work, after(5, 'late')]); }; return await limit(() => after(9, 'done'));",
])("promises have JavaScript's results: %s", expectAsInNode);

test("the branches of Promise.all run at the same time, under keys that show their position", async () => {
  const host = new TestHost();
  const source = "await Promise.all([sleep(3000), sleep(2000)]); cotal.output(now());";
  expect(outcomeOf(await host.finish(source))).toBe(3000);
  expect(Object.keys(host.statuses())).toEqual([
    "/parallel:all#0",
    "/parallel:all#0/b:0/sleep#0",
    "/parallel:all#0/b:1/sleep#0",
  ]);
});

test("a function that a branch returns cannot be used to share state between later branches", async () => {
  const counters = "const [next] = await Promise.all([1].map(async () => { let n = 0; return () => ++n; }));";
  expect(await evaluate(`${counters} cotal.output([next(), next()]);`)).toEqual([1, 2]);
  expect(await evaluate(`${counters} await Promise.all([next(), next()]);`)).toBe("L2032");
});

async function namesOf(source: string, pins = {}): Promise<unknown> {
  const host = new TestHost({}, pins);
  const result = await host.finish(source);
  return result.state === "completed"
    ? [...foldJournal(host.journal).values()].map(({ name }) => name)
    : outcomeOf(result);
}

test("any text is a step name, and different texts have different names", async () => {
  const texts = [
    "review-1",
    "review-src/a.ts",
    "review-src/a_ts",
    "Review-1",
    "レビュー",
    "x".repeat(65),
    "x".repeat(66),
  ];
  const names = (await namesOf(`for (const name of ${JSON.stringify(texts)}) await sleep(1, { name });`)) as string[];
  expect(names.slice(0, 2)).toEqual(["review-1", "review-src-a-ts_547c21d10314f951"]);
  expect(new Set(names).size).toBe(texts.length);
  for (const name of names) expect(name).toMatch(/^[\w-]{1,64}$/);
});

test.each([
  ["L3014", "const name = 'A b'; await sleep('1s', { name });"],
  ["L4016", "const ms = 5; await sleep(ms);"],
])("a run of an earlier release still gets %s from %s", async (code, source) => {
  expect(await namesOf(source, { revision: 0 })).toBe(code);
  expect(await namesOf(source)).toHaveLength(1);
});

test("a step refuses extra arguments, except in a run of an earlier release", async () => {
  const source = "await sleep('1s', { name: 'a' }, { name: 'b' });";
  expect(check(source)).toMatchObject([{ code: "L4016", severity: "warning", callee: "sleep" }]);
  expect(await namesOf(source)).toBe("L4016");
  expect(await namesOf(source, { revision: 0 })).toEqual(["a"]);
  expect(await evaluate("cotal.output(['a'].map(channel));")).toEqual([{ channel: "a" }]);
});

test("`++` converts text, except in the standard language", async () => {
  const source = "let n = '1'; cotal.output(++n);";
  expect([await evaluate(source), await evaluate(source, {}, { languageVersion: "2" })]).toEqual([2, "L4018"]);
});
