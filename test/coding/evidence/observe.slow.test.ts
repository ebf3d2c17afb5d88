/** What a check read, and when that confirms it. `observe.long.test.ts` has the cases that need compilers. */
import { execFileSync, spawnSync } from "node:child_process";
import { mkdirSync, mkdtempSync, readFileSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, expect, onTestFinished, test, vi } from "vitest";
import { TESTS_SANDBOX } from "../../agents/support/sandbox.ts";
import { type Files, commitFiles, git, writeFiles } from "../../support/changes/repository.ts";
import { checkedProject } from "../support/checked-project.ts";
import { shell } from "../support/workspace-fixture.ts";

const FILES = {
  "add.sh": "echo 3\n",
  "unused.sh": "true\n",
  "tests/add.sh": "sh add.sh\n",
  "lib/package.json": "{}",
  "lib/sum.sh": "echo 1\n",
  "lib/tests/sum.sh": "sh lib/sum.sh\n",
  "docs/guide.md": "A guide\n",
};
const RUN = "echo >> ../runs; sh tests/add.sh";
const FIX = { "add.sh": "echo 4\n" };
const PASSED = { status: "passed" };
const unconfirmed = (reason: string) => ({ status: "unconfirmed", reason: expect.stringContaining(reason) });
const only = (path: string) => ({ count: 1, paths: [path] });

