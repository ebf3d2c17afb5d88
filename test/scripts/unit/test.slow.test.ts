/** Runs `npm test` on small fixture projects and checks its summary line. */
import { spawnSync } from "node:child_process";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { execa, execaSync } from "execa";
import { afterEach, describe, expect, test } from "vitest";
import { PRINTED_FOLDER } from "../../../scripts/test/secrets.ts";
import { type Report, type Tally, summary, unexplainedExit } from "../../../scripts/test/tally.ts";
import { tryReadFile } from "../../../shared/core/files.ts";
import { newKey } from "../../../shared/core/keys/keys.ts";
import { PERMISSION_VIOLATION_MESSAGE } from "../../../shared/daemon/process/permission-telemetry.ts";

const ROOT = join(import.meta.dirname, "..", "..", "..");
/** This process's identity as a Vitest worker, such as `VITEST_WORKER_ID`, and the settings of its run. */
const NOT_INHERITED = /^(?:VITEST|NODE_V8_COVERAGE|COTAL_TEST_(?:THOROUGH|REQUIRE_ALL|DOCKER_SETUP))/;
const RUNNER = join(ROOT, "scripts", "test.ts");
const HEAD = `import { beforeAll, describe, expect, test } from "vitest";\n`;
const PASSES = `test("a", () => {});`;
const FAILS = `test("a", () => { throw new Error("planted"); });`;
const folders: string[] = [];

afterEach(() => {
  for (const folder of folders.splice(0)) rmSync(folder, { recursive: true, force: true });
});

function project(files: Readonly<Record<string, string>>): string {
  const folder = mkdtempSync(join(tmpdir(), "cotal-scripts-test-"));
  folders.push(folder);
  symlinkSync(join(ROOT, "node_modules"), join(folder, "node_modules"));
  const config = `import { LONG_TAG, projects } from ${JSON.stringify(join(ROOT, "scripts", "test", "suites.ts"))};
    export default { test: { projects, tags: [LONG_TAG], setupFiles: ["setup.ts"] } };`;
  const all = {
    "package.json": `{"type":"module"}`,
    "vitest.config.ts": config,
    "setup.ts": "",
    "test/support/harness/admit.ts": "",
    ...files,
  };
  for (const [name, text] of Object.entries(all)) {
    mkdirSync(dirname(join(folder, name)), { recursive: true });
    writeFileSync(join(folder, name), name.endsWith(".test.ts") ? HEAD + text : text);
  }
  return folder;
}

function optionsIn(folder: string): { readonly cwd: string; readonly env: NodeJS.ProcessEnv } {
  const inherited = Object.entries(process.env).filter(([name]) => !NOT_INHERITED.test(name));
  // With this PATH, the runner finds no Docker.
  return { cwd: folder, env: { ...Object.fromEntries(inherited), PATH: folder } };
}

