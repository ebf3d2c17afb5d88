/** Compares tests by name with test runners from the registries, and with Go. It needs npm's registry, uv, PyPI, Go and Make. */
import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { text } from "../support/lines.ts";
import { ALSO_BREAKS_ADD, CALC, CALC_TESTS, FIXES_HALF, compare } from "../support/old-failures.ts";

/** Call it in a `describe`. */
function scratchFolder(): string {
  const folder = mkdtempSync(join(tmpdir(), "cotal-runners-"));
  afterAll(() => rmSync(folder, { recursive: true, force: true }));
  return folder;
}

type Compared = Awaited<ReturnType<typeof compare>>;

/** Expects that the change only fixes `halves`, and that `breaking` then also breaks `adds`. */
async function expectFixThenBreak(
  project: Compared,
  nameOf: (test: string) => string,
  breaking: Record<string, string>,
) {
  expect(project.found, `It printed: ${project.printed}`).toEqual({
    status: "failed",
    result: "no-new-failures",
    fixed: [nameOf("halves")],
    stillFailing: [nameOf("doubles")],
  });
  expect(project.tests?.after?.lines).toMatchObject({ ran: 1, total: 1 });
  project.edit(breaking);
  expect((await project.check()).evidence?.tests).toMatchObject({
    failsAsBefore: false,
    byName: { result: "new-failures", newlyFailing: { names: [nameOf("adds")] }, fixed: { count: 1 } },
  });
}

describe("JavaScript", () => {
  const folder = scratchFolder();
  beforeAll(() => {
    const packages = ["jest@30", "mocha@11", "c8@10", "vitest@3", "@vitest/coverage-v8@3", "jest-junit@16"];
    execFileSync("npm", ["install", "--prefix", folder, "--prefer-offline", "--no-audit", ...packages]);
  }, 600_000);
  // Vitest and Jest look for their plugins from the project.
  const setup = `ln -sfn ${folder}/node_modules ../node_modules; PATH=${folder}/node_modules/.bin:$PATH`;
  const files = {
    "package.json": "{}",
    ".gitignore": "coverage\nnode_modules\n",
    "calc.js": CALC,
    "calc.test.js": CALC_TESTS,
  };
  const fix = { "calc.js": FIXES_HALF };
  const ownVitest = join(import.meta.dirname, "../../../node_modules/.bin/vitest");

  test.for([
    "jest",
    "NODE_OPTIONS=--no-warnings jest --bail 1 calc",
    "mocha *.test.js",
    "mocha --bail --no-warnings *.test.js",
    "mocha --parallel --jobs 2 *.test.js",
    "vitest run --globals --bail=1",
    "$OWN_VITEST run --globals",
  ])("%s", async (command) => {
    const project = await compare(`${setup}; OWN_VITEST=${ownVitest}; ${command}`, files, fix);
    await expectFixThenBreak(project, (name) => `calc.test.js > ${name}`, { "calc.js": ALSO_BREAKS_ADD });
  });

  test.for(["jest", "vitest run --globals", "mocha *.test.js"])(
    "%s: a new file that does not load",
    async (command) => {
      const { found } = await compare(`${setup}; ${command}`, files, {
        ...fix,
        "new.test.js": 'require("./missing.js");\n',
      });
      // Mocha then runs no test at all.
      expect(found).toMatchObject(
        command.startsWith("mocha")
          ? { result: "new-failures" }
          : { result: "new-failures", newlyFailing: ["new.test.js"] },
      );
    },
  );

  test.for(["jest", "vitest run --globals", "mocha *.test.js"])("%s: a new hook that fails", async (command) => {
    const hook = `(globalThis.afterAll ?? after)(() => { throw new Error("cleanup"); });\n`;
    const { found } = await compare(`${setup}; ${command}`, files, { "calc.test.js": CALC_TESTS + hook });
    expect(found.result).toBe("new-failures");
  });

  test.for(["jest -i", "mocha *.test.js"])("%s: a new test that exits with 0", async (command) => {
    const exits = `${CALC_TESTS}it("exits", () => process.exit(0));\n`;
    const { found } = await compare(`${setup}; ${command} && false`, files, { "calc.test.js": exits });
    expect(found).toMatchObject({ result: "incomplete", reason: "the test runner did not finish its report" });
  });

  test("Vitest: a new unhandled error", async () => {
    const late = `${CALC_TESTS}it("is late", () => void Promise.reject(new Error("late")));\n`;
    const { found } = await compare(`${setup}; vitest run --globals`, files, { "calc.test.js": late });
    expect(found).toMatchObject({ result: "new-failures", newlyFailing: ["calc.test.js > unhandled error"] });
  });

  test("Jest: an old failure of a snapshot", async () => {
    const snapshot = { "old.test.js": 'it("matches", () => expect(1).toMatchInlineSnapshot(`2`));\n' };
    expect((await compare(`${setup}; jest --ci`, { ...files, ...snapshot }, fix)).found.result).toBe("no-new-failures");
  });

  test.for([
    `jest --coverage --coverageThreshold='{"global":{"lines":100}}'`,
    "vitest run --globals --coverage --coverage.include=calc.js --coverage.thresholds.lines=100",
    "c8 --check-coverage --lines 100 mocha *.test.js",
  ])("%s: a threshold that is newly missed", async (command) => {
    const isVitest = command.startsWith("vitest");
    const asModule = (source: string) => (isVitest ? source.replaceAll("exports.", "export const ") : source);
    const tests = isVitest ? CALC_TESTS.replace(/const (\{.*\}) = require\((.*)\)/, "import $1 from $2") : CALC_TESTS;
    const before = { ...files, "calc.js": asModule(CALC), "calc.test.js": tests };
    const project = await compare(`${setup}; ${command}`, before, { "calc.js": asModule(FIXES_HALF) });
    expect(project.found.result, `It printed: ${project.printed}`).toBe("no-new-failures");
    project.edit({ "calc.js": asModule(`${FIXES_HALF}exports.unused = () => {\n  return 1;\n};\n`) });
    expect((await project.check()).evidence?.tests?.byName).toMatchObject({
      result: "new-failures",
      output: expect.stringContaining("threshold"),
    });
  });

  test("jest-junit leaves out a file that does not load, which is noticed", async () => {
    const command = `${folder}/node_modules/.bin/jest --reporters=default --reporters=${folder}/node_modules/jest-junit`;
    const project = await compare(command, { ...files, ".gitignore": "junit.xml\n" }, fix, { report: "junit.xml" });
    expect(project.found.result, `It printed: ${project.printed}`).toBe("no-new-failures");
    project.edit({ "new.test.js": 'require("./missing.js");\n' });
    expect((await project.check()).evidence?.tests?.byName?.result).toBe("incomplete");
  });
});

