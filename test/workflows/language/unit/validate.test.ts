/** The errors that are found before a program runs. */
import { expect, test } from "vitest";
import { check, compile } from "../../../../shared/application/language.ts";
import { LIMITS, formatDiagnostic } from "../../../../shared/workflows/language/index.ts";

/** A warning's code ends with `?`. */
const codesOf = (source: string, language?: string): string[] =>
  check(source, "x.js", language).map(({ code, severity }) => (severity === "error" ? code : `${code}?`));

test.each([
  ["L1002", "log(this);"],
  ["L1005", "function* g() { yield 1; }"],
  ["L1012", "log([1, , 2]);"],
  ["L1013", "with (a) {}"],
  ["L1015", "log({ set x(value) {} });"],
  ["L1018", "a`x`;"],
  ["L1019", "super.x;"],
  ["L1020", "import('b');"],
  ["L1020", "import.meta;"],
  ["L1020", "new.target;"],
  ["L1021", "delete a;"],
  ["L1023", "function f() { await sleep('1s'); }"],
  ["L1024", "return;"],
  ["L1028", "a.__proto__;"],
  ["L1028", "log({ '__proto__': 1 });"],
  ["L1030", "1n;"],
  ["L2001", "missing;"],
  ["L2001", "cotal.ouput(1);"],
  ["L2003", "a = 1;"],
  ["L2003", "[log] = a;"],
  ["L2004", "log(b); let b;"],
  ["L2004", "const b = b;"],
  ["L2013", "sleep('1s'); log(1);"],
  ["L2013", "async function f() {} const p = f(); log(1);"],
  ["L2013", "const f = () => sleep('1s'); f(); log(1);"],
  ["L2031", "cotal.input.x = 1;"],
  ["L2032", "let n; await parallel({ x: () => { n = 1; } });"],
  ["L2032", "const all = []; await fanOut(a, (x) => all.push(x), { name: 'f' });"],
  ["L3011", "await sleep('1s', { nmae: 'x' });"],
  ["L3012", "await turn(a);"],
  ["L3012", "await cotal.post('c', 't', {});"],
  ["L3022", "await parallel({ x: () => spawn('p', { worktree: 'w' }), y: () => spawn('p', { worktree: 'w' }) });"],
  ["L3023?", "await parallel([log]);"],
  ["L3024", "await race({ x: log, x: log });"],
  ["L3025", "await race({ 'x/y': log });"],
  ["L3041", "await cotal.call('e', 'c', { x: undefined }, { name: 'c' });"],
  ["L3042", "await cotal.call('e', 'c', [() => 1], { name: 'c' });"],
  ["L3043", "await notify([a], { decision: 'x' });"],
  ["L3044", "await checkpoint('c', 'p', { to: 'lead' });"],
  ["L3045", "await waitUntil(true, { terminal: log, name: 'w', every: '1s', deadline: '1m' });"],
  ["L2033", "await once(async () => { await sleep('1s'); }, { name: 'o' });"],
  ["L2032", "let n; await once(() => { n = 1; }, { name: 'o' });"],
  ["L3011", "await participant({ role: 'x' });"],
  ["L2013", "participant(); log(1);"],
  ["L3049", "await spawn({ name: 'p', prompt: ' ' });"],
  ["L4016", "await spawn({ persona: 'p', prompt: 'Help.' });"],
  ["L4000?", "await spawn('p', { cwd: a });"],
  ["L4000?", "await spawn('p', { cwd: 'app', placement: a });"],
  ["L4000?", "await spawn('p', { runtime: 'tmux' });"],
  ["L3011", "await spawn('p', { cwd: 1, placement: a });"],
  ["L3048", "await spawn('p', { placement: { endpoint: 'other', instanceId: 'x' } });"],
  ["L3048", "await spawn('p', { worktree: '../x' });"],
])("F2.02 %s is reported for %j", (code, source) => {
  expect(codesOf(`const a = {};\n${source}`)).toEqual([code]);
  expect(codesOf(`const a = {};\n${source}`, "2")).toEqual([code]);
});

