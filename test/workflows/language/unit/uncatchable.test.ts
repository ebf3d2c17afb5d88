/** A program cannot hide an error that JavaScript would not raise. */
import { expect, test } from "vitest";
import { check, compile } from "../../../../shared/application/language.ts";
import { sampleInNode } from "../../support/workflow-builtins.ts";
import { TestHost, evaluate, outcomeOf } from "../../support/workflow-engine.ts";

const caught = (code) => `(() => { try { ${code}; return "ran"; } catch (error) { return error.name; } })()`;
const DEEP = "let deep = []; for (let i = 0; i < 70; i++) deep = [deep];";

test.each([
  ["L4018", "`${{}}`"],
  ["L4018", "new Set() + 1"],
  ["L4020", "const trim = ' a'.trim"],
  ["L4014", "const f = () => 1; f.call(null)"],
  ["L4014", "const list = []; list.total = 1"],
  ["L4014", "delete [1][0]"],
  ["L4014", "({}).propertyIsEnumerable('a')"],
  ["L4014", "(() => 1).constructor.name"],
  ["L4017", "[].length = 2"],
  ["L4019", "[][2] = 1"],
  ["L4021", "({ then: () => 1 })"],
  ["L1028", "({})['__' + 'proto__'] = null"],
  ["L2031", "const math = Math; math.tau = 6"],
  ["L4011", "const [Old] = [function () {}]; new Old()"],
  ["L4011", "const [Base] = [Map]; class Cache extends Base {}"],
  ["L4016", "new RegExp('a(?' + '=b)')"],
  ["L4016", "'a'.indexOf(/a/)"],
  ["L4016", "Object.create({})"],
  ["L4016", "Array.from(3)"],
  ["L4016", "new Map([{ 0: 1, 1: 2 }])"],
  ["L4016", "new Date('x'.repeat(1000))"],
  ["L3041", `${DEEP} JSON.stringify(deep)`],
  ["L3041", `${DEEP} structuredClone(deep)`],
])("%s ends the run where JavaScript runs %s", async (code, source) => {
  expect(sampleInNode(caught(source))).toBe("ran");
  expect(await evaluate(`cotal.output(${caught(source)});`)).toBe(code);
});

test.each([
  "null.a",
  "({}).missing()",
  "const list = []; list.missing()",
  "Object.freeze({}).a = 1",
  "'text'.a = 1",
  "[].length = -1",
  "new RegExp('(' + '?=')",
  "'a'.includes(/a/)",
  "new Map([1])",
  "JSON.parse('{')",
  "JSON.parse('['.repeat(100000) + ']'.repeat(100000))",
  "const a = { b: {} }; a.b.a = a; JSON.stringify(a)",
  "try { null.a; } catch (error) { error.message = 'longer'; error.status = 1; throw error; }",
])("a handler sees what it sees in JavaScript: %s", async (source) => {
  expect(await evaluate(`cotal.output(${caught(source)});`)).toBe(sampleInNode(caught(source)));
});

// `check` cannot see which function `work` calls.
const WORK = `const cache = new Map();
  const [remember] = [(key) => cache.set(key, 1)];
  const work = async () => { await cotal.call("e", "c", {}, { name: "work" }); remember("a"); return 1; };
  const all = async () => await Promise.all([work()]);`;

test.each([
  "for (let i = 0; i < 3; i++) { try { await all(); break; } catch {} }",
  "await Promise.allSettled([work()]);",
  "await Promise.any([work(), sleep('1s')]);",
  "await Promise.race([sleep(0), work()]);",
  "await Promise.any([(async () => { try { await work(); } finally { await sleep('1m'); } })(), sleep('1s')]);",
  "await Promise.race([sleep(0), (async () => { try { await work(); } finally { await sleep('1m'); } })()]);",
  "await all().catch(() => 0);",
  "await all().then(() => 1, () => 0);",
  "await all().finally(() => { throw 'other'; }).catch(() => 0);",
  "await (async () => { try { await all(); } finally { return 0; } })();",
  "try { try { await all(); } finally { throw 'other'; } } catch {}",
  "try { await all(); } finally { cotal.continueAsNew(); }",
  "await fanOut([1], async () => { try { await work(); } catch {} }, { name: 'f' });",
  "try { await parallel({ a: async () => { await sleep(0); throw 'other'; }, b: work }); } catch {}",
  "try { await waitUntil(work, { name: 'w', every: '1s', deadline: '1m' }); } catch {}",
  "try { await conclave([], all, { name: 'c' }); } catch {}",
])("a write to an outer value fails the run and its replay, and no step repeats: %s", async (source) => {
  const host = new TestHost();
  expect(outcomeOf(await host.finish(WORK + source))).toBe("L2032");
  expect(outcomeOf(await host.finish(WORK + source))).toBe("L2032");
  expect(host.performed.filter(({ name }) => name === "work")).toHaveLength(1);
});

test("a clean-up's write to an outer value cannot be caught", async () => {
  const source = (cleanUp) =>
    `${WORK} try { await parallel({ a: () => { cotal.defer(${cleanUp}, { name: "d" }); } }); } catch { cotal.output("caught"); }`;
  expect(await evaluate(source("work"))).toBe("L4104");
  expect(await evaluate(source("() => { throw 1; }"))).toBe("caught");
});

test("finally blocks and clean-ups still run", async () => {
  const host = new TestHost();
  const result = await host.finish(`${WORK}
    cotal.defer((ending) => log(ending), { name: "d" });
    try { await all().finally(() => log("method")); } catch { log("catch"); } finally { await sleep("1s"); log("block"); }`);
  expect(result).toMatchObject({ state: "failed", error: { code: "L2032", line: 2 } });
  expect(host.logs.map(({ text }) => text)).toEqual(["method", "block", "failed"]);
});

test.each([{ revision: 0 }, { languageVersion: "2" }])("a run with %o can catch these errors", async (pins) => {
  const source = `const list = []; const codes = []; const add = [() => list.push(1)][0];
    try { await parallel({ a: add }); } catch (error) { codes.push(error.code); }
    try { await waitUntil(add, { name: "w", every: "1s", deadline: "1m" }); } catch (error) { codes.push(error.kind); }
    try { log(\`\${{}}\`); } catch (error) { codes.push(error.code); }
    cotal.output(codes);`;
  expect(await evaluate(source, {}, pins)).toEqual(["L2032", "runtime", "L4018"]);
  expect(await evaluate(source)).toBe("L2032");
});

test("the advice for a shared regular expression and for a pool of workers works", async () => {
  const search = (flags) =>
    `const word = /a/${flags}; cotal.output(await Promise.all(["a", "a"].map(async (text) => word.test(text))));`;
  const advice = expect.stringContaining("remove the flag `g`");
  expect(check(search("g"))).toMatchObject([{ code: "L2032", severity: "warning", fix: advice }]);
  expect(await new TestHost().finish(search("g"))).toMatchObject({ error: { code: "L2032", message: advice } });
  expect(compile(search("")).warnings).toEqual([]);
  expect(await evaluate(search(""))).toEqual([true, true]);

  const pool = `const queue = [1, 2, 3];
    const worker = async () => { while (queue.length > 0) await sleep(queue.shift()); };
    await Promise.all([worker(), worker()]);`;
  expect(check(pool)).toMatchObject([{ code: "L2032", fix: expect.stringMatching(/fanOut.*concurrency/) }]);
  expect(await evaluate(`await fanOut([1, 2, 3], (ms) => sleep(ms), { name: "pool", concurrency: 2 });`)).toBe(null);
});