describe("pytest", () => {
  const folder = scratchFolder();
  const pytest = join(folder, "bin", "pytest");
  beforeAll(() => {
    execFileSync("uv", ["venv", "--quiet", folder]);
    execFileSync("uv", ["pip", "install", "--quiet", "--python", folder, "pytest", "pytest-cov", "pytest-xdist"]);
  }, 600_000);
  const calc = text(
    "def add(a, b):",
    "    return a + b",
    "def half(a):",
    "    return a / 3",
    "def twice(a):",
    "    return a * 3",
  );
  const tests = text(
    "from calc import *",
    "def test_doubles():",
    "    assert twice(2) == 4",
    "def test_halves():",
    "    assert half(4) == 2",
    "def test_adds():",
    "    assert add(1, 2) == 3",
  );
  const files = { ".gitignore": "__pycache__\n.coverage*\njunit.xml\n", "calc.py": calc, "test_calc.py": tests };
  const fixed = calc.replace("a / 3", "a / 2");
  const fix = { "calc.py": fixed };
  const breaking = { "calc.py": fixed.replace("a + b", "a - b") };

  test.for(["$PYTEST", "$PYTEST -x", "$PYTEST -n 2", "make test"])("%s", async (command) => {
    const project = await compare(
      `export PYTEST=${pytest}; ${command}`,
      { ...files, Makefile: "test:\n\t$(PYTEST)\n" },
      fix,
    );
    await expectFixThenBreak(project, (name) => `test_calc.py::test_${name}`, breaking);
  });

  test("an old import error with a memory address neither hides other tests nor counts as new", async () => {
    const project = await compare(pytest, { ...files, "test_old.py": "raise ImportError(object())\n" }, fix);
    expect(project.found).toMatchObject({ result: "no-new-failures", fixed: ["test_calc.py::test_halves"] });
    project.edit(breaking);
    expect((await project.check()).evidence?.tests?.byName?.newlyFailing.names).toEqual(["test_calc.py::test_adds"]);
  });

  test("an import error with a memory address in conftest.py fails as before", async () => {
    const { tests: evidence } = await compare(
      pytest,
      { ...files, "conftest.py": "raise ImportError(object())\n" },
      fix,
    );
    expect(evidence).toMatchObject({ failsAsBefore: true, after: { output: expect.stringContaining(" at 0x") } });
  });

  test.for([
    [
      "marked xfail",
      tests.replace("def test_halves", "import pytest\n@pytest.mark.xfail\ndef test_halves"),
      "unconfirmed",
    ],
    ["followed by an exit", `${tests}def test_exits():\n    import os; os._exit(1)\n`, "incomplete"],
    ["followed by pytest.exit", `${tests}def test_exits():\n    import pytest; pytest.exit("no", 1)\n`, "incomplete"],
    ["in a file that no longer loads", `import missing\n${tests}`, "new-failures"],
  ])("a failing test that is %s", async ([, changed = "", result]) => {
    expect((await compare(pytest, files, { "test_calc.py": changed })).found.result).toBe(result);
  });

  test("the workers of xdist still stop at a failure, which is noticed", async () => {
    expect((await compare(`${pytest} -n 2 -x`, files, fix)).found.result).toBe("incomplete");
  });

  test("a second failing subtest is new", async () => {
    const subtests = text(
      "def test_many(subtests):",
      "    for n in range(3):",
      "        with subtests.test(n=n):",
      "            assert n > 0",
    );
    const { found } = await compare(
      pytest,
      { ...files, "test_many.py": subtests },
      { "test_many.py": subtests.replace("> 0", "> 1") },
    );
    expect(found).toMatchObject({ result: "new-failures", newlyFailing: ["test_many.py::test_many > subtest n=1"] });
  });

  test("a coverage threshold that is newly missed", async () => {
    const project = await compare(`${pytest} --cov=calc --cov-fail-under=100`, files, fix);
    expect(project.found.result, `It printed: ${project.printed}`).toBe("no-new-failures");
    project.edit({ "calc.py": `${fixed}def unused():\n    return 1\n` });
    expect((await project.check()).evidence?.tests?.byName?.result).toBe("new-failures");
  });

  test("its JUnit XML can be declared, but not with a -x in its settings", async () => {
    const [command, fields] = [`${pytest} --junitxml=junit.xml`, { report: "junit.xml" }];
    const project = await compare(command, files, fix, fields);
    await expectFixThenBreak(project, (name) => `pytest > test_calc > test_${name}`, breaking);
    const stopping = await compare(command, { ...files, "pytest.ini": "[pytest]\naddopts = -x\n" }, breaking, fields);
    expect(stopping.found).toMatchObject({ result: "incomplete", reason: "pytest stopped early" });
  });
});