test.each([
  ["L1001", "class A {}"],
  ["L1003", "var b = 1;"],
  ["L1004", "for (const k in a) {}"],
  ["L1004", "'x' in a;"],
  ["L1007", "log(/x/);"],
  ["L1009", "if (a) log(1);"],
  ["L1010", "switch (a) { case 1: log(1); case 2: }"],
  ["L1011", "log({ [a]: 1 });"],
  ["L1016", "a instanceof a;"],
  ["L1017", "x: while (a) { break x; }"],
  ["L1019", "throw new Error('x');"],
  ["L1020", "export const b = 1;"],
  ["L1021", "delete a.x;"],
  ["L1022", "do {} while (a);"],
  ["L1025", "a == 1;"],
  ["L1026", "a, a;"],
  ["L1027", "void a;"],
  ["L1029", "debugger;"],
  ["L1029", "for await (const x of a) {}"],
  ["L2002", "const keys = 1;"],
  ["L2002", "(message) => 1;"],
  ["L3013", "await turn(a, { name: a });"],
  ["L3014", "await checkpoint('Not Kebab', 'p');"],
  ["L2012", "log(NaN, 1);"],
  ["L2012", "log(Infinity);"],
  ["L2003", "try {} catch (e) { e = 1; }"],
  ["L2013", "sleep('1s');"],
  ["L2034", "await sleep(1000);"],
  ["L2034", "await turn(a, { name: 'x', deadline: '1.5h' });"],
  ["L3025", "await checkpoint('a/b', 'p');"],
  ["L1008", "const b: number = 1;"],
])("F2.02 only the standard language reports %s for %j", (code, source) => {
  expect(codesOf(`const a = {};\n${source}`)).toEqual([]);
  expect(codesOf(`const a = {};\n${source}`, "2")).toEqual([code]);
});

test.each([
  [["L1008?"], ["L1008"], "function f() { return\n1; }"],
  [["L1008?"], ["L1008"], "log(a) // note\n[0].x;"],
  [["L1008?"], ["L1008"], "a\n(1);"],
  [["L1029"], ["L1008"], "const = ;"],
  [["L1102"], ["L1020"], "import b from 'b'; log(b);"],
  [[], ["L2011"], "await Promise.all([]);"],
  [["L2012"], ["L2012"], "self;"],
  [["L2013?"], [], "() => { try { return sleep('1s'); } catch {} };"],
  [["L2032?"], ["L2032"], "let n; const x = () => { n = 1; }; await parallel({ x });"],
  [["L3011?"], ["L2034"], "await turn(a, { name: 'x', deadline: 30 });"],
  [["L3021"], ["L3021?"], "await fanOut([{ x: 1 }], log, { name: 'f' });"],
  [["L2104?"], ["L2034"], "await spawn('p', { permits: { wallClock: 5000 } });"],
  [["L4016"], ["L2034"], "await sleep('soon');"],
  [["L4016"], [], "sort(a, (x, y) => x - y);"],
  [["L3046"], ["L3047"], "await waitUntil(() => null, { name: 'w', every: '0s', deadline: '1m' });"],
  [["L3047"], ["L3046"], "await waitUntil(() => null, { name: 'w', every: '1s' });"],
  [[], ["L3047"], "await waitUntil(() => null, { name: 'w', every: '2s', deadline: '1s' });"],
  [["L2104?"], [], "await waitUntil(() => a.ready, { name: 'w', every: '1s', deadline: '1m' });"],
  [["L2104?"], [], "await checkpoint('c', 'p', { onExpiry: 'escalate' });"],
  [[], [], "await ask(a, { name: 'q', schema: {}, attempts: 2, deadline: '1h' });"],
  [["L2104?"], [], "await spawn('p', { permits: { wallClock: '1h' } });"],
  [["L2104?"], [], "await race({ x: () => spawn('p'), y: log });"],
  [["L2104?"], [], "json.stringify({ y: a, x: a });"],
  [["L2104?"], [], "await wait(replied(a));"],
  [[], [], "await spawn('p', { events: false });"],
  [[], ["L2002"], "const participant = 1; log(participant);"],
  [[], ["L2104?"], "const { winner } = await race({ x: log });"],
  [[], ["L2032"], "let n; await conclave([a], () => { n = 1; }, { name: 'c' });"],
  [[], ["L3043"], "await notify([a], { decision: 'Free text', outcome: 'x' });"],
  [["L4022?"], [], "await checkpoint('c', 'p', { schema: { n: 'integer' } });"],
  [["L4022?"], ["L4022?"], "await ask(a, { name: 'q', schema: { x: 'text' } });"],
  [[], [], "await checkpoint('a--b', 'p');"],
])("F2.02 the default language reports %j and the standard %j for %j", (ordinary, standard, source) => {
  expect(codesOf(`const a = {};\n${source}`)).toEqual(ordinary);
  expect(codesOf(`const a = {};\n${source}`, "2")).toEqual(standard);
});

test.each([
  "",
  "#!/usr/bin/env cotal\nlog(1)\nlog(2)",
  "const cotal = { call: () => 1, other: 2 }; cotal.call(cotal.other);",
  "const call = () => 1, post = call; call(); post();",
  "function f() { return later; } const later = 1;",
  "[1]\n  .map(\n(x) => x);\n(\nlog\n)(1);",
  "const [, second] = [1, 2]; const { message: text } = { message: second }; log(text);",
  "await (cotal.input ? sleep('1s') : sleep('2s'));",
  "await parallel({ x: () => { let own = 0; [1].forEach(() => { own += 1; }); } });",
])("%j is valid", (source) => {
  expect(check(source)).toEqual([]);
});

