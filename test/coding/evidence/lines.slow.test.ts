/** Measures lines with Node.js, Vitest, Python's own runner and coverage reports. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, test } from "vitest";
import { TESTS_SANDBOX } from "../../agents/support/sandbox.ts";
import { expectMarkedLines, measure, text } from "../support/lines.ts";
import { openProject } from "../support/setup.ts";
import { shell } from "../support/workspace-fixture.ts";

const MODULES = join(import.meta.dirname, "../../../node_modules");
const OLD = { "sum.js": "exports.sum = (a, b) => a + b;\n" };
const NEW = {
  "sum.js": text(
    "exports.sum = (a, b) => {",
    "  if (a < 0) {",
    "    throw new Error( // not run",
    '      "negative", // not run',
    "    );",
    "  }",
    "  if (false) missing(); else b += 0; // partly",
    "  return a + b;",
    "  missing(); // not run",
    "};",
  ),
};
const CALL = 'require("./sum.js").sum(1, 2);';

describe("Node.js", () => {
  const LOAD = 'require("./sum.js"); const { spawn, execFileSync } = require("child_process");';
  const WAIT = `${CALL} console.log(); setInterval(() => {}, 1000);`;
  test.for([
    ["node --test", "node --test", { "sum.test.js": CALL }],
    ["a file that Git calls binary", "node test.js", { "test.js": CALL, ".gitattributes": "*.js -diff\n" }],
    [
      "a server that is killed",
      "node test.js",
      {
        "server.js": WAIT,
        "test.js": `${LOAD} const child = spawn("node", ["server.js"]); child.stdout.on("data", () => child.kill(9));`,
      },
    ],
    [
      "a child with other NODE_OPTIONS",
      "node test.js",
      {
        "cli.js": CALL,
        "test.js": `${LOAD} execFileSync(process.execPath, ["cli.js"], { env: { ...process.env, NODE_OPTIONS: "" } });`,
      },
    ],
    [
      "a worker that is terminated",
      "node test.js",
      {
        "worker.js": `${CALL} require("worker_threads").parentPort.postMessage(1); setInterval(() => {}, 1000);`,
        "test.js": `${LOAD} const worker = new (require("worker_threads").Worker)("./worker.js"); worker.on("message", () => worker.terminate());`,
      },
    ],
    [
      "a script that replaces NODE_OPTIONS",
      "npm test",
      { "package.json": '{"scripts":{"test":"NODE_OPTIONS=--no-warnings node test.js"}}', "test.js": CALL },
    ],
  ] as const)("%s", async ([, script, files]) => {
    const result = await measure(script, { ...OLD, ...files }, NEW);
    expectMarkedLines(result, NEW, 3);
  });

  test("a child's explicit environment is left alone, and what that child may run is not measured", async () => {
    const assertion = text(
      CALL,
      'const { spawn, execFileSync } = require("child_process");',
      'const env = { PATH: process.env.PATH, ONLY: "this" };',
      'const expectExact = (printed) => require("assert").deepStrictEqual(JSON.parse(printed), env);',
      'expectExact(execFileSync("node", ["child.js"], { env }));',
      'spawn(process.execPath, ["child.js"], { env }).stdout.on("data", expectExact);',
    );
    const files = { ...OLD, "child.js": "console.log(JSON.stringify(process.env));\n", "a.test.js": assertion };
    const result = await measure("echo >>../runs; node --test", files, NEW);
    expectMarkedLines(result, { "sum.js": NEW["sum.js"].replaceAll(/not run|partly/g, "unknown") });
    expect(result.runs()).toBe(2);
  });

  test.for([
    ["nothing reads", "node --test"],
    ["only a linter reads", "cat *.js >/dev/null && node --test"],
  ] as const)("says that no test loads a new file that %s, beside a tested fix", async ([, script]) => {
    const changed = {
      "sum.js": "exports.sum = (a, b) => a + b;\n",
      "sum.test.js": 'require("assert").equal(require("./sum.js").sum(1, 2), 3);\n',
      "new.js": "exports.crash = () => missing.crash();\n",
    };
    const { after, shown } = await measure(
      script,
      { "sum.js": "exports.sum = () => 0;\n", "sum.test.js": CALL },
      changed,
    );
    expect(after).toMatchObject({ status: "passed", lines: { notMeasured: [{ path: "new.js", noTestLoads: true }] } });
    expect(shown[1]).toBe("  1 of 1 measured line ran. No test loads this file: new.js");
  });

  test("does not say so about a file that another program runs", async () => {
    const files = { ...OLD, "tool.js": "1;\n", "test.js": CALL };
    const changed = { "sum.js": "exports.sum = (a, b) => b + a;\n", "tool.js": "2;\n" };
    const { shown } = await measure(`node test.js && NODE_OPTIONS= ${process.execPath} tool.js`, files, changed);
    expect(shown[1]).toBe("  1 of 1 measured line ran.");
    expect(shown[2]).toMatch(/^ {2}Not measured: tool.js \(the check fails when this is broken/);
  });

  test("a file that only the linter reads is not vouched for by a tested one", async () => {
    const files = { ...OLD, "tool.js": "console.log(1);\n", "test.js": CALL };
    const changed = { "sum.js": "exports.sum = (a, b) => b + a;\n", "tool.js": 'require("./missing.js");\n' };
    const { lines, shown } = await measure("cat *.js >/dev/null && node test.js", files, changed);
    expect(lines).toMatchObject({ total: 1, ran: 1, notRun: [], notMeasured: [{ path: "tool.js", use: "unnoticed" }] });
    expect(shown[1]).toBe("  1 of 1 measured line ran. No test loads this file: tool.js");
  });

  test("an editor that reads an untested file during the check does not confirm it", async () => {
    const editor = 'require("fs").readFileSync("tool.js");';
    const files = { ...OLD, "tool.js": "console.log(1);\n", "sum.test.js": `${CALL} ${editor}` };
    const { after } = await measure("node --test", files, { "tool.js": "missing();\n" });
    expect(after).toMatchObject({ status: "unconfirmed", lines: { notMeasured: [{ use: "unnoticed" }] } });
  });

  test("a check with a linter needs no scratch copy", async () => {
    const script = "echo >>../runs; cat *.js >/dev/null; node test.js";
    const result = await measure(script, { ...OLD, "test.js": CALL }, NEW);
    expectMarkedLines(result, NEW);
    expect(result.runs()).toBe(2);
  });

  test("a check that measuring disturbs still passes, and a flaky one is still flaky", async () => {
    const strict = { ...OLD, "test.js": `${CALL} process.exitCode = /record/.test(process.env.NODE_OPTIONS) ? 1 : 0;` };
    expect((await measure("node test.js", strict, NEW)).after).toMatchObject({
      status: "passed",
      lines: { total: 0, problems: [expect.stringContaining("coverage: false")] },
    });
    const failsOnce = "if grep -q negative sum.js && mkdir ../failed; then exit 1; fi; node test.js";
    const { after } = await measure(failsOnce, { ...OLD, "test.js": CALL }, NEW);
    expect(after).toMatchObject({ status: "flaky", lines: { ran: 3 } });
    const alternates =
      "if grep -q negative sum.js && ! rmdir ../failed; then mkdir ../failed; exit 1; fi; node test.js";
    expect((await measure(alternates, { ...OLD, "test.js": CALL }, NEW)).after?.status).toBe("flaky");
  });

  test("coverage: false turns it off", async () => {
    const command = shell(
      'test -z "${NODE_OPTIONS##*record*}" -a -n "$NODE_OPTIONS" && mkdir ../measured; node test.js',
    );
    const off = await measure("", { ...OLD, "test.js": CALL }, NEW, { test: { command, coverage: false } });
    expect(off.after).toMatchObject({ status: "passed", lines: { total: 0, notMeasured: [{ path: "sum.js" }] } });
    const on = await measure("", { ...OLD, "test.js": CALL }, NEW, { test: command });
    expect([off, on].map(({ folder }) => existsSync(join(folder, "measured")))).toEqual([false, true]);
  });

  test.runIf(TESTS_SANDBOX)("lines are measured in a sandbox", async () => {
    const sample = { files: { ...OLD, "test.js": CALL }, check: "node test.js", tools: [], install: "true" };
    const worktree = await (await openProject({ ...sample, fix: NEW, breaking: {} })).createWorktree("confined", true);
    expect(await worktree.check(NEW)).toMatchObject({ status: "passed", lines: { ran: 3, total: 7 } });
  });
});

describe("TypeScript", () => {
  const changed = {
    "sum.ts": text(
      "export const ZERO: number = 0;",
      "export interface Options {",
      "  readonly factor: number;",
      "}",
      "export function sum(",
      "  a: number,",
      "  b: number,",
      "): number {",
      "  const options: Options = {",
      "    factor: 1,",
      "  };",
      "  for (const each of [] as number[]) {",
      "    a += each; // not run",
      "  }",
      "  const twice = (value: number): number =>",
      "    value * 2; // not run",
      "  return (a + b) * options.factor + (twice.length - 1);",
      "}",
      "export class Unused {",
      "  size = 1; // not run",
      "}",
    ),
  };
  const old = {
    "sum.ts": "export const sum = (a: number, b: number) => a + b;\n",
    "package.json": '{"type":"module"}',
  };
  const vitest = `node ${MODULES}/vitest/vitest.mjs run --globals`;
  const suite = { "sum.test.ts": 'import { sum } from "./sum.ts";\ntest("sum", () => expect(sum(1, 2)).toBe(3));\n' };

  test.for([
    ["Node.js strips the types", "node test.ts", { "test.ts": 'import { sum } from "./sum.ts";\nsum(1, 2);\n' }],
    ["Vitest", vitest, suite],
    ["Vitest with threads", `${vitest} --pool=threads`, suite],
    [
      "compiled with source maps",
      `${MODULES}/.bin/tsc sum.ts --outDir dist --sourceMap --target es2022 && node test.js`,
      { "test.js": 'import { sum } from "./dist/sum.js";\nsum(1, 2);\n', ".gitignore": "dist\n" },
    ],
  ] as const)("%s", async ([, script, files]) => {
    expectMarkedLines(await measure(script, { ...old, ...files }, changed), changed, 5);
  });
});

describe("Python", () => {
  const files = {
    "calc.py": "def add(a, b):\n    return a + b\n",
    "test_calc.py": text(
      "import unittest, calc",
      "class Test(unittest.TestCase):",
      "    def test(self): calc.add(1, 2)",
    ),
  };
  const changed = {
    "calc.py": text(
      "import os",
      "def add(a, b):",
      '    """Adds."""',
      "    if (a < 0",
      "            or b < 0):",
      "        # Negative numbers.",
      "        return 1 // 0  # not run",
      "    return sum([",
      "        a, b,",
      "    ])",
    ),
  };

  test.for(["python3 -m unittest", "PYTHONPATH=. python3 -m unittest"])("%s", async (script) => {
    const project = { ...files, "pyproject.toml": '[tool.other]\nname = "calc"\n' };
    expectMarkedLines(await measure(script, project, changed), changed, 4);
  });

  test("says that no test loads a new module", async () => {
    const { shown } = await measure("python3 -m unittest", files, { ...changed, "purge.py": "missing.crash()\n" });
    expect(shown.slice(1, 3)).toEqual([
      "  4 of 5 measured lines ran. Not run: calc.py:7",
      "  No test loads this file: purge.py",
    ]);
  });

  test("a new function that nothing calls is not confirmed", async () => {
    const view = `${files["calc.py"]}@staticmethod\ndef delete_all(rows):\n    rows.clear()\n    return missing\n`;
    expect((await measure("python3 -m unittest", files, { "calc.py": view })).after).toMatchObject({
      status: "unconfirmed",
      lines: { ran: 0, notRun: [{ path: "calc.py", ranges: [{ first: 5, last: 6 }] }] },
    });
  });
});

describe("a report that the check writes", () => {
  const files = { "src/main/sum.sh": "echo 3\n", "tests/sum.sh": "sh src/main/sum.sh\n", ".gitignore": "out\n" };
  const changed = { "src/main/sum.sh": text("# Adds.", "true ||", "  false # not run") };
  const withReport = (write: string) => ({
    test: { command: shell(`sh tests/sum.sh; ${write}`), coverage: "out/report" },
  });
  const REPORTS = {
    LCOV: "TN:\r\nSF:$PWD/src/main/sum.sh\r\nDA:2,1\r\nDA:3,0\r\nend_of_record\r\n",
    Cobertura: `<?xml version='1.0'?><coverage><sources><source>$PWD/src</source></sources><class filename='main/sum.sh'><line number='2' hits='4'/><line number='3' hits='0'/></class></coverage>`,
    JaCoCo: `<!DOCTYPE report PUBLIC '-//JACOCO//DTD Report 1.1//EN' 'report.dtd'><report><package name='main'><sourcefile name='sum.sh'><line nr='2' mi='0' ci='2'/><line nr='3' mi='2' ci='0'/></sourcefile></package></report>`,
  };

  test.for(Object.entries(REPORTS))("%s", async ([, report]) => {
    const commands = withReport(`mkdir -p out; echo "${report}" >out/report`);
    expectMarkedLines(await measure("", files, changed, commands), changed, 1);
  });

  const lcov = (name: string, ...records: string[]): string =>
    text(`SF:${name}`, "DA:2,1", "DA:3,0", ...records, "end_of_record");
  const measureReport = (report: string, source = changed) =>
    measure("", files, source, withReport(`mkdir -p out; echo "${report}" >out/report`));

  test.for([
    ["a container's paths", lcov("/app/src/main/sum.sh")],
    ["a container's paths and a library's", `${lcov("/app/src/main/sum.sh")}SF:/app/vendor/a/src/main/sum.sh\nDA:3,1`],
    ["paths from the report's folder", lcov("../src/main/sum.sh")],
    ["paths from another folder", lcov("../../src/main/sum.sh")],
    ["trailing spaces", lcov("src/main/sum.sh").replaceAll("\n", " \t\n")],
    ["a container's source folder", REPORTS.Cobertura.replace("$PWD", "/app")],
  ] as const)("with %s", async ([, report]) => {
    expectMarkedLines(await measureReport(report), changed, 1);
  });

  const withBranch = { "src/main/sum.sh": text("true", "true || false # partly", "exit; # not run") };
  const firstLine = { Cobertura: "<line number='1' hits='1'/></class", JaCoCo: "<line nr='1' ci='1'/></sourcefile" };
  test.for([
    [
      "LCOV's branches",
      lcov("src/main/sum.sh", "DA:1,1", "BRDA:1,0,0,1", "BRDA:2,0,0,1", "BRDA:2,0,1,0", "BRDA:3,0,0,-"),
    ],
    ["LCOV's functions", lcov("src/main/sum.sh", "DA:1,1", "FN:2,remove", "FNDA:0,remove", "BRF:0")],
    [
      "Cobertura",
      REPORTS.Cobertura.replace("hits='4'", "hits='4' condition-coverage='50% (1/2)'").replace(
        "</class",
        firstLine.Cobertura,
      ),
    ],
    ["JaCoCo", REPORTS.JaCoCo.replace("mi='0'", "mi='1'").replace("</sourcefile", firstLine.JaCoCo)],
  ] as const)("a line ran partly according to %s", async ([, report]) => {
    const result = await measureReport(report, withBranch);
    expectMarkedLines(result, withBranch, 1);
    expect(result.lines?.withoutBranches).toBeUndefined();
  });

  test("one without branch data is not taken to show that whole lines ran", async () => {
    expect((await measureReport(lcov("src/main/sum.sh"))).shown[2]).toBe(
      "  The report has no branch data, so lines may have run only in part: src/main/sum.sh",
    );
  });

  test.for([
    [
      "names no file of the project",
      `mkdir -p out; echo "${lcov("/app/lib/other.sh")}" >out/report`,
      "such as /app/lib/other.sh",
    ],
    [
      "names a file under two roots",
      `mkdir -p out; echo "${lcov("/a/src/main/sum.sh")}${lcov("/b/src/main/sum.sh")}" >out/report`,
      "do not identify",
    ],
    ["is left from an earlier run", `mkdir out && echo "${REPORTS.LCOV}" >out/report; true`, "did not write"],
    ["is cut off", `mkdir -p out; echo "${REPORTS.Cobertura.slice(0, -8)}" >out/report`, "not valid XML"],
    ["has another format", "mkdir -p out; echo '{}' >out/report", "not LCOV, Cobertura or JaCoCo"],
  ] as const)("one that %s calls no line not run", async ([, write, problem]) => {
    const { after } = await measure("", files, changed, withReport(write));
    expect(after).toMatchObject({
      status: "passed",
      lines: { notRun: [], problems: [expect.stringContaining(problem)] },
    });
  });
});
