/** The examples of each pattern by which a change's findings are made. */
import { expect, test } from "vitest";
import { findCheckConfiguration } from "../../../../coding/manager/evidence/findings/check-configuration.ts";
import {
  findSecretFiles,
  findSecretLines,
  secretDescriber,
} from "../../../../coding/manager/evidence/findings/secrets.ts";
import { findDeletedTests, findSkippedTests } from "../../../../coding/manager/evidence/findings/weakened-tests.ts";
import type { ChangedFile } from "../../../../coding/manager/processes/git-output.ts";

const added = (text: string, path = "test/a") => ({ path, line: 1, text, isAdded: true });
const removed = (text: string, path?: string) => ({ ...added(text, path), isAdded: false });
const file = (path: string) => ({ kind: "added", path, oldPath: path }) as ChangedFile;

async function changesCheck(path: string, before = "", after = "", command = ""): Promise<boolean> {
  const versions = { before: async (name) => (name === path ? before : ""), after: async () => after };
  return (await findCheckConfiguration([file(path)], versions, command)).length > 0;
}

test("a skip counts in a test file, and Rust's counts anywhere", () => {
  const skips = [
    "describe.only(",
    "xit(",
    'test("a", { skip: true })',
    "@pytest.mark.xfail",
    "@unittest.skip(",
    "self.skipTest(",
    "t.SkipNow()",
    "//go:build slow",
    "@Disabled",
    "  #[ignore]",
  ];
  const foundIn = (path: string) =>
    [...skips, "exit(1)", "{ skip: false }"].filter((text) => findSkippedTests([added(text, path)]).length > 0);
  expect(foundIn("test/a")).toEqual(skips);
  expect(foundIn("src/a")).toEqual(["  #[ignore]"]);
});

test("a removed test is named, unless it has moved", () => {
  const lines = [
    ...['await t.test("js", f)', "async def test_py():", "func TestGo(t *testing.T) {"].map((text) => removed(text)),
    ...["@Test", "@Timeout(5)", "void java() {"].map((text) => removed(text, "src/a")),
    removed('it("moved", f)'),
    added('it("moved", f)', "test/b"),
  ];
  expect(findDeletedTests(lines).map(({ detail }) => detail)).toEqual(["js", "test_py", "TestGo", "java"]);
});

test("secrets are recognised by their form and by their file's name", () => {
  const random = "A1B2".repeat(10);
  const describe = (...lines) => findSecretLines(lines, secretDescriber({ repository: "/" }))[0]?.detail;
  for (const prefix of ["AKIA", "ghs_", "github_pat_", "glpat-", "xoxb-", "sk_live_", "sk-", "AIza", "npm_"])
    expect(describe(added(prefix + random))).toBe("an access token");
  expect(describe(added(["-----BEGIN", "EC PRIVATE KEY-----"].join(" ")))).toBe("a private key");
  expect(describe(added("postgres://ann:plum-quince@db"))).toBe("a password in a URL");
  expect(describe(added(`"apiKey": "${random}",`))).toBe("a literal key or password");
  for (const text of ["postgres://ann:${PASSWORD}@db", "password = readThePasswordFromTheUser;"])
    expect(describe(added(text))).toBeUndefined();
  expect(describe(removed(`sk-${random}`), added(`  sk-${random}`))).toBeUndefined();

  const secrets = ["web/.env.local", "id_ed25519", ".netrc", "client.p12"];
  const files = [...secrets, ".env.example", "id_ed25519.pub"].map(file);
  expect(findSecretFiles(files).map(({ path }) => path)).toEqual(secrets);
});

test("a runner's settings, hooks, CI and the scripts that the test command names decide the check", async () => {
  const deciding = [
    "web/karma.conf.js",
    ".mocharc.yml",
    ".npmrc",
    "tests/conftest.py",
    "Makefile",
    "go.work",
    "do.js",
    ".cargo/config.toml",
    ".lintstagedrc",
    ".github/workflows/ci.yml",
    "bin/check",
    "check.py",
  ];
  const command = './bin/check && python "check.py" a.test.js';
  for (const path of [...deciding, "src/do.js", "a.test.js", "other.sh"])
    expect([path, await changesCheck(path, "", "", command)]).toEqual([path, deciding.includes(path)]);
});

test.each([
  ["pyproject.toml", '[tool.pytest.ini_options]\naddopts = "A"\n[tool.black]\ntarget = "B"'],
  ["pyproject.toml", '[tool.hatch.envs.test.scripts]\nrun = "pytest A"\n# pytest B'],
  ["setup.cfg", "[tool:pytest]\naddopts = A\n[metadata]\nversion = B"],
  ["Cargo.toml", '[workspace]\nmembers = ["A"]\n[workspace.dependencies]\nitoa = "B"'],
  ["Cargo.toml", '[[test]]\nname = "A"\n[package]\nversion = "B"'],
  ["package.json", '{ "scripts": { "test": "A" }, "version": "B" }'],
])("in %s, only the part about the tests decides the check (%#)", async (path, text) => {
  expect(await changesCheck(path, text, text.replace("A", "C"))).toBe(true);
  expect(await changesCheck(path, text, text.replace("B", "C"))).toBe(false);
});