test("F2.02 all errors are reported in order, also after one that stops the parser", () => {
  const source = "var a;\nwith (a) {}\n() => await a;\nconsole.log(a == 1);";
  expect(codesOf(source, "2")).toEqual(["L1003", "L1013", "L1023", "L2012", "L1025"]);
  expect(() => compile(source, "x.js", "2")).toThrow(
    "x.js:1:1: error L1003: the standard language has no `var` (and 4 more)",
  );
});

test("F2.02 an error shows the file, the line, a code frame and the fix", () => {
  expect(
    check("\r\nconst t = Date.now();\r\n", "x.js", "2").flatMap((found) => formatDiagnostic(found).split("\n")),
  ).toEqual([
    "x.js:2:11: error L2012: `Date` is not available in a workflow",
    "  2 | const t = Date.now();",
    "    |           ^",
    "  fix: use `now()`",
  ]);
});

test("a warning does not prevent compilation", () => {
  expect(compile("await parallel([log]);").warnings).toMatchObject([{ code: "L3023", severity: "warning" }]);
});

test.each([
  ["size", " ".repeat(LIMITS.sourceBytes + 1)],
  ["brackets", "[".repeat(50_000) + "]".repeat(50_000)],
  ["members", `log${".x".repeat(1000)}`],
])("a source that exceeds a limit is L1101: %s", (_name, source) => {
  expect(codesOf(source)).toEqual(["L1101"]);
});