describe("a check that succeeds", () => {
  test.each<[string, Record<string, string | null>, object]>([
    ["code that it runs", FIX, { ...PASSED, reads: { observedBy: ["access-times"] } }],
    ["documents", { "docs/guide.md": "More\n", ".github/workflows/ci.yml": "on: push\n" }, PASSED],
    ["a deleted file", { "unused.sh": null }, PASSED],
    ["a file with only types", { "options.ts": "export type Options = {\n  a: 1;\n};\n" }, PASSED],
    ["code and an unused fixture", { ...FIX, "tests/fixtures/a.sh": "true\n" }, PASSED],
    ["some unused code", { ...FIX, "unused.sh": ":\n" }, { ...PASSED, reads: { unreadSource: only("unused.sh") } }],
    ["only unused code", { "unused.sh": "false\n" }, unconfirmed("read none of the changed code")],
    ["only unused data", { "prices.json": "{" }, unconfirmed("read none of the changed code")],
    ["only an unused text file", { "data/words.txt": "a\n" }, unconfirmed("read none of the changed code")],
    ["a package whose tests it skips", { ...FIX, "lib/sum.sh": "false\n" }, unconfirmed("changed package lib")],
    ["a hidden file of that package", { "lib/.env.test": "A=1\n" }, unconfirmed("changed package lib")],
    ["a deleted file of that package", { "lib/sum.sh": null }, unconfirmed("changed package lib")],
  ])("on a change to %s", async (_, changed, after) => {
    const { change, folder } = checkedProject(RUN, FILES);
    expect((await change(changed)).evidence?.tests?.after).toMatchObject(after);
    expect(readdirSync(folder).filter((name) => name.startsWith("scratch"))).toEqual([]);
  });

  test("on the base commit says if it read no tests, also when the result is reused", async () => {
    const { check } = checkedProject("sh add.sh", FILES);
    const readsNoTests = { ...unconfirmed("read none of the project's tests"), readsNoTests: true };
    expect((await check("first")).evidence?.tests?.before).toMatchObject(readsNoTests);
    expect((await check("second")).evidence?.tests?.before).toMatchObject({ ...readsNoTests, reused: true });
    expect((await checkedProject(RUN, FILES).check()).evidence?.tests?.before).toEqual({ ...PASSED, output: "3" });
  });

  test.each([
    ["copies", "mkdir out; cp -R *.sh tests docs out"],
    ["hashes", "find . -type f -exec cksum {} + > /dev/null"],
    ["has Git compare", "git -c core.trustctime=true status"],
    ["lists", "ls -lR"],
  ])("is not confirmed by files that it only %s", async (_, script) => {
    const { change } = checkedProject(`${script}; ${RUN}`, FILES);
    expect((await change({ "unused.sh": "false\n" })).evidence?.tests?.after).toMatchObject({
      ...unconfirmed("the changed code"),
      reads: { unnoticed: only("unused.sh") },
    });
    expect((await change({ ...FIX, "unused.sh": "true\n" })).evidence?.tests?.after).toMatchObject(PASSED);
  });

  test("is not confirmed by tests that it only lints", async () => {
    const files = { "add.js": "exports.sum = 3;\n", "add.test.js": 'require("./add.js");\n' };
    const lint = `for each in *.js; do ${process.execPath} --check $each || exit; done`;
    const fix = { "add.js": "exports.sum = 4;\n" };
    const linted = await checkedProject(lint, files).change(fix);
    expect(linted.evidence?.tests?.after).toMatchObject(unconfirmed("also passes with the changed code broken"));
    const tested = await checkedProject(`${lint}; ${process.execPath} add.test.js`, files).change(fix);
    expect(tested.evidence?.tests?.after).toMatchObject(PASSED);
  });

  test("is not confirmed by a linter that rejects the broken file, also on the base commit", async () => {
    const files = { "add.js": "exports.sum = 3;\n", "add.test.js": 'require("./add.js");\n' };
    // It quotes the lines that are not assignments or imports, and requires that the files agree like a type checker.
    const lint = "! grep -vE '^(exports|require|$)' *.js && { ! grep total add.test.js || grep total add.js; }";
    const changed = { "add.js": "exports.total = 4;\n", "add.test.js": 'require("./add.js").total;\n' };
    expect((await checkedProject(lint, files).change(changed)).evidence?.tests).toMatchObject({
      after: unconfirmed("the check read the changed code, but a scratch copy did not show"),
      changedTests: "unknown",
    });
  });

  test("is not confirmed by a read if the scratch copy gives no answer", async () => {
    const { change } = checkedProject(`test "\${PWD##*/}" = fix && cat docs/* unused.sh && { ${RUN}; }`, FILES);
    const { evidence } = await change({ "unused.sh": "false\n" });
    expect(evidence?.tests?.after).toMatchObject(unconfirmed("a scratch copy did not show"));
  });

  test("is not confirmed if a filter leaves out tests, unless one that runs fails without the change", async () => {
    const testOf = (name: string, value: string, expected: number): string =>
      `require("node:test")("${name}", () => require("assert").equal(require("./add.js").${value}, ${expected}));\n`;
    const tests = testOf("fast", "one", 1) + testOf("slow", "two", 2);
    const files = { "add.js": "module.exports = { one: 1, two: 2 };\n", "add.test.js": tests };
    const { change } = checkedProject("node --test --test-name-pattern=fast", files);
    const broken = await change({ "add.js": "module.exports = { one: 1, two: 0 };\n" });
    expect(broken.evidence?.tests?.after).toMatchObject(unconfirmed("filters its tests (--test-name-pattern)"));

    const fix = await change({
      "add.js": "module.exports = { one: 1, two: 2, three: 3 };\n",
      "add.test.js": tests + testOf("fast too", "three", 3),
    });
    expect(fix.evidence?.tests).toMatchObject({ after: PASSED, changedTests: "fail" });
  });

  test("is confirmed if it runs what the setup built from the change", async () => {
    const setup = shell("mkdir -p out/tests; cp add.sh out; cp tests/add.sh out/tests");
    const { change } = checkedProject("cd out; sh tests/add.sh", FILES, { setup });
    expect((await change(FIX)).evidence?.tests).toMatchObject({
      before: PASSED,
      after: { ...PASSED, reads: { observedBy: ["access-times", "broken-files"], unreadSource: { count: 0 } } },
    });
  });

  test("is not confirmed by a scratch copy in which it always fails", async () => {
    const { change } = checkedProject(`test "\${PWD##*/}" = fix && { ${RUN}; }`, FILES);
    const { evidence } = await change({ "unused.sh": "false\n" });
    expect(evidence?.tests?.after).toMatchObject(unconfirmed("read none of the changed code"));
  });

  test("only when it runs again is not confirmed either if it skipped the change", async () => {
    const failsOnce = "test ! -f new.sh || test -f ../failed || { touch ../failed; exit 1; }";
    const { change } = checkedProject(`${failsOnce}; ${RUN}`, FILES);
    const { evidence } = await change({ "new.sh": "false\n" });
    expect(evidence?.tests?.after).toMatchObject(unconfirmed("changed code; it also failed once"));
  });

  test("sees no modified files, and the times of files outside the change's tests stay", async () => {
    const script = `git diff-index --quiet HEAD && ls --full-time unused.sh docs/guide.md -l && ${RUN}`;
    const { tests } = (await checkedProject(script, FILES).change(FIX)).evidence ?? {};
    expect(tests?.after).toMatchObject(PASSED);
    expect(tests?.after?.output.split("\n").slice(0, 2)).toEqual(tests?.before.output.split("\n").slice(0, 2));
  });

  test.runIf(TESTS_SANDBOX)("is observed in a sandbox, and so is its scratch copy", async () => {
    const { root, check, edit } = checkedProject("touch ../../../escaped; sh tests/add.sh", FILES);
    writeFiles(root, { "personas/coder.md": "---\nagent: scripted\nsandbox: true\n---" });
    await check("fix", { persona: "coder" });
    edit({ "unused.sh": "false\n" });
    expect((await check()).evidence?.tests?.after).toMatchObject({
      status: "unconfirmed",
      reads: { unreadSource: only("unused.sh"), unnoticed: only("unused.sh") },
    });
    edit(FIX);
    expect((await check()).evidence?.tests?.after).toMatchObject({
      ...PASSED,
      reads: { observedBy: ["access-times"] },
    });
    expect(readdirSync(root)).not.toContain("escaped");
  });
});

/** Linux can turn access times off for a directory, on most file systems. */
function canTurnOffAccessTimes(): boolean {
  const directory = mkdtempSync(join(tmpdir(), "cotal-noatime-"));
  const { status } = spawnSync("chattr", ["+A", directory]);
  rmSync(directory, { recursive: true });
  return status === 0;
}

