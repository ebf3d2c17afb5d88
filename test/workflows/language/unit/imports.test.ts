/** TypeScript, and workflows that import other files. */
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { afterAll, expect, test } from "vitest";
import { readWorkflow } from "../../../../shared/workflows/client/index.ts";
import { check, compile } from "../../../../shared/application/language.ts";
import { LIMITS } from "../../../../shared/workflows/language/index.ts";
import { TestHost, evaluate } from "../../support/workflow-engine.ts";

const root = mkdtempSync(join(tmpdir(), "cotal-imports-"));
afterAll(() => rmSync(root, { recursive: true }));

/** Returns the source of `app/main.js`. The files are gone by the time it is used. */
function bundle(files: Record<string, string | Buffer>, prepare?: (folder: string) => void): string {
  const folder = join(mkdtempSync(join(root, "project-")), "app");
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(folder, path)), { recursive: true });
    writeFileSync(join(folder, path), text);
  }
  prepare?.(folder);
  const { source } = readWorkflow(join(folder, "main.js"));
  rmSync(dirname(folder), { recursive: true });
  return source;
}

const problemsOf = (source: string): string[] =>
  check(source, "app/main.js").map(({ file, line, code }) => `${file}:${line} ${code}`);

test.each([
  ["const id = <T,>(x: T): T => x; cotal.output(id<number>(1));", 1],
  ["function id(x) { return x; } cotal.output([...new Set<string>(id<Array<string>>(['a']))]);", ["a"]],
  ["const a = 1, b = 2, c = 0; cotal.output(a < b > (c));", true],
  ["const r: { n?: number } = { n: 1 }; r.n!++; (r as any).n += <number>1; cotal.output(r?.n!);", 3],
  ["function f(a: string): string; function f(this: void, a?: any) { return a; } cotal.output(f('x'));", "x"],
  [
    "declare const cotal: any; export type T = 1; import type { U } from 'u'; import { V } from 'v'; let v: V; cotal.output(1);",
    1,
  ],
  ["enum E { A, B = 5, C } cotal.output([E.A, E.C, E[5]]);", [0, 6, "B"]],
  [
    "abstract class A { abstract f(): void; declare d: 1; constructor(readonly x = 1) {} } class B extends A implements I { constructor(private y: number) { super(); } } cotal.output(new B(2));",
    { x: 1, y: 2 },
  ],
  ["try { throw 1; } catch (e: unknown) { for (const x of [e] as const) cotal.output(x); }", 1],
])("TypeScript runs without its types: %s", async (source, output) => {
  expect(await evaluate(source)).toEqual(output);
});

test("errors in TypeScript keep their position", () => {
  expect(check("interface A {\n  a: 1;\n}\nconst a: A = missing as A;")).toMatchObject([
    { code: "L2001", line: 4, column: 14 },
  ]);
  expect(check("let a: number;\nlet b = ;")).toMatchObject([{ code: "L1029", line: 2 }]);
  expect(check("namespace N { export const a = 1; }")[0]).toMatchObject({ code: "L1029", line: 1 });
});

test("a source that makes the TypeScript parser backtrack is refused", () => {
  expect(problemsOf(`let a: 1; ${"a ? (a) : async <T>(b = ".repeat(40)}`)).toEqual(["app/main.js:undefined L1101"]);
});

test("every form of import and export has JavaScript's meaning", async () => {
  const source = bundle({
    "main.js": `import run, { count, add as increase, extra, tools, Shape } from "./lib";
      import * as state from "../shared/state.js"; import "./first.js"; import value from "./value.mjs";
      const sleep = "shadowed only here", hidden = "main";
      increase(); state.add();
      export const unused = 1;
      cotal.output({ count, same: state.count, extra, hidden, run: await run(), name: Shape.name, n: tools.count, value, order: state.order });`,
    "lib/index.ts": `export * from "../../shared/state"; export * as tools from "../../shared/state.js";
      import { order } from "../../shared/state.js"; order.push("lib");
      const hidden: string = "lib"; export { hidden as extra }; export class Shape {}
      export default async function () { await sleep(1); return { hidden }; }`,
    "../shared/state.js": `export var count = 0; export const order = ["state"]; export function add() { count++; }`,
    "first.js": `import { order } from "../shared/state.js"; order.push("first");`,
    "value.mjs": "export default 6 * 7 // no line end",
  });
  expect(await evaluate(source)).toEqual({
    count: 2,
    same: 2,
    extra: "lib",
    hidden: "main",
    run: { hidden: "lib" },
    name: "Shape",
    n: 2,
    value: 42,
    order: ["state", "lib", "first"],
  });
});

