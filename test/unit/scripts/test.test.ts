/** Runs `npm test` on small fixture projects and checks its summary line. */
import { spawnSync } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { afterEach, describe, expect, test } from "vitest";
import { PRINTED_FOLDER } from "../../../scripts/test/secrets.ts";
import { projects } from "../../../scripts/test/suites.ts";
import { parseTally, withExitCode, tallyLine } from "../../../scripts/test/tally.ts";
import { newKey } from "../../../shared/trust/keys.ts";

const ROOT = join(import.meta.dirname, "..", "..", "..");
const folders: string[] = [];

afterEach(() => {
  for (const folder of folders.splice(0)) rmSync(folder, { recursive: true, force: true });
});

function project(files: Readonly<Record<string, string>>): string {
  const folder = mkdtempSync(join(tmpdir(), "cotal-scripts-test-"));
  folders.push(folder);
  symlinkSync(join(ROOT, "node_modules"), join(folder, "node_modules"));
  const config = `export default ${JSON.stringify({ test: { projects } })};`;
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
    // The child must not inherit this process's vitest worker identity.
    env: Object.fromEntries(Object.entries(process.env).filter(([name]) => !/^(?:VITEST|NODE_V8_COVERAGE)/.test(name))),
  });
  return { last: stdout.trimEnd().split("\n").at(-1), exitCode: status, text: stdout };
}

describe("npm test", () => {
  test("counts what passed and what was skipped", () => {
    const folder = project({ "test/a.test.ts": `test("a", () => {}); test("b", () => {}); test.skip("c", () => {});` });
    expect(run(folder)).toMatchObject({ last: "2 passed, 0 failed, 1 skipped", exitCode: 0 });
  });

  test.each([
    ["a failed test", `test("a", () => { expect(1).toBe(2); });`],
    ["a file that doesn't load", `import "./gone.ts";`],
    ["a hook that throws", `describe("d", () => { beforeAll(() => { throw new Error("x"); }); });`],
    ["a file without a test", `export {};`],
    ["an unhandled error", `test.skip("a", () => {}); void Promise.reject(new Error("x"));`],
    ["a worker that dies", `process.kill(process.pid, "SIGKILL");`],
  ])("counts %s", (_what, text) => {
    const { last, exitCode } = run(project({ "test/bad.test.ts": text, "test/good.test.ts": `test("a", () => {});` }));
    expect(last).toMatch(/^1 passed, [1-9]\d* failed(?:, \d+ skipped)?$/);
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

  test("runs test/long only with --long or by file name", () => {
    const folder = project({ "test/a.test.ts": `test("a", () => {});`, "test/long/b.test.ts": `test("b", () => {});` });
    expect(run(folder).last).toBe("1 passed, 0 failed");
    expect(run(folder, "test/long/b.test.ts").last).toBe("1 passed, 0 failed");
    expect(run(folder, "--long")).toMatchObject({ last: "2 passed, 0 failed", exitCode: 0 });
  });
});

describe("the summary line", () => {
  test("adds a failure for an exit that the counts do not explain", () => {
    const good = { passed: 2, failed: 0, skipped: 0 };
    const bad = { passed: 2, failed: 1, skipped: 0 };
    expect(withExitCode(good, 0)).toEqual(good);
    expect(withExitCode(good, 1)).toEqual(bad);
    expect(withExitCode(good, null)).toEqual(bad);
    expect(withExitCode(bad, 1)).toEqual(bad);
    expect(withExitCode(undefined, 0)).toEqual({ passed: 0, failed: 1, skipped: 0 });
  });

  test("round-trips, and other lines do not parse", () => {
    const tally = { passed: 1, failed: 2, skipped: 3 };
    expect(parseTally(JSON.stringify(tally))).toEqual(tally);
    expect(() => parseTally(`{"passed":1,"failed":"0","skipped":0}`)).toThrow(/failed/);
    expect(() => parseTally("1")).toThrow("not a tally");
  });

  test("names skipped tests only where there are any", () => {
    expect(tallyLine({ passed: 1, failed: 0, skipped: 0 })).toBe("1 passed, 0 failed");
    expect(tallyLine({ passed: 1, failed: 0, skipped: 2 })).toBe("1 passed, 0 failed, 2 skipped");
  });
});