describe("without access times, broken files show what the check uses", () => {
  async function expectFallback({ change }: ReturnType<typeof checkedProject>): Promise<void> {
    const reads = { observedBy: ["broken-files"], unreadSource: { count: 0 } };
    expect((await change({ "unused.sh": "false\n" })).evidence?.tests).toMatchObject({
      before: PASSED,
      after: {
        ...unconfirmed("passes with the changed code broken"),
        reads: { ...reads, unnoticed: only("unused.sh") },
      },
    });
    expect((await change(FIX)).evidence?.tests?.after).toMatchObject({ ...PASSED, reads });
  }

  test.runIf(canTurnOffAccessTimes())("if the file system does not record them", async () => {
    const project = checkedProject(RUN, FILES);
    mkdirSync(project.folder, { recursive: true });
    execFileSync("chattr", ["+A", project.folder]);
    await expectFallback(project);
  });

  test("if they cannot be set", async () => {
    const project = checkedProject(RUN, FILES);
    writeFiles(project.root, { "bin/touch": "#!/bin/sh\nexit 1\n" });
    vi.stubEnv("PATH", `${project.root}/bin:${process.env["PATH"]}`);
    onTestFinished(() => void vi.unstubAllEnvs());
    await expectFallback(project);
  });
});

test.each<[string, Files, object]>([
  ["still runs the change", { "b.txt": "" }, { landed: true, tests: "passed" }],
  [
    "no longer runs the change",
    { "tests/add.sh": "true\n" },
    { landed: false, reason: "check-failed", detail: expect.stringContaining("read none of the changed code") },
  ],
])("landing on a branch whose check %s", async (_, newer, expected) => {
  const { repository, change, land } = checkedProject(RUN, FILES);
  const fix = await change(FIX);
  commitFiles(repository, newer);
  expect(await land(fix, { check: "test" })).toMatchObject(expected);
  expect(git(repository, "worktree", "list")).not.toContain("+");
});

describe("the same files", () => {
  test("are not tested again, unless the command or its variables have changed", async () => {
    const { repository, change, check, runs } = checkedProject(RUN, FILES);
    const first = (await change(FIX)).evidence?.tests;
    expect((await check()).evidence?.tests).toEqual({ ...first, after: { ...first?.after, reused: true } });
    expect(runs()).toBe(2);

    writeFiles(repository, {
      "cotal.yaml": JSON.stringify({ commands: { test: { command: shell(RUN), env: ["MODE"] } } }),
    });
    onTestFinished(() => void vi.unstubAllEnvs());
    for (const mode of ["a", "a", "b"]) {
      vi.stubEnv("MODE", mode);
      await check();
    }
    expect(runs()).toBe(6);
  });

  test.each([
    ["failed", "exit 1"],
    ["cannot-run", "nosuchprogram"],
  ])("are tested again after the status %s, on the base and on a change", async (status, failure) => {
    const { folder, check, edit } = checkedProject(`test -f ../ready || { ${failure}; exit; }; ${RUN}`, FILES);
    expect((await check()).evidence?.tests?.before.status).toBe(status);
    writeFiles(folder, { ready: "" });
    expect((await check()).evidence?.tests?.before.status).toBe("passed");

    rmSync(join(folder, "ready"));
    edit(FIX);
    expect((await check()).evidence?.tests?.after?.status).toBe(status);
    writeFiles(folder, { ready: "" });
    expect((await check()).evidence?.tests?.after?.status).toBe("passed");
  });
});

test.each<[string, Files, string]>([
  ["only the changed tests", {}, "old old"],
  ["all tests if a fixture changed too", { "fixtures/a.test.json": "{}" }, "old old old"],
])("the base commit with the change's tests runs %s", async (_, more, ran) => {
  const { change, folder } = checkedProject("npm test", {
    "package.json": '{"scripts":{"test":"node --test"}}',
    "add.js": "exports.sum = 3;\n",
    "old.test.js": 'require("fs").appendFileSync("../ran", "old ");\n',
  });
  const added = 'require("assert").equal(require("./add.js").sum, 4);\n';
  const { evidence } = await change({ "add.js": "exports.sum = 4;\n", "add.test.js": added, ...more });
  expect(evidence?.tests).toMatchObject({ after: PASSED, changedTests: "fail" });
  expect(readFileSync(join(folder, "ran"), "utf8").trim()).toBe(ran);
});

test("the output of a failure with a long stack trace starts with the error", async () => {
  const script = [
    'for (let line = 0; line < 500; line += 1) console.log("preparing", line);',
    "Error.stackTraceLimit = 500;",
    "const descend = (depth) => (depth === 0 ? undefined.total : descend(depth - 1));",
    "descend(400);",
  ];
  const { check } = checkedProject(`${process.execPath} deep.js`, { "deep.js": script.join("\n") });
  const output = (await check()).evidence?.tests?.before.output;
  expect(output).toMatch(/^TypeError: Cannot read properties of undefined \(reading 'total'\)\n +at descend/);
  expect(output).toMatch(/Node\.js v[\d.]+$/);
});