test.each([
  ["L2101?", "await Promise.race([f(1), f(2)]);"],
  ["L2101?", "await Promise.any(xs.map(f));"],
  ["L2101?", "try { await Promise.all(xs.map(f)); } catch {}"],
  ["", "await Promise.all(xs.map(f));"],
  ["L2032", "const out = []; await Promise.all(xs.map(async (x) => out.push(await f(x))));"],
  ["L2032", "const out = new Map(); await Promise.allSettled(xs.map(async (x) => { out.set(x, 1); }));"],
  ["L2032", "let n = 0; const count = () => n++; async function g() { count(); } await Promise.all([g(), g()]);"],
  ["L2032", "await Promise.all(xs.map(async (x) => { x.done = true; }));"],
  ["L2032", "const out = {}; const put = (r) => { delete r.a; }; await Promise.all(xs.map(async () => put(out)));"],
  [
    "L2032",
    "const out = new Map(); await Promise.all(xs.map(async (x) => { const list = out.get(x); list.push(x); }));",
  ],
  ["L2032", "await Promise.all(xs.map(async (x) => cotal.output(x)));"],
  ["L2032?", "class C { add() { this.n++; } } const c = new C(); await Promise.all(xs.map(async () => c.add()));"],
  ["L2032?", "const out = new Set(); await fanOut(xs, (x) => out.add(x), { name: 'f' });"],
  ["", "await Promise.all(xs.map(async ({ id, ...rest }) => { rest.a = [id]; rest.a.push(1); xs.slice().sort(); }));"],
  ["L3022", "await Promise.all(xs.map(() => spawn('p', { worktree: 'w' })));"],
  ["L2011", "await Promise.all(xs);"],
  ["", "const jobs = []; for (const x of xs) jobs.push(f(x)); console.log(jobs.length); await Promise.all(jobs);"],
  ["L2011 L2013", "const jobs = []; for (var i = 0; i < 2; i++) jobs.push(f(i)); await Promise.all(jobs);"],
  ["L2011 L2013", "const jobs = []; for (const x of xs) { jobs.push(f(x)); await sleep(1); } await Promise.all(jobs);"],
  ["L2011 L2013", "const jobs = []; jobs.push(f(1)); log(jobs); await Promise.all(jobs);"],
  ["L2032", "const jobs = []; while (xs.length) jobs.push(f(xs.pop())); await Promise.all(jobs);"],
  ["L2011 L2013 L2101?", "const limit = (p) => { log(1); return Promise.race([p, f(9)]); }; await limit(f(1));"],
  ["L2032 L2101?", "let n; const limit = (p) => Promise.race([p, f(9)]); await limit(f(n++));"],
  ["L2105?", "f(1).catch(console.error);"],
  ["", "f(1).catch((error) => { throw error; });"],
  ["L1020", "export async function main() { await f(1); }"],
  ["L2104?", "map(xs, (x, index, all) => all);"],
  ["L2011 L2102?", "const jobs = xs.map(f); log('started'); await Promise.all(jobs);"],
  ["L2011 L2102?", "const jobs = xs.map(f); await Promise.all(jobs); log(jobs);"],
  ["L2011 L2102?", "const jobs = xs.map(f); while (xs) await Promise.all(jobs);"],
  ["L2011 L2102?", "const jobs = xs.map(f); try { await Promise.all(jobs); const xs = 1; } catch {}"],
  ["L2011", "await Promise.all([await f(1), f(2)]);"],
  ["L2011", "await new Promise((resolve) => resolve(1));"],
  ["L2011", "Promise.withResolvers();"],
  ["L2013", "const all = Promise.all([f(1)]); await all;"],
  ["L2013", "f(1).catch(log); log(1);"],
  ["L2013?", "const r = { async g() {} }; r.g(); log(1);"],
  ["L2102?", "xs.forEach(async (x) => { await f(x); });"],
  ["L2102?", "cotal.output({ filter: xs.filter(f) });"],
  ["L2102?", "const r = { forEach: true }; xs.forEach(f);"],
  ["L2102?", "const r = { map(g) {} }; class C { map(g) {} } [r, new C()].map(f);"],
  ["L2102?", "const r = { async some() {} }; [1].some(f);"],
  ["L2102?", "[f].forEach((g) => g());"],
  ["", "const r = { map(g) {} }; r.map(f); const make = () => ({ map: (g) => 1 }); make().map(f);"],
  ["", "class C { map(g) {} all() { this.map(f); } } class D extends C {} const d = new D(); d.map(f);"],
  ["", "const r = {}; r.map = (g) => 1; r.map(f);"],
  ["L2013?", "const hs = [f, f]; for (const h of hs) h();"],
  ["L2013?", "const hs = []; hs.push(async () => {}); hs[0](); log(1);"],
  ["L2013?", "const r = { cb: null }; r.cb = async () => {}; r.cb(); log(1);"],
  ["L2013?", "function each(list, g) { for (const x of list) g(x); } each(xs, f); log(1);"],
  ["L2013?", "function run({ job }) { job(); } run({ job: f }); log(1);"],
  ["L2013?", "let g = log; if (xs) g = f; g(1); log(1);"],
  ["L2013?", "const m = new Map(); m.set('a', f); m.get('a')(); log(1);"],
  ["L2013?", "for (const [key, h] of Object.entries({ f })) h(key);"],
  ["L2013?", "const make = () => async () => {}; const g = make(); g(); log(1);"],
  ["L2013?", "const run = (g) => g(); run(f); log(1);"],
  ["", "const hs = [f]; for (const h of hs) await h(); await Promise.all(hs.map((h) => h()));"],
  ["", "function each(list, g) { for (const x of list) g(x); } each(xs, (x) => x); log(1);"],
  ["", "const a = { async go() {} }; const b = { go() {} }; b.go(); log(1);"],
  ["", "while (xs) await wait(message('c'));"],
  ["L4014?", "xs.contians(1);"],
  ["", "const r = { own() {} }; r.own(); xs.optional?.(); xs.toSorted();"],
  ["L2001", "Math.clamp(1);"],
  ["L1007", "/(a)\\1/.test('aa');"],
  ["L1019", "new f();"],
  ["L1029", "class A extends Map {}"],
  ["L1029", "class A extends Error { constructor() {} }"],
  ["L1015", "class A { set a(value) {} }"],
])("the default language reports %j for %s", (codes, source) => {
  const found = codesOf(`const xs = cotal.input; async function f(x) { await sleep(x); }\n${source}`);
  expect(found.sort().join(" ")).toBe(codes);
});

test.each([
  "await fetch('https://example.com');",
  "import { execSync } from 'node:child_process'; execSync('ls');",
  "require('child_process');",
  "process.env.TOKEN;",
])("the advice for %s is a declared command", (source) => {
  expect(check(source)).toMatchObject([{ severity: "error", fix: expect.stringContaining("`cotal.exec`") }]);
});

test("the advice for a reduce that starts from a promise is a loop", () => {
  const found = check("await [1].reduce(async (sum, x) => (await sum) + x, Promise.resolve(0));");
  expect(found.filter(({ severity }) => severity === "error")).toMatchObject([
    { code: "L2013", fix: expect.stringContaining("use a loop") },
  ]);
});

test("a diagnostic has the standard's fields", () => {
  expect(check("await turn(1);", "x.js", "2").find(({ code }) => code === "L3012")).toMatchObject({
    title: "this step needs a name",
    cause: "turn needs `name`",
    where: { file: "x.js", line: 1, column: 7, frame: expect.stringContaining("turn(1)") },
    callee: "turn",
  });
});

test("warnings cannot hide an error", () => {
  const warnings = "cotal.input.nope(); await parallel([log]); await Promise.race([1]);\n".repeat(60);
  expect(() => compile(`${warnings} missing;`)).toThrow("L2001");
});
