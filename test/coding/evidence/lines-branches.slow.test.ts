/** A line counts as run only if all its branches did. These use Node.js, Vitest and Python's own runner. */
import { join } from "node:path";
import { describe, expect, test } from "vitest";
import { PYTHON_BRANCHES, REACT_COMPONENT, javascriptBranches } from "../support/line-samples.ts";
import { expectMarkedLines, expectSameWithout, measure, text } from "../support/lines.ts";

const MODULES = join(import.meta.dirname, "../../../node_modules");
const VITEST = `node ${MODULES}/vitest/vitest.mjs run --globals`;
const COMMONJS = javascriptBranches("exports.run =");
const MODULE = javascriptBranches("export const run =");
const EMPTY = "export const run = () => {};\n";

describe("JavaScript", () => {
  test.for([
    ["CommonJS", "branches.cjs", COMMONJS],
    ["an ES module", "branches.mjs", MODULE],
    ["TypeScript", "branches.mts", MODULE.replace("none)", "none: any = null as unknown)")],
    ["CRLF and a byte order mark", "branches.cjs", `\uFEFF${COMMONJS.replaceAll("\n", "\r\n")}`],
  ] as const)("node:test with %s", async ([, path, source]) => {
    const files = {
      [path]: path.endsWith(".cjs") ? "exports.run = () => {};\n" : EMPTY,
      "a.test.mjs": `import * as branches from "./${path}";\n(branches.default ?? branches).run();\n`,
    };
    expectMarkedLines(await measure("node --test", files, { [path]: source }), { [path]: source });
  });

  const suite = {
    "branches.ts": EMPTY,
    "a.test.ts": 'import { run } from "./branches.ts";\ntest("runs", () => run());',
  };
  test.for(["forks", "vmThreads"])("Vitest with the pool %s", async (pool) => {
    const changed = { "branches.ts": MODULE };
    expectMarkedLines(await measure(`${VITEST} --pool=${pool}`, suite, changed), changed);
  });

  test("Vitest's own coverage is the same as without measuring", async () => {
    const coverage = "--coverage --coverage.reporter=lcovonly --coverage.reportsDirectory=../own";
    const script = `ln -sfn ${MODULES} ../node_modules; ${VITEST} ${coverage}`;
    const result = await measure(script, suite, { "branches.ts": MODULE });
    expectMarkedLines(result, { "branches.ts": MODULE });
    expectSameWithout(script, result.folder, "own/lcov.info");
  });

  test("Node's own coverage is the same as without measuring", async () => {
    const script = "node --test --experimental-test-coverage --test-reporter=lcov >../own.info";
    const files = { "branches.mjs": EMPTY, "a.test.mjs": 'import { run } from "./branches.mjs";\nrun();\n' };
    const result = await measure(script, files, { "branches.mjs": MODULE });
    expectMarkedLines(result, { "branches.mjs": MODULE });
    expectSameWithout(script, result.folder, "own.info");
  });

  test("a process that writes V8's coverage prints nothing more", async () => {
    const files = { "branches.mjs": EMPTY, "test.mjs": 'import { run } from "./branches.mjs";\nrun();\n' };
    const script = 'test -z "$(NODE_V8_COVERAGE=../v8 node test.mjs 2>&1)"';
    expectMarkedLines(await measure(script, files, { "branches.mjs": MODULE }), { "branches.mjs": MODULE });
  });

  test("a broken branch in JSX", async () => {
    const files = {
      "greeting.jsx": "export const Greeting = () => null;\n",
      "vitest.config.mjs": `export default { resolve: { alias: { react: "${MODULES}/preact/compat" } }, oxc: { jsx: { runtime: "classic" } } };`,
      "a.test.js":
        'import { Greeting } from "./greeting.jsx";\ntest("greets", () => void Greeting({ user: { name: "A" }, items: [] }));',
    };
    const changed = { "greeting.jsx": REACT_COMPONENT };
    expectMarkedLines(await measure(VITEST, files, changed), changed);
  });

  test("three crashes that no test reaches are named", async () => {
    const source = text(
      "exports.run = (user) => {",
      "  if (!user) return missing.crash();",
      "  const role = user.admin",
      "    ? missing.crash()",
      "    : null;",
      "  return { remove: (id) => missing.crash(id) };",
      "};",
    );
    const old = source.replaceAll("missing.crash", "String");
    const files = { "run.js": old, "a.test.js": 'require("./run.js").run({});' };
    const { shown } = await measure("node --test", files, { "run.js": source });
    expect(shown.slice(1, 3)).toEqual([
      "  0 of 3 changed lines ran completely. Not run: run.js:4",
      "  Partly ran: run.js:2,6",
    ]);
  });

  test("a function whose text is run elsewhere still works", async () => {
    const files = {
      "run.js": "exports.run = (a) => a;\n",
      "a.test.js": 'const { run } = require("./run.js");\nrun(1);\nrequire("vm").runInNewContext(`(${run})(1)`);',
    };
    const changed = { "run.js": text("exports.run = (a) => {", "  return a ? 1 : 2; // partly", "};") };
    expectMarkedLines(await measure("node --test", files, changed), changed);
  });

  test("a file that is loaded in an unknown way is not measured, instead of not run", async () => {
    const evaluate = 'eval(`${require("fs").readFileSync("run.js")}//# sourceURL=${__dirname}/run.js`)(-1);';
    const files = { "run.js": "module.exports = () => 0;\n", "a.test.js": `require("./run.js")(1);\n${evaluate}` };
    const changed = { "run.js": text("module.exports = (a) => {", "  if (a < 0) return 0; // unknown", "};") };
    expectMarkedLines(await measure("node --test", files, changed), changed);
  });
});

test.for([
  ["LF", PYTHON_BRANCHES],
  ["CRLF", PYTHON_BRANCHES.replaceAll("\n", "\r\n")],
] as const)("Python with %s", async ([, source]) => {
  const files = {
    "branches.py": "def run(): pass\n",
    "test_it.py": text(
      "import unittest, branches",
      "class Test(unittest.TestCase):",
      "    def test(self): branches.run()",
    ),
  };
  expectMarkedLines(await measure("python3 -m unittest", files, { "branches.py": source }), { "branches.py": source });
});
