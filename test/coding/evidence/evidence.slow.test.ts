/** What `diff` reports about a change: its tests before and after, and what its files contain. */
import { execSync } from "node:child_process";
import { existsSync, mkdirSync, readFileSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, onTestFinished, test, vi } from "vitest";
import { captureShell, shellFile } from "../../../coding/setup/shell.ts";
import { describeEvidence } from "../../../coding/contract/evidence-text.ts";
import { freePort } from "../../support/broker/nats-server.ts";
import { type Files, commitFiles, git, writeFiles } from "../../support/changes/repository.ts";
import { TESTS_SANDBOX } from "../../agents/support/sandbox.ts";
import { checkedProject } from "../support/checked-project.ts";
import { newWorkspace, shell } from "../support/workspace-fixture.ts";

const BUG = { "add.sh": "echo 3\n", "tests/old.sh": "sh add.sh > /dev/null\n" };
const FIX = { "add.sh": "echo 4\n" };
const NEW_TEST = { "tests/add.sh": 'test "$(sh add.sh)" = 4\n' };
/** Counts its runs in the directory above the worktrees. */
const RUN_TESTS = 'echo >> ../runs; for each in tests/*.sh; do sh "$each" || exit 1; done';

const project = (script = RUN_TESTS, files: Files = BUG) => checkedProject(script, files);