describe("Go", () => {
  const calc = text(
    "package calc",
    "func add(a, b int) int {",
    "\treturn a + b",
    "}",
    "func half(a int) int {",
    "\treturn a / 3",
    "}",
    "func twice(a int) int {",
    "\treturn a * 3",
    "}",
  );
  const tests = text(
    "package calc",
    'import "testing"',
    "func Test_doubles(t *testing.T) { if twice(2) != 4 { t.Fail() } }",
    "func Test_halves(t *testing.T) { if half(4) != 2 { t.Fail() } }",
    'func Test_adds(t *testing.T) { if add(1, 2) != 3 { t.Error("wrong sum") } }',
  );
  const files = { "go.mod": "module example.com/calc\n\ngo 1.21\n", "calc.go": calc, "calc_test.go": tests };
  const fixed = calc.replace("a / 3", "a / 2");

  test.for([
    ["go test ./...", {}],
    ["go test -failfast ./... && go vet ./...", {}],
    ["go test -json ./...", { report: "stdout" }],
  ] as const)("%s", async ([command, fields]) => {
    const project = await compare(command, files, { "calc.go": fixed }, fields);
    const breaking = { "calc.go": fixed.replace("a + b", "a - b") };
    await expectFixThenBreak(project, (name) => `example.com/calc > Test_${name}`, breaking);
    expect((await project.check()).evidence?.tests?.byName?.output).toContain("wrong sum");
  });

  test("a package that no longer builds is a new failure", async () => {
    const { found, tests: evidence } = await compare("go test ./...", files, { "calc.go": `${fixed}var x int = ""\n` });
    expect(found).toMatchObject({ result: "new-failures", newlyFailing: ["example.com/calc"] });
    expect(evidence?.byName?.output).toContain("cannot use");
  });

  test("an old panic hides the later tests, so nothing is ruled out", async () => {
    const panics = { ...files, "calc_test.go": tests.replace("t.Fail()", 'panic("old")') };
    const { found } = await compare("go test ./...", panics, { "calc.go": calc.replace("a + b", "a - b") });
    expect(found).toMatchObject({ result: "incomplete", reason: expect.stringContaining("a panic") });
  });

  test("a second failing subtest is new", async () => {
    const table = text(
      "package calc",
      'import "testing"',
      'func TestTable(t *testing.T) { for i, n := range []string{"a", "b"} { t.Run(n, func(t *testing.T) { if i < 1 { t.Fail() } }) } }',
    );
    const changed = { "table_test.go": table.replace("i < 1", "i < 2") };
    const { found } = await compare("go test ./...", { ...files, "table_test.go": table }, changed);
    expect(found).toMatchObject({ result: "new-failures", newlyFailing: ["example.com/calc > TestTable/b"] });
  });
});
