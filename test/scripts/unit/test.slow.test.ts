/** Runs `npm test` on small fixture projects and checks its summary line. */
import { spawnSync } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { afterEach, describe, expect, test } from "vitest";
import { PRINTED_FOLDER } from "../../../scripts/test/secrets.ts";
import { parseTally, summary, withExit } from "../../../scripts/test/tally.ts";
import { newKey } from "../../../shared/core/keys/keys.ts";

const ROOT = join(import.meta.dirname, "..", "..", "..");
/** This process's identity as a Vitest worker, such as `VITEST_WORKER_ID`, and its suite. */
const NOT_INHERITED = /^(?:VITEST|NODE_V8_COVERAGE|COTAL_TEST_THOROUGH)/;
const folders: string[] = [];

afterEach(() => {
  for (const folder of folders.splice(0)) rmSync(folder, { recursive: true, force: true });
});

function project(files: Readonly<Record<string, string>>): string {
  const folder = mkdtempSync(join(tmpdir(), "cotal-scripts-test-"));
  folders.push(folder);
  symlinkSync(join(ROOT, "node_modules"), join(folder, "node_modules"));
  const config = `import { LONG_TAG, projects } from ${JSON.stringify(join(ROOT, "scripts", "test", "suites.ts"))};
    export default { test: { projects, tags: [LONG_TAG] } };`;
  const head = `import { beforeAll, describe, expect, test } from "vitest";\n`;
  const all = { "package.json": `{"type":"module"}`, "vitest.config.ts": config, ...files };
  for (const [name, text] of Object.entries(all)) {
    mkdirSync(dirname(join(folder, name)), { recursive: true });
    writeFileSync(join(folder, name), name.endsWith(".test.ts") ? head + text : text);
  }
  return folder;
}

function run(
  folder: string,
  ...args: string[]
): { readonly last: string | undefined; readonly exitCode: number | null; readonly text: string } {
  const { stdout, status } = spawnSync(process.execPath, [join(ROOT, "scripts", "test.ts"), ...args], {
    cwd: folder,
    encoding: "utf8",
    env: Object.fromEntries(Object.entries(process.env).filter(([name]) => !NOT_INHERITED.test(name))),
  });
  return { last: stdout.trimEnd().split("\n").at(-1), exitCode: status, text: stdout };
}

describe("npm test", () => {
  test("counts what passed and what was skipped", () => {
    const folder = project({ "test/a.test.ts": `test("a", () => {}); test("b", () => {}); test.skip("c", () => {});` });
    expect(run(folder)).toMatchObject({ last: "2 passed, 0 failed, 1 skipped", exitCode: 0 });
  });

  test.each([
    [
      "a failed test",
      `describe("d", () => test("a", () => { throw new Error("one\\ntwo"); }));`,
      /^Failed: test\/bad.test.ts > d > a: one two \(bad.test.ts:2\)$/m,
    ],
    ["a file that doesn't load", `import "./gone.ts";`, /^Failed: test\/bad.test.ts: .*gone.ts/m],
    [
      "a hook that throws",
      `describe("d", () => { beforeAll(() => { throw new Error("x"); }); test("a", () => {}); });`,
      /^Failed: test\/bad.test.ts: x /m,
    ],
    ["a file without a test", `export {};`, /^Failed: test\/bad.test.ts: No test suite/m],
    [
      "an unhandled error",
      `test.skip("a", () => {}); void Promise.reject(new Error("x"));`,
      /^Failed: an unhandled error: x /m,
    ],
    ["a worker that dies", `process.kill(process.pid, "SIGKILL");`, /^Failed: an unhandled error: .*[Ww]orker/m],
  ])("counts and describes %s", (_what, source, description) => {
    const files = { "test/bad.test.ts": source, "test/good.test.ts": `test("a", () => {});` };
    const { last, exitCode, text } = run(project(files));
    expect(last).toMatch(/^1 passed, [1-9]\d* failed(?:, \d+ skipped)?$/);
    expect(text).toMatch(description);
    expect(exitCode).toBe(1);
  });

  test("fails when a process prints a seed, even though every test passes", () => {
    const leak = `import { writeFileSync } from "node:fs";
      test("prints", () => writeFileSync(process.env.${PRINTED_FOLDER} + "/x.txt", "${newKey("user").seedText()}"));`;
    const result = run(project({ "test/leak.test.ts": leak }));
    expect(result.text).toContain("Secret leaked: a seed in x.txt");
    expect(result).toMatchObject({ last: "1 passed, 1 failed", exitCode: 1 });
  });

  test("is a failure when no test ran", () => {
    const folder = project({ "test/a.test.ts": `test("a", () => {});` });
    expect(run(folder, "test/other.test.ts")).toMatchObject({ last: "0 passed, 0 failed", exitCode: 1 });
  });

  test("is a failure when vitest itself cannot start", () => {
    const folder = project({ "vitest.config.ts": `throw new Error("x");` });
    expect(run(folder)).toMatchObject({ last: "0 passed, 1 failed", exitCode: 1 });
  });

  test("takes file filters", () => {
    const folder = project({ "test/a.test.ts": `test("a", () => {});`, "test/b.test.ts": `test("b", () => {});` });
    expect(run(folder, "test/b.test.ts")).toMatchObject({ last: "1 passed, 0 failed", exitCode: 0 });
  });

  test("runs a long test only with --long or by file name", () => {
    const folder = project({ "test/a.test.ts": `test("a", () => {});`, "test/b.long.test.ts": `test("b", () => {});` });
    expect(run(folder).last).toBe("1 passed, 0 failed");
    expect(run(folder, "test/b.long.test.ts").last).toBe("1 passed, 0 failed");
    expect(run(folder, "--long")).toMatchObject({ last: "2 passed, 0 failed", exitCode: 0 });
  });

  test("runs a test or group with the tag long only with --long", () => {
    const folder = project({
      "test/a.test.ts": `test("a", () => {});
        test("b", { tags: "long" }, () => {});
        describe("c", { tags: "long" }, () => test.each([1, 2])("%i", () => {}));`,
    });
    expect(run(folder).last).toBe("1 passed, 0 failed");
    expect(run(folder, "--long").last).toBe("4 passed, 0 failed");
  });
});

describe("the summary", () => {
  const good = { passed: 2, skipped: 0, failures: [] };
  const bad = { passed: 2, skipped: 3, failures: ["a"] };

  test("adds a failure for an exit that the counts do not explain", () => {
    expect(withExit(good, 0)).toEqual(good);
    expect(withExit(good, 1).failures).toEqual(["Vitest exited (1) although every test passed"]);
    expect(withExit(good, "SIGKILL").failures).toHaveLength(1);
    expect(withExit(bad, 1)).toEqual(bad);
    expect(withExit(undefined, 0).failures).toEqual(["Vitest exited (0) without reporting results"]);
  });

  test("round-trips, and other text does not parse", () => {
    expect(parseTally(JSON.stringify(bad))).toEqual(bad);
    expect(() => parseTally(`{"passed":1,"skipped":0}`)).toThrow(/failures/);
  });

  test("lists failures before the counts, and names skipped tests only where there are any", () => {
    expect(summary(good)).toBe("2 passed, 0 failed");
    expect(summary(bad)).toBe("Failed: a\n2 passed, 1 failed, 3 skipped");
  });
});