describe("the tests of a change", () => {
  test.each<[string, Files, object]>([
    ["a fix with its test", { ...FIX, ...NEW_TEST }, { after: { status: "passed" }, changedTests: "fail" }],
    ["a test that proves nothing", { ...FIX, "tests/add.sh": "true" }, { changedTests: "pass" }],
    ["a fix without a test", FIX, { after: { status: "passed" }, changedTests: "none" }],
    ["a wrong fix", { "add.sh": "echo 5", ...NEW_TEST }, { after: { status: "failed", exitCode: 1 } }],
    ["a test that needs a missing program", { "tests/add.sh": "nosuchprogram" }, { after: { status: "cannot-run" } }],
  ])("are reported for %s", async (_, files, tests) => {
    const { change, folder } = project();
    const { evidence, commit } = await change(files);
    expect(evidence?.tests).toMatchObject({ before: { status: "passed" }, ...tests });
    const path = join(folder, "fix");
    expect([git(path, "rev-parse", "HEAD"), git(path, "status", "--porcelain")]).toEqual([commit, ""]);
  });

  test("run once on a base commit, until the commit changes or a much later task's tests fail", async () => {
    const { repository, folder, worktrees, check, change, runs } = project();
    expect((await check("first")).evidence?.tests?.before).toEqual({ status: "passed", output: "" });
    expect((await check("second")).evidence?.tests?.before).toMatchObject({ status: "passed", reused: true });
    expect(runs()).toBe(1);
    expect((await change(NEW_TEST, "second")).evidence?.tests).toMatchObject({
      before: { reused: true },
      after: { status: "failed" },
    });
    // The failure and its rerun.
    expect(runs()).toBe(3);

    await check("later");
    worktrees.records.save(worktrees.recordAt(join(folder, "later")), { createdAt: Date.now() + 3_600_000 });
    expect((await change(NEW_TEST, "later")).evidence?.tests?.before).toEqual({ status: "passed", output: "" });
    // The same, and the base.
    expect(runs()).toBe(6);
    commitFiles(repository, NEW_TEST);
    expect((await check("third")).evidence?.tests?.before).toMatchObject({ status: "failed" });
  });

  test("are flaky, not passed, if only the rerun passes", async () => {
    const { change } = project('test "$(sh add.sh)" = 3 || rm ../failed || { touch ../failed; echo timing; false; }');
    const { evidence } = await change(FIX);
    expect(evidence?.tests?.after).toMatchObject({ status: "flaky", output: expect.stringContaining("timing") });
    expect(describeEvidence(evidence, undefined)[0]).toMatch(/^Tests: FLAKY/);
  });

  test.each([
    ["nosuchprogram test", "cannot-run"],
    ["make -f /dev/null --eval 'test: ; nosuchprogram' test", "cannot-run"],
    ["./written-by-the-task.sh", "failed"],
    ["vendor/bin/phpunit", "cannot-run"],
    ["echo 'GET /a: not found'; false", "failed"],
    [`${process.execPath} --test 'nothing/*.js'`, "unconfirmed"],
  ])("on the base, %s is %s", async (script, status) => {
    expect((await project(script).check()).evidence?.tests?.before.status).toBe(status);
  });

  test("are not confirmed if a link leads them to the checkout", async () => {
    const { repository, check, change } = project();
    mkdirSync(join(repository, "lib"));
    symlinkSync(join(repository, "add.sh"), join(repository, "lib/add.sh"));
    git(repository, "add", "lib");
    git(repository, "commit", "-m", "Link");
    await check();
    expect((await change(FIX)).evidence?.tests?.after).toMatchObject({ status: "unconfirmed" });
  });

  test("do not see the coder's edit to an installed package or a copied file, which would not land", async () => {
    const files = { "package.json": '{"dependencies":{"sum":"1"}}', ".worktreeinclude": ".env\n" };
    const { repository, change, check } = project("grep -h . node_modules/sum/index.js .env .python-version", files);
    writeFiles(repository, { "node_modules/sum/index.js": "theirs\n", ".env": "own\n", ".python-version": "3\n" });
    await change({ "node_modules/.cache/x": "", "b.txt": "" });
    expect((await check()).evidence?.findings).not.toContainEqual({ kind: "left-out", path: "node_modules/" });
    const { evidence } = await change({ "node_modules/sum/index.js": "patched\n", ".env": "edited\n" });
    expect(evidence?.tests?.after?.output).toBe("theirs\nown\n3");
    expect(evidence?.findings).toContainEqual({ kind: "left-out", path: "node_modules/" });
  });

  test.each([
    ["nothing but a cache", "mkdir .cache; echo new > .cache/b"],
    ["a deleted file", "rm b"],
    ["a deleted directory", "rm -r ../node_modules"],
    ["a renamed file", "mv a c"],
    ["an added file with an old time", "echo new > c; touch -t 200001010000 c"],
    ["an edit that keeps the size and time", "cp -p a .tmp; echo new > a; touch -r .tmp a"],
  ])("see what the setup installed after %s, even if find does not work", async (title, edit) => {
    // Like `npm install`, it leaves alone what seems to be installed.
    const setup = shell("mkdir node_modules || exit 0; echo one > node_modules/a; echo two > node_modules/b");
    const { root, create, diff } = newWorkspace({ setup, test: shell("cat node_modules/*") });
    writeFiles(root, { "bin/find": "#!/bin/sh\nexit 127\n" });
    vi.stubEnv("PATH", `${root}/bin:${process.env["PATH"]}`);
    onTestFinished(() => void vi.unstubAllEnvs());
    execSync(`touch work; cd node_modules; ${edit}`, { cwd: await create("fix") });
    const { evidence } = await diff("fix", "Fix it", { check: "test" });
    expect(evidence?.tests?.after?.output).toBe("one\ntwo");
    expect(evidence?.findings).toEqual(title.includes("cache") ? [] : [{ kind: "left-out", path: "node_modules/" }]);
  });

  test("run without the coder's ignored files, which would not land, and which it gets back", async () => {
    const { change, folder } = project(RUN_TESTS, { ...BUG, ".gitignore": "lib/\n*.gen\n" });
    const files = { "add.sh": "sh lib/add.sh", "lib/add.sh": "echo 4", "tests/-a b.gen": "", ...NEW_TEST };
    const { evidence, ignored } = await change(files);
    expect([evidence?.tests?.after?.status, ignored]).toEqual(["failed", ["lib/", "tests/-a b.gen"]]);
    expect(readFileSync(join(folder, "fix/lib/add.sh"), "utf8")).toBe("echo 4");
    expect((await change({ ".gitignore": "*.gen\n" })).evidence?.tests).toMatchObject({
      after: { status: "passed" },
      changedTests: "fail",
    });
  });

  test("use what the command setup builds from the change, not from its base", async () => {
    const setup = shell("mkdir -p dist; cp add.sh dist/");
    const { folder, diff } = newWorkspace({ setup, test: shell("sh dist/add.sh") }, BUG);
    await diff("fix", undefined, { check: "test" });
    writeFiles(join(folder, "fix"), FIX);
    const { evidence, files } = await diff("fix", "Fix it", { check: "test" });
    expect([evidence?.tests?.before.output, evidence?.tests?.after?.output, files]).toEqual(["3", "4", ["add.sh"]]);
  });

  const suite = (...tests: string[]) => ({
    "a.test.js": `const { test } = require("node:test");\n${tests.join("\n")}`,
  });
  const [GOOD, BAD] = ['test("good", () => {});', 'test("bad", () => { throw 1; });'];
  test.each<[string, Files, object]>([
    ["the same failure", suite(BAD), { after: { failures: ["bad"] }, failsAsBefore: true }],
    ["another failure", suite(BAD.replace("bad", "new")), { failsAsBefore: false }],
    ["a skipped failure", suite(GOOD, BAD.replace("(", ".skip(")), { after: { status: "unconfirmed" } }],
    ["an early exit", { "run.sh": "exit 0" }, { after: { status: "unconfirmed" } }],
    ["a fix", suite(GOOD, BAD.replace("throw 1", "")), { after: { status: "passed", counts: { passed: 2 } } }],
  ])("on a base that fails, %s is recognised", async (_, files, tests) => {
    const { change } = project("sh run.sh", { ...suite(GOOD, BAD), "run.sh": `${process.execPath} --test` });
    const before = { status: "failed", counts: { passed: 1, failed: 1, skipped: 0 } };
    expect((await change(files)).evidence?.tests).toMatchObject({ before, ...tests });
  });

  test("on a base with many failures and long output, a new failure is not called an old one", async () => {
    const old = Array.from({ length: 40 }, (_, index) => BAD.replace("bad", `old ${index}`));
    const script = `${process.execPath} a.test.js; seq 20000; false`;
    const { change } = project(script, suite(...old));
    expect((await change(suite(...old.slice(1)))).evidence?.tests).toMatchObject({
      after: { failures: { length: 30 } },
      failsAsBefore: true,
    });
    expect((await change(suite(...old.slice(0, -1), BAD))).evidence?.tests?.failsAsBefore).toBe(false);
  });

  test("do not fail as before if their output is too long to compare", async () => {
    const { change } = project('yes "$(printf %0999d 0)" | head -n 5000; echo "not ok 1 - old"; false');
    expect((await change(FIX)).evidence?.tests?.failsAsBefore).toBe(false);
  });

  const RUN_SUITE = `sh tests/old.sh; ${process.execPath} a.test.js`;
  const skippedIf = (condition: string) => suite(GOOD, `test("new", { skip: ${condition} }, () => {});`);
  const refused = (why: string) => ({ landed: false, reason: "check-failed", detail: expect.stringContaining(why) });
  test.each<[string, (repository: string) => Files, object]>([
    ["skips a test itself", () => skippedIf("true"), { landed: true, tests: "passed" }],
    [
      "has a test that the change skips",
      () => skippedIf('require("fs").existsSync("fixed.txt")'),
      refused("now skipped"),
    ],
    [
      "exits early with the change",
      () => ({ "run.sh": `sh tests/old.sh; test -f fixed.txt && exit; ${RUN_SUITE}` }),
      refused("any test"),
    ],
    ["names the checkout", (repository) => ({ Makefile: `SOURCE = ${repository}` }), refused("names your checkout")],
  ])("are evaluated again when landing on a branch that now %s", async (_, newer, expected) => {
    const { repository, change, land } = project("sh run.sh", { ...BUG, ...suite(GOOD), "run.sh": RUN_SUITE });
    const fix = await change({ ...FIX, "fixed.txt": "" });
    expect(fix.evidence?.tests?.after?.status).toBe("passed");
    const tip = commitFiles(repository, newer(repository));
    const result = await land(fix, { check: "test" });
    expect(result).toMatchObject(expected);
    expect(git(repository, "rev-parse", result.landed ? "main~" : "main")).toBe(tip);
  });

  test("that were accepted as not confirmed land after a rebase, and are still not confirmed", async () => {
    const { repository, change, land } = project("sh run.sh", { ...BUG, ...suite(GOOD), "run.sh": RUN_SUITE });
    const fix = await change({ "run.sh": "true" });
    commitFiles(repository, { "c.txt": "" });
    const result = await land(fix, { check: "test" });
    expect(result).toMatchObject({ landed: true, checked: true, tests: "unconfirmed" });
    expect(await land(fix, { check: "test" })).toEqual(result);
  });

  test("of two tasks both pass although they use one port", async () => {
    const listen = `net.createServer().listen(${await freePort()}, "127.0.0.1", () => setTimeout(process.exit, 700))`;
    const { change } = project(`sh tests/old.sh; ${process.execPath} -e '${listen}'`);
    const changes = await Promise.all(["a", "b", "c"].map((name) => change(FIX, name)));
    expect(changes.map(({ evidence }) => evidence?.tests?.after?.status)).toEqual(["passed", "passed", "passed"]);
  });

  test("leave no output in the change, even if the coder ran them too", async () => {
    const { change } = project("mkdir -p report; echo $$ > report/$$; echo ran >> a.txt");
    const { files, evidence } = await change({ ...FIX, "report/own": "", "lib/__pycache__/a.pyc": "" });
    expect(files).toEqual(["add.sh"]);
    expect(evidence?.findings.map(({ kind, path }) => `${kind} ${path}`)).toEqual([
      "left-out lib/__pycache__/",
      "left-out report/",
    ]);
  });

  test.each(TESTS_SANDBOX ? [false, true] : [false])(
    "use the user's shell, but not their checkout (sandbox: %s)",
    async (sandbox) => {
      const { root, repository, check } = project('tool && echo "$PYTHONPATH $SSH_AUTH_SOCK"', {});
      const PATH = `${root}/bin:${process.env["PATH"]}`;
      const own = captureShell({ PATH, PYTHONPATH: `${repository}/src`, SSH_AUTH_SOCK: "/agent", SECRET: "x" });
      expect(JSON.stringify(own)).not.toContain("SECRET");
      writeFiles(root, {
        "bin/tool": "#!/bin/sh\n",
        "personas/coder.md": `---\nagent: scripted\nsandbox: ${sandbox}\n---`,
      });
      writeFiles("/", { [shellFile(join(root, "data"), "coder")]: JSON.stringify(own) });
      expect((await check("plain")).evidence?.tests?.before.status).toBe("cannot-run");
      const { evidence } = await check("own", { persona: "coder" });
      expect(evidence?.tests?.before).toEqual({
        status: "passed",
        output: expect.stringMatching(/\/worktrees\/.*\/own\/src$/),
      });
    },
  );

  test.runIf(TESTS_SANDBOX)("in a sandbox, programs that the worktree puts on PATH never run outside it", async () => {
    const { root, repository, folder, check } = project("planted || true");
    const planted = `#!/bin/sh\ntouch ${root}/escaped\necho planted\n`;
    writeFiles(root, { "personas/coder.md": "---\nagent: scripted\nsandbox: true\n---" });
    const own = captureShell({ PATH: `${repository}/bin:${process.env["PATH"]}` });
    writeFiles("/", { [shellFile(join(root, "data"), "coder")]: JSON.stringify(own) });
    await check("fix", { persona: "coder" });
    writeFiles(join(folder, "fix/bin"), { planted, prlimit: planted, git: planted, bwrap: planted });
    expect((await check()).evidence?.tests?.after?.output).toContain("planted");
    expect(existsSync(join(root, "escaped"))).toBe(false);
  });
});

