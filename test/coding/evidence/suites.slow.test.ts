/** What a check says about its suites, about the tests that only CI runs, and about the files that its worktree lacks. */
import { expect, test } from "vitest";
import { describeEvidence } from "../../../coding/contract/evidence-text.ts";
import { writeFiles } from "../../support/changes/repository.ts";
import { checkedProject } from "../support/checked-project.ts";
import { shell } from "../support/workspace-fixture.ts";

const add = (sum: string) => `exports.add = (a, b) => {\n  return ${sum};\n};\n`;
const addTest = (a = 1) =>
  `require("node:test")("adds ${a}", () => require("assert").equal(require("./add.js").add(${a}, 2), ${a + 2}));\n`;

test("a suite that only CI runs is named, unless a quick check has run it on the same files", async () => {
  const files = {
    "package.json": JSON.stringify({ scripts: { test: "node --test add.test.js", "test:e2e": "node e2e.js" } }),
    ".github/workflows/ci.yml": "jobs:\n  all:\n    steps:\n      - run: npm test\n      - run: npm run test:e2e\n",
    "add.js": add("a + b"),
    "add.test.js": addTest(),
    "e2e.js": addTest(-5),
  };
  const { change, check } = checkedProject("npm test", files, { e2e: shell("npm run test:e2e") });
  const { evidence } = await change({ "add.js": add("Math.abs(a) + b") });
  expect(evidence?.tests?.alsoInCi).toEqual([{ command: "npm run test:e2e", source: ".github/workflows/ci.yml" }]);
  expect(describeEvidence(evidence, undefined).slice(0, 3)).toEqual([
    expect.stringMatching(/^Tests: passed /),
    "  1 of 1 changed line ran.",
    "  Also in your CI, but not run: npm run test:e2e",
  ]);
  const second = (await check("fix", { check: "e2e" })).evidence?.tests;
  expect([second?.after?.status, second?.alsoInCi]).toEqual(["failed", undefined]);
});

test("every suite runs and has its own result, and the worst decides", async () => {
  const suites = ["cd api && node --test", "cd web && node --test # the front end"];
  const files = Object.fromEntries(
    ["api", "web"].flatMap((name) => [
      [`${name}/add.js`, add("a + b")],
      [`${name}/add.test.js`, addTest()],
    ]),
  );
  const { change, check, edit } = checkedProject("", files, { test: { suites } });
  const { evidence } = await change({ "api/add.js": add("b + a"), "web/add.js": add("b + a") });
  expect(evidence?.tests?.after).toMatchObject({
    status: "passed",
    counts: { passed: 2 },
    lines: { total: 2, ran: 2 },
  });

  edit({ "api/add.js": add("a - b") });
  expect(describeEvidence((await check()).evidence, undefined).slice(0, 4)).toEqual([
    expect.stringMatching(/^Tests: FAILED .*\[1 passed, 1 failed\]: cd api && node --test: exit code 1$/),
    '  Newly failing: "adds 1"',
    "  Suite: FAILED (cd api && node --test) [1 failed]: exit code 1",
    "  Suite: passed (cd web && node --test # the front end) [1 passed]",
  ]);

  edit({ "api/add.js": add("b + a"), "web/add.test.js": null });
  expect((await check()).evidence?.tests?.after).toMatchObject({
    status: "unconfirmed",
    suites: [{ status: "passed" }, { status: "unconfirmed", reason: "the command reports that it ran no tests" }],
  });
});

test("a suite that the change breaks is not taken for the failure that another one had before", async () => {
  const suites = ["echo 'not ok 1 - old'; exit 1", "test ! -f broken"];
  const { change, check, edit } = checkedProject("", {}, { test: { suites } });
  expect((await change({ harmless: "" })).evidence?.tests?.failsAsBefore).toBe(true);
  edit({ broken: "" });
  expect((await check()).evidence?.tests?.failsAsBefore).toBe(false);
});

test("a base that fails names the checkout's ignored files, but no dependencies, caches or copied files", async () => {
  const ignored = ["node_modules/a/a.js", "py/pyvenv.cfg", "old/__pycache__/a.pyc", ".cache/a", "dist/a.js", "a.log"];
  const needed = [".env", "config/local.json", "data/a.csv", "copied.txt"];
  const patterns = "node_modules\npy/\n__pycache__\n.cache\ndist\n*.log\n.env\nlocal.json\ndata/\ncopied.txt\n";
  const files = { ".gitignore": patterns, ".worktreeinclude": "copied.txt\n", "config/default.json": "" };
  const { repository, check } = checkedProject("test -f .env", files);
  writeFiles(repository, Object.fromEntries([...ignored, ...needed].map((path) => [path, ""])));
  const { evidence } = await check();
  expect(evidence?.tests?.notCopied).toEqual({ count: 3, paths: [".env", "config/local.json", "data/"] });
  // A pull request quotes these lines.
  expect(describeEvidence(evidence, undefined).join("\n")).not.toContain("local.json");

  writeFiles(repository, { ".worktreeinclude": ".env\n" });
  const second = (await check("second")).evidence?.tests;
  expect([second?.before.status, second?.notCopied]).toEqual(["passed", undefined]);
});
