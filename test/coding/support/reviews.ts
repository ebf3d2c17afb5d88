/** A project with a bug, and the findings that a scripted reviewer has about it. */
import { createHash } from "node:crypto";
import { lstatSync, readFileSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { git } from "../../support/changes/repository.ts";

export const nodeTest = (body: string, names = "median"): string =>
  `import assert from "node:assert";\nimport { test } from "node:test";\nimport { ${names} } from "../median.js";\n` +
  `test(${JSON.stringify(body)}, async () => {\n  ${body};\n});\n`;

const median = (body: string): string => `export function median(numbers) {\n  ${body}\n}\n`;
/** Forgets to sort. */
export const UNSORTED = median("return numbers[numbers.length >> 1];");
/** Sorts numbers as text, so 10 comes before 9. */
export const SORTED_AS_TEXT = median("return numbers.toSorted()[numbers.length >> 1];");
export const CORRECT = median("return numbers.toSorted((a, b) => a - b)[numbers.length >> 1];");

export const PROJECT = {
  "package.json": JSON.stringify({ type: "module", scripts: { test: "node --test" } }),
  "median.js": UNSORTED,
  "test/one.test.js": nodeTest("assert.equal(median([5]), 5)"),
};
/** Fixes the bug for small numbers, but breaks `[9, 10, 11]`, which worked before. */
export const PARTIAL_FIX = {
  "median.js": SORTED_AS_TEXT,
  "test/sorts.test.js": nodeTest("assert.equal(median([3, 1, 2]), 2)"),
};

/** Fails on its first run in a checkout, and passes on the next. */
const FLAKY = `const fs = await import("node:fs");
  const seen = fs.existsSync("seen");
  fs.writeFileSync("seen", "");
  assert(seen)`;

export const TESTS = {
  true: { path: "test/large.test.js", code: nodeTest("assert.equal(median([9, 10, 11]), 10)") },
  false: { path: "test/negative.test.js", code: nodeTest("assert.equal(median([-1]), -1)") },
  flaky: { path: "test/flaky.test.js", code: nodeTest(FLAKY) },
  broken: { path: "test/broken.test.js", code: nodeTest("assert.equal(mean([1]), 1)", "mean") },
};

export const findingWith = (kind: keyof typeof TESTS) => ({
  file: "median.js",
  line: 2,
  severity: "blocking",
  text: `A ${kind} objection.`,
  test: TESTS[kind],
});
export const refusal = (...findings: unknown[]) => ({ approved: false, feedback: "See my findings.", findings });
export const FOUR_FINDINGS = refusal(...Object.keys(TESTS).map(findingWith));
export const FOUR_RESULTS = [
  "REPRODUCED (its test passes on the base): median.js:2: A true objection.",
  "Not reproduced (its test passes): median.js:2: A false objection.",
  "Not reproduced (its test is flaky): median.js:2: A flaky objection.",
  "Blocking opinion (its test does not build): median.js:2: A broken objection.",
];

/** Everything that a user has in a checkout: its files, its index, its settings, its refs and its worktrees. */
export function snapshotOf(checkout: string): string[] {
  const paths = readdirSync(checkout, { recursive: true, encoding: "utf8" }).filter(
    (path) => !/^\.git(?:\/|$)/.test(path),
  );
  const files = [...paths, ".git/index", ".git/HEAD", ".git/config"].toSorted().map((path) => {
    const stats = lstatSync(join(checkout, path));
    const digest =
      stats.isFile() &&
      createHash("sha256")
        .update(readFileSync(join(checkout, path)))
        .digest("hex");
    return `${path} ${stats.mode} ${digest}`;
  });
  return [...files, git(checkout, "for-each-ref"), git(checkout, "worktree", "list")];
}