test("files may import each other, and a file runs once under all its paths", async () => {
  const files = {
    "main.js": `import { even, runs } from "./even.js"; import "./link.js"; import "../app/even.js";
      export function odd(n) { return n > 0 && even(n - 1); } cotal.output([even(4), runs]);`,
    "even.js": `import { odd } from "./main.js"; export const runs = []; runs.push(1); await sleep(5);
      export const even = (n) => n === 0 || odd(n - 1);`,
  };
  const host = new TestHost();
  const source = bundle(files, (folder) => symlinkSync("even.js", join(folder, "link.js")));
  expect(await host.finish(source)).toEqual({ state: "completed", output: [true, [1]] });
  expect(host.time).toBe(5);
  expect(
    await evaluate(
      bundle({ "main.js": "import './a.js'; export const x = 1;", "a.js": "import { x } from './main.js'; log(x);" }),
    ),
  ).toBe("L2004");
});

test("errors name the imported file and its line, whatever its encoding", async () => {
  const text = "\uFEFFexport function f(x: any) {\r\n  const s = `a\r\n//|b`;\r\n  return x ? s : x.y;\r\n}\r\n";
  for (const lib of [text, Buffer.from(text, "utf16le")]) {
    const files = (argument: string) => ({
      "main.js": `\uFEFFimport { f } from "./lib/f";\r\ncotal.output(f(${argument}));`,
      "lib/f.ts": lib,
    });
    expect(await evaluate(bundle(files("1")))).toBe("a\n//|b");
    expect(await new TestHost().finish(compile(bundle(files("null")), "app/main.js"))).toMatchObject({
      error: {
        code: "L4010",
        file: "app/lib/f.ts",
        line: 4,
        frame: expect.stringContaining("lib/f.ts:4 |   return x ? s : x.y;"),
      },
    });
  }
});

test.each([
  ["app/main.js:2 L1102", { "main.js": "\nimport { a } from './missing.js'; log(a);" }],
  ["app/main.js:1 L1102", { "main.js": "import { b } from './a.js'; log(b);", "a.js": "const b = 1;" }],
  ["app/main.js:1 L1102", { "main.js": "import * as a from './a.js'; log(a);", "a.js": "" }],
  ["app/main.js:1 L2003", { "main.js": "import { b } from './a.js'; b = 2;", "a.js": "export let b;" }],
  ["app/main.js:1 L1020", { "main.js": "export default async function main() {}" }],
  ["app/main.js:1 L1020", { "main.js": "await import('./a.js');", "a.js": "" }],
  ["app/a.js:2 L1029", { "main.js": "import './a.js';", "a.js": "\nconst = 1;" }],
  ["app/a.js:1 L2001", { "main.js": "import './a.js'; const b = 1;", "a.js": "log(b);" }],
  ["app/a.js:1 L2013", { "main.js": "import './a.js'; log(1);", "a.js": "sleep(1);" }],
  ["app/a.json:1 L1102", { "main.js": "import a from './a.json'; log(a);", "a.json": "log(1)" }],
  ["app/main.js:undefined L1101", { "main.js": "import './a.js';", "a.js": " ".repeat(LIMITS.sourceBytes) }],
])("%s is reported for a faulty import", (problem, files) => {
  expect(problemsOf(bundle(files))).toEqual([problem]);
});

test("only workflow files are read, and a source without imports is unchanged", () => {
  const main = "import './.env';\r\n";
  expect(bundle({ "main.js": main, ".env": "TOKEN=1" })).toBe(main);
  expect(problemsOf(main)).toEqual(["app/main.js:1 L1102"]);
});

test("a source that includes its imports can be saved and started again", () => {
  const source = bundle({ "main.js": "import './a.js';", "a.js": "log(1);" });
  expect(bundle({ "main.js": source })).toBe(source);
});
