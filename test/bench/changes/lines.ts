/**
 * `lines`: a check that measures which changed lines run, against the same check with `coverage: false`.
 *
 * The suites compare the time of the whole step. The hot loops compare the CPU time of one test, which sums bytes in
 * a changed function. That function has a branch that never runs, and one variant also has a changed line in its loop.
 */
import { mkdtempSync, readFileSync, realpathSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { openTestWorkspace } from "../../coding/support/workspace.ts";
import { type Files, createRepository, writeFiles } from "../../support/changes/repository.ts";
import { type Report, benchLine } from "../support/line.ts";
import { inTurn, timed } from "../support/rounds.ts";

const ROUNDS = 3;
const TEST_FILES = 10;
/** Each test file calls the changed function this often, on a record that it has encoded and decoded. */
const CALLS = 20_000;
const VITEST = join(import.meta.dirname, "../../../node_modules/.bin/vitest");

type Suite = {
  readonly command: readonly string[];
  readonly tests: Files;
  /** Each version edits a line that runs, and one that never does. */
  readonly source: (version: number) => Files;
  /** The file above the worktree to which a test writes its milliseconds of CPU time. */
  readonly cpuFile?: string;
};

const testFiles = (file: (index: number) => readonly [path: string, text: string]): Files =>
  Object.fromEntries(Array.from({ length: TEST_FILES }, (_, index) => file(index)));

const javascript = (command: readonly string[], testImport: string): Suite => ({
  command,
  tests: testFiles((index) => [
    `price${index}.test.mjs`,
    `${testImport}import { price } from "./price.mjs";
     test("prices", () => { for (let i = 0; i < ${CALLS}; i++) price(JSON.parse(JSON.stringify({ count: i, name: "a" }))); });`,
  ]),
  source: (version) => ({
    "price.mjs": `export function price(item) {\n  if (item.count < 0)\n    return -${version};\n  return item.count * ${version};\n}\n`,
  }),
});

const SUITES: Readonly<Record<string, Suite>> = {
  "node --test": javascript(["node", "--test"], 'import { test } from "node:test";\n'),
  Vitest: javascript([VITEST, "run", "--globals"], ""),
  Python: {
    command: ["python3", "-m", "unittest"],
    tests: testFiles((index) => [
      `test_price${index}.py`,
      `import json, unittest\nfrom price import price\nclass Prices(unittest.TestCase):\n    def test(self):
        for i in range(${CALLS}): price(json.loads(json.dumps({"count": i, "name": "a"})))\n`,
    ]),
    source: (version) => ({
      "price.py": `def price(item):\n    if item["count"] < 0:\n        return -${version}\n    return item["count"] * ${version}\n`,
    }),
  },
  Go: {
    command: ["go", "test", "./..."],
    tests: {
      "go.mod": "module example.com/shop\ngo 1.22\n",
      ...testFiles((index) => [
        `price${index}_test.go`,
        `package shop\nimport ("encoding/json"; "testing")\nfunc TestPrices${index}(t *testing.T) {
         for i := range ${CALLS} { var item Item; text, _ := json.Marshal(Item{i}); json.Unmarshal(text, &item); Price(item) } }\n`,
      ]),
    },
    source: (version) => ({
      "price.go": `package shop\ntype Item struct{ Count int }\nfunc Price(item Item) int {\n\tif item.Count < 0 {\n\t\treturn -${version}\n\t}\n\treturn item.Count * ${version}\n}\n`,
    }),
  },
};

const CPU_FILE = "cpu";
const BYTES = 1_000_000;

/** `inLoop` returns what to add to the line inside the loop. */
const hotJavaScript = (command: readonly string[], testImport: string, inLoop: (version: number) => string): Suite => ({
  command,
  cpuFile: CPU_FILE,
  tests: {
    "sum.test.mjs": `${testImport}import { writeFileSync } from "node:fs";
      import { sum } from "./sum.mjs";
      test("sums", () => {
        const bytes = new Uint8Array(${BYTES}).fill(1);
        const start = process.cpuUsage();
        for (let i = 0; i < 500; i++) sum(bytes);
        const { user, system } = process.cpuUsage(start);
        writeFileSync("../${CPU_FILE}", String((user + system) / 1000));
      });`,
  },
  source: (version) => ({
    "sum.mjs": `export function sum(bytes) {
      if (!bytes) throw new Error("${version}");
      let total = ${version};
      for (let i = 0; i < bytes.length; i++) total = (total + bytes[i]) | 0; ${inLoop(version)}
      return total;\n}\n`,
  }),
});

const hotPython = (inLoop: (version: number) => string): Suite => ({
  command: ["python3", "-m", "unittest"],
  cpuFile: CPU_FILE,
  tests: {
    "test_total.py": `import pathlib, time, unittest\nfrom total import total\nclass Totals(unittest.TestCase):\n    def test(self):
        start = time.process_time()
        for _ in range(10): total(bytes(${BYTES}))
        pathlib.Path("../${CPU_FILE}").write_text(str((time.process_time() - start) * 1000))\n`,
  },
  source: (version) => ({
    "total.py": `def total(data):
    if not data: raise ValueError(${version})
    result = ${version}
    for each in data: result = (result + each) & 255  ${inLoop(version)}
    return result\n`,
  }),
});

const NODE_TEST = [["node", "--test"], 'import { test } from "node:test";\n'] as const;
const HOT_LOOPS: Readonly<Record<string, Suite>> = {
  "hot loop, node --test": hotJavaScript(...NODE_TEST, () => ""),
  "changed hot loop, node --test": hotJavaScript(...NODE_TEST, (version) => `// ${version}`),
  "changed hot loop, Vitest in a VM": hotJavaScript(
    [VITEST, "run", "--globals", "--pool=vmForks", "--testTimeout=120000"],
    "",
    (version) => `// ${version}`,
  ),
  "hot loop, Python": hotPython(() => ""),
  "changed hot loop, Python": hotPython((version) => `# ${version}`),
};

export async function lines(report: Report): Promise<void> {
  for (const [name, suite] of Object.entries(HOT_LOOPS)) {
    const { ours, bare } = await compare(suite);
    const metric = {
      metric: name,
      unit: "CPU ms",
      aim: "at most 1.5×",
      note: "bare: the same test with coverage: false",
    };
    report(benchLine("lines", metric, ours, bare), metric);
  }
  for (const [name, suite] of Object.entries(SUITES)) {
    const { ours, bare } = await compare(suite);
    const metric = { metric: name, unit: "ms", aim: "at most 1.3×", note: "bare: the same step with coverage: false" };
    report(benchLine("lines", metric, ours, bare), metric);
  }
}

async function compare({ command, tests, source, cpuFile }: Suite) {
  await using cleanup = new AsyncDisposableStack();
  const root = realpathSync(mkdtempSync(join(tmpdir(), "cotal-bench-")));
  cleanup.defer(() => rmSync(root, { recursive: true, force: true }));
  const commands = { measured: { command }, plain: { command, coverage: false } };
  let version = 1;
  createRepository(join(root, "repository"), {
    "cotal.yaml": JSON.stringify({ commands }),
    ".gitignore": "node_modules\n",
    ...tests,
    ...source(version),
  });
  const workspace = openTestWorkspace(root);
  cleanup.defer(workspace.close);
  const worktree = await workspace.create("task");

  // The discarded first round also tests the base commit.
  const check = async (name: keyof typeof commands): Promise<number> => {
    writeFiles(worktree, source((version += 1)));
    const milliseconds = await timed(async () => {
      const { after } = (await workspace.diff("task", "Edit", { squash: true, check: name })).evidence?.tests ?? {};
      const isMeasured = (after?.lines?.total ?? 0) >= 2;
      // A run in a scratch copy would make the plain check look slow.
      const isOneRun = after?.reads?.observedBy.includes("broken-files") !== true;
      if (after?.status !== "passed" || isMeasured !== (name === "measured") || !isOneRun)
        throw new Error(JSON.stringify(after));
    });
    return cpuFile === undefined ? milliseconds : Number(readFileSync(join(worktree, "..", cpuFile), "utf8"));
  };
  return await inTurn(
    ROUNDS,
    () => check("measured"),
    () => check("plain"),
  );
}
