/** `cotal run check` and `cotal run simulate`, with the examples, the language reference and the editor declarations. */
import { cpSync, globSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { execa } from "execa";
import { afterAll, expect, test } from "vitest";
import { BUILTINS } from "../../shared/workflows/language/engine/builtins.ts";
import { compile } from "../../shared/application/language.ts";
import { dryRun, parseScript } from "../../shared/workflows/language/index.ts";
import { type CliResult, matching, runCommand } from "../support/programs/cli.ts";

const ROOT = join(import.meta.dirname, "..", "..");
const REFERENCE = ["steps", "language", "library"]
  .map((page) => readFileSync(join(ROOT, `docs/reference/workflow-${page}.md`), "utf8"))
  .join("\n");
const folder = mkdtempSync(join(tmpdir(), "cotal-simulate-"));
afterAll(() => rmSync(folder, { recursive: true }));

const example = (name: string): string => join(ROOT, "examples/workflows", name);
const run = (...args: string[]): Promise<CliResult> =>
  runCommand(["run", ...args, "--state", join(folder, "no-space")]);
const codeBlocks = (language: string): string[] =>
  REFERENCE.split(`\`\`\`${language}\n`)
    .slice(1)
    .map((rest) => rest.slice(0, rest.indexOf("```")));

test("check reports each file, and fails if any has errors", async () => {
  const bad = join(folder, "bad.js");
  writeFileSync(bad, "\uFEFFlog(b);\r\nsleep('1s');\r\nlog(1);");
  const examples = globSync(example("*.js"));
  const { code, out } = await run("check", bad, ...examples);
  expect(code).toBe(1);
  expect(out).toContain(`${bad}:2:1: error L2013`);
  expect(out).toContain("bad.js has 2 errors.");
  expect(out.match(/ is valid\./g)).toHaveLength(examples.length);
});

test("check counts warnings, and applies the standard language on request", async () => {
  const file = join(folder, "ordinary.js");
  writeFileSync(file, "if (cotal.input == null) cotal.input.contians(1);");
  expect(await run("check", file)).toMatchObject({ code: 0, out: matching(/warning L4014.*has 1 warning/s) });
  expect(await run("check", file, "--language", "2")).toMatchObject({ code: 1, out: matching(/error L1025/) });
  expect(await run("check", file, "--language", "3")).toMatchObject({ code: 2 });
});

test("simulate runs TypeScript with imports, and the standard language on request", async () => {
  const typed = join(ROOT, "test/vectors/workflows/imports.ts");
  expect((await run("simulate", typed, "--defaults", "--input", '{"files":["a"]}')).out).toContain('Output: ["a"]');
  const file = join(folder, "keys.js");
  writeFileSync(file, "cotal.output(keys(json.parse(json.stringify({ b: 1, a: 2 }))));");
  expect((await run("simulate", file)).out).toContain('Output: ["b","a"]');
  expect((await run("simulate", file, "--language", "2")).out).toContain('Output: ["a","b"]');
});

test("F2.16 the review example loops until the review passes, on a virtual clock", async () => {
  const { code, items } = await run(
    "simulate",
    example("review.js"),
    "--script",
    codeBlocks("json")[0] ?? "",
    "--json",
  );
  expect(code).toBe(0);
  expect(items().find(({ key }) => key === "/turn:implement#1")).toMatchObject({
    input: { prompt: matching(/Add a test/) },
  });
  expect(items().at(-1)).toMatchObject({
    runId: "simulation",
    state: "completed",
    output: { approved: true, rounds: 2 },
    elapsedMs: (2 * 24 * 60 + 20) * 60_000,
  });
});

test("F2.03 F2.16 a step without an answer is L6001, and a misspelt entry is pointed out", async () => {
  const { code, out, err } = await run("simulate", example("review.js"), "--script", '{"implemnt":{}}');
  expect(code).toBe(1);
  expect(out).toMatch(/review.js:\d+:\d+: error L6001.*--script '\{"implement"/s);
  expect(err).toContain("implemnt");
  expect(() => parseScript({ review: { approved: true } })).toThrow(/review.*approved/);
});

test("simulate reports a failed clean-up of a run that completes", async () => {
  const file = join(folder, "clean-up.js");
  writeFileSync(
    file,
    'await parallel({ a: () => cotal.defer(() => assert(0), { name: "unlock" }) }).catch(log);\nlog(1);',
  );
  expect(await run("simulate", file)).toMatchObject({
    code: 0,
    out: matching(/L4104: the clean-up unlock.*Completed/s),
  });
  expect((await run("simulate", file, "--json")).items().at(-1)).toMatchObject({ error: { code: "L4104" } });
});

test.each([
  ["{}", { approved: "no" }, "L6001"],
  ['{ choices: ["a", "b"] }', { choice: "c" }, "L6001"],
  ['{ schema: { n: "number" } }', { n: 1, approved: "no" }, "L6001"],
  ['{ schema: { n: "number" } }', { n: "1" }, "L6001"],
  ['{ schema: { n: "number" } }', { approved: false }, undefined],
  ['{ schema: { approved: "string" } }', { approved: "no" }, undefined],
])("a simulated checkpoint with %s takes the answer %j only if a real one does", async (options, answer, code) => {
  const program = compile(`try { cotal.output((await checkpoint("go", "Go?", ${options})).value); } catch {}`);
  const { result } = await dryRun(program, { script: parseScript({ go: { result: answer } }) });
  expect(result).toMatchObject(code ? { state: "failed", error: { code, line: 1 } } : { output: answer });
});

test("a child's scripted error reaches its parent as that of a real child does", async () => {
  const program = compile('try { await cotal.child(1, { name: "sub" }); } catch (error) { cotal.output(error); }');
  const { result } = await dryRun(program, { script: parseScript({ sub: { error: "broken" } }) });
  expect(result.output).toMatchObject({ code: "L4103", kind: "failed", detail: { run: matching(/./), code: "L4000" } });
});

test("the release example rolls back after an objection", async () => {
  const script = `@${example("release.answers.json")}`;
  const { out } = await run("simulate", example("release.js"), "--input", '{"version":"1.4.0"}', "--script", script);
  expect(out).toContain('Output: {"version":"1.4.0","outcome":"rolled back (dana objected)"}');
});

test("the audit example reports the other paths when one fails", async () => {
  const options = ["--input", '{"paths":["src/a","src/b"]}', "--script", '{"audit":[{"error":"no quota"},{}]}'];
  const { items } = await run("simulate", example("audit.js"), ...options, "--json");
  expect(items().at(-1)).toMatchObject({
    output: [
      { path: "src/b", severity: 1 },
      { path: "src/a", findings: "Not audited: no quota" },
    ],
  });
});

test("the programs in the language reference run", async () => {
  const programs = codeBlocks("js").map((source) => compile(source));
  expect(programs.flatMap(({ warnings }) => warnings)).toEqual([]);
  // The examples of steps come first, and one of them never ends.
  const simulations = await Promise.all(programs.slice(-2).map((program) => dryRun(program, { defaults: true })));
  expect(simulations).toMatchObject([{ result: { output: { safe: true } } }, { result: { output: true } }]);
});

test("the documented editor setup declares every built-in and accepts the examples", async () => {
  const project = join(folder, "project");
  cpSync(example(""), project, { recursive: true });
  mkdirSync(join(project, "node_modules"));
  symlinkSync(ROOT, join(project, "node_modules/cotal"));
  writeFileSync(join(project, "jsconfig.json"), codeBlocks("json")[1] ?? "");
  writeFileSync(join(project, "all.js"), `log(${[...BUILTINS.keys()].join()});`);
  const options = ["-p", join(project, "jsconfig.json"), "--checkJs", "--strict", "false"];
  expect(await execa(join(ROOT, "node_modules/.bin/tsc"), options, { reject: false })).toMatchObject({
    stdout: "",
    exitCode: 0,
  });
});