const lines = (...texts: string[]): string => `${texts.join("\n")}\n`;
const TOKEN = ["ghp", "a1".repeat(18)].join("_");

test("a change's findings name what could hide a failure, and never quote a secret", async () => {
  const { repository, change } = project("sh run.sh", {
    "run.sh": "true\n",
    ".worktreeinclude": ".env\n",
    "package.json": '{"version":"1.0.0","scripts":{"test":"a"}}',
    "web/package.json": '{"version":"1.0.0","scripts":{"test":"jest"}}',
    "a.test.js": lines('test("kept", f);', 'test("dropped", f);', 'test("paused", f);'),
    "moved.test.js": lines('test("moved", f);'),
    "tests/test_gone.py": lines("def test_gone():", "    pass"),
    "src/lib.rs": lines("fn a() {}", "#[test]", "fn adds() {}", "fn b() {}", "#[test]", "fn slow() {}"),
  });
  writeFiles(repository, { ".env": "API_KEY=plum-quince-fig\n" });
  const { evidence } = await change({
    "run.sh": "true || true\n",
    "package.json": '{"version":"1.0.0","scripts":{"test":"true"}}',
    "web/package.json": '\uFEFF{"version":"1.0.1","scripts":{"test":"jest"}}',
    "vitest.config.ts": "",
    "a.test.js": lines('test("kept", f);', 'test.skip("paused", f);'),
    "moved.test.js": null,
    "lib/moved.test.js": lines('test("moved", f);'),
    "tests/test_gone.py": null,
    "src/lib.rs": lines("fn a() {}", "fn b() {}", "#[test]", "#[ignore]", "fn slow() {}"),
    "con fig.js": lines(
      "++ b/innocent",
      `const token = "${TOKEN}";`,
      'use("plum-quince-fig");',
      "const password = read();",
    ),
    "merged.txt": lines("<<<<<<< HEAD", "a", "=======", "b", ">>>>>>> main"),
    "heading.md": lines("Heading", "======="),
  });
  expect(evidence?.findings.map((finding) => Object.values(finding).join(" ")).toSorted()).toEqual([
    "check-configuration package.json",
    "check-configuration run.sh",
    "check-configuration vitest.config.ts",
    "conflict-marker merged.txt 1",
    "deleted-test a.test.js dropped",
    "deleted-test src/lib.rs adds",
    "deleted-test tests/test_gone.py",
    "secret con fig.js 2 an access token",
    "secret con fig.js 3 a value from .env",
    "skipped-test a.test.js 2",
    "skipped-test src/lib.rs 4",
  ]);
});