function run(
  folder: string,
  ...args: string[]
): { readonly last: string | undefined; readonly exitCode: number | null; readonly text: string } {
  const { stdout, status } = spawnSync(process.execPath, [RUNNER, ...args], { ...optionsIn(folder), encoding: "utf8" });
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

  test("fails the file whose daemon logged a permission violation, unless it allowed that subject", () => {
    const harness = join(ROOT, "test", "support", "harness");
    const line = {
      msg: PERMISSION_VIOLATION_MESSAGE,
      connection: "auth main store",
      operation: "publish",
      subject: "a",
    };
    const allowing = (subject: string): string => `import { printed } from "${harness}/printed.ts";
      import { allowViolation } from "${harness}/violation-audit.ts";
      allowViolation(/${subject}/);
      beforeAll(() => () => printed("auth", '${JSON.stringify(line)}'));
      ${PASSES}`;
    const files = { "test/a.slow.test.ts": allowing("a"), "test/b.slow.test.ts": allowing("b") };
    const result = run(project({ ...files, "setup.ts": `import "${harness}/setup.ts";` }), "--slow");
    expect(result.text).toContain("Failed: test/b.slow.test.ts: Permission violation by a daemon: auth main store");
    expect(result).toMatchObject({ last: "2 passed, 1 failed", exitCode: 1 });
  });

  test("is a failure when no test ran", () => {
    const folder = project({ "test/a.test.ts": `test("a", () => {});` });
    expect(run(folder, "test/other.test.ts")).toMatchObject({ last: "0 passed, 0 failed", exitCode: 1 });
  });

  test("is a failure when vitest itself cannot start", () => {
    const folder = project({ "vitest.config.ts": `throw new Error("x");`, "test/a.test.ts": PASSES });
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

describe("the schedule", () => {
  const SCHEDULED = {
    "test/durations.json": JSON.stringify({
      "test/cheap.slow.test.ts": { seconds: 5 },
      "test/costly.slow.test.ts": { seconds: 4000 },
      "test/later.long.test.ts": { seconds: 500, passedAt: "0123abcd" },
    }),
    "test/main.test.ts": PASSES,
    "test/cheap.slow.test.ts": PASSES,
    "test/costly.slow.test.ts": PASSES,
    "test/later.long.test.ts": PASSES,
  };
  const FAILS_IF_THOROUGH = `${PASSES} describe("d", { tags: "long" }, () => { ${FAILS} });`;

  test.each([
    ["landing", "test/main.test.ts", FAILS, "1 passed, 1 failed"],
    ["landing", "test/main.test.ts", FAILS_IF_THOROUGH, "2 passed, 0 failed"],
    ["landing", "test/cheap.slow.test.ts", FAILS_IF_THOROUGH, "2 passed, 1 failed"],
    ["release", "test/main.test.ts", FAILS_IF_THOROUGH, "3 passed, 1 failed"],
    ["feature", "test/later.long.test.ts", FAILS, "0 passed, 1 failed"],
  ])("the %s tier, with a failure in %s (case %#)", (tier, file, source, last) => {
    const folder = project({ ...SCHEDULED, [file]: source });
    expect(run(folder, `--tier=${tier}`)).toMatchObject({ last, exitCode: last.endsWith("0 failed") ? 0 : 1 });
  });

  test("--since runs a changed feature's files, and a failure names the commit of the last pass", () => {
    const files = { "test/pools/a.long.test.ts": PASSES, "test/other/a.test.ts": FAILS, "shared/pools/a.ts": "" };
    const folder = project({ ...files, ".gitignore": "node_modules\n.test-*" });
    symlinkSync(execaSync("which", ["git"]).stdout, join(folder, "git"));
    const git = (...args: string[]) =>
      execaSync("git", ["-c", "user.name=a", "-c", "user.email=a@example.com", ...args], { cwd: folder }).stdout;
    const commit = (file: string, text: string) => {
      writeFileSync(join(folder, file), text);
      git("add", ".");
      git("commit", "--message", file);
      return git("rev-parse", "--short=8", "HEAD");
    };
    git("init");
    const base = commit("README", "");
    const good = commit("shared/pools/a.ts", "// changed");
    expect(run(folder, `--since=${base}`).last).toBe("1 passed, 0 failed");

    const bad = commit("test/pools/a.long.test.ts", HEAD + FAILS);
    const { text } = run(folder, `--since=${base}`);
    expect(text).toContain(`test/pools/a.long.test.ts: last passed at ${good}, 1 commit ago\n`);
    expect(text).toContain(`This run tested commit ${bad}.`);
  });

  test("tests that need an absent Docker count as skipped", () => {
    const folder = project({ "test/a.test.ts": PASSES, "test/container/a.slow.test.ts": PASSES + PASSES });
    const result = run(folder, "--all");
    expect(result).toMatchObject({ last: "1 passed, 0 failed, 2 skipped", exitCode: 0 });
    expect(result.text).toContain("Not run: test/container/a.slow.test.ts (no Docker daemon is running)");
  });

  test("with COTAL_TEST_REQUIRE_ALL, a file that cannot run fails the run", () => {
    const statusOf = (files: Record<string, string>) => {
      const { cwd, env } = optionsIn(project(files));
      return spawnSync(process.execPath, [RUNNER, "--all"], { cwd, env: { ...env, COTAL_TEST_REQUIRE_ALL: "1" } })
        .status;
    };
    expect(statusOf({ "test/a.test.ts": PASSES })).toBe(0);
    expect(statusOf({ "test/a.test.ts": PASSES, "test/container/a.slow.test.ts": PASSES })).toBe(1);
  });

  test("a stopped full run lists what is left, and resumes without the files that passed", async () => {
    const waits = `import { spawn } from "node:child_process";
      const { pid } = spawn(process.execPath, ["-e", "setTimeout(() => {}, 600000)"], { detached: true, stdio: "ignore" });
      test("a", () => { console.log("waiting for " + pid); return new Promise(() => {}); });`;
    const folder = project({ ...SCHEDULED, "test/bad.test.ts": FAILS, "test/costly.slow.test.ts": waits });
    // It could end before or after the signal.
    rmSync(join(folder, "test/cheap.slow.test.ts"));
    const running = execa(process.execPath, [RUNNER, "--all"], {
      ...optionsIn(folder),
      extendEnv: false,
      reject: false,
    });
    running.stdout.on("data", (chunk: Buffer) => chunk.includes("waiting") && running.kill("SIGINT"));
    const { stdout, exitCode } = await running;
    expect(exitCode).toBe(1);
    expect(stdout).toContain("test/later.long.test.ts: last passed at 0123abcd\n");
    expect(stdout.split("\n").slice(-5)).toEqual([
      "Not run: test/costly.slow.test.ts (stopped)",
      "Not run: test/later.long.test.ts (stopped)",
      expect.stringContaining("Failed: test/bad.test.ts"),
      "Failed: the run was stopped before its end",
      "1 passed, 2 failed, 2 skipped",
    ]);

    const [, pid] = /waiting for (\d+)/.exec(stdout) ?? [];
    expect(pid).toBeDefined();
    await expect.poll(() => tryReadFile(`/proc/${pid}/cmdline`) ?? "").toBe("");

    for (const name of ["bad", "costly.slow"]) writeFileSync(join(folder, `test/${name}.test.ts`), HEAD + PASSES);
    writeFileSync(join(folder, "test/main.test.ts"), HEAD + FAILS);
    const resumed = run(folder, "--all", "--resume");
    expect(resumed).toMatchObject({ last: "4 passed, 0 failed", exitCode: 0 });
    expect(resumed.text).toContain("Not repeated: test/main.test.ts");
    expect(run(folder, "--all")).toMatchObject({ last: "3 passed, 1 failed", exitCode: 1 });
  });

  test("a recording measures the unmeasured files that pass", () => {
    const folder = project({ ...SCHEDULED, "test/bad.slow.test.ts": FAILS });
    expect(run(folder, "--record").last).toBe("1 passed, 1 failed");
    expect(JSON.parse(readFileSync(join(folder, "test/durations.json"), "utf8"))).toEqual({
      ...JSON.parse(SCHEDULED["test/durations.json"]),
      "test/main.test.ts": { seconds: expect.any(Number) },
    });
  });

  test("a recording has the processor time of a slow file's children", () => {
    const busy = "while (process.cpuUsage().user < 2e6);";
    const folder = project({
      "test/support/harness/admit.ts": `import "${join(ROOT, "test", "support", "harness", "admit.ts")}";`,
      "test/a.slow.test.ts": `import { execFileSync } from "node:child_process";
        test("a", () => void execFileSync(process.execPath, ["-e", "${busy}"]));`,
    });
    expect(run(folder, "--record").last).toBe("1 passed, 0 failed");
    const recorded = JSON.parse(readFileSync(join(folder, "test/durations.json"), "utf8"));
    expect(recorded["test/a.slow.test.ts"].cpuSeconds).toBeGreaterThanOrEqual(2);
  });
});

const reportOf = (tally: Tally): Report => ({ files: [{ ...tally, file: "a", seconds: 1 }], failures: [] });

describe("the summary", () => {
  const good = { passed: 2, skipped: 0, failures: [] };
  const bad = { passed: 2, skipped: 3, failures: ["a"] };

  test("adds a failure for an exit that the counts do not explain", () => {
    expect(unexplainedExit(reportOf(good), 0)).toEqual([]);
    expect(unexplainedExit(reportOf(good), 1)).toEqual(["Vitest exited (1) although no test failed"]);
    expect(unexplainedExit(reportOf(good), "SIGKILL")).toHaveLength(1);
    expect(unexplainedExit(reportOf(bad), 1)).toEqual([]);
    expect(unexplainedExit(undefined, 0)).toEqual(["Vitest exited (0) without reporting results"]);
  });

  test("lists failures before the counts, and names skipped tests only where there are any", () => {
    expect(summary(good)).toBe("2 passed, 0 failed");
    expect(summary(bad)).toBe("Failed: a\n2 passed, 1 failed, 3 skipped");
  });
});
