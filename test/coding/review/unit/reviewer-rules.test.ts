/** What the reviewer of someone else's code may do unasked. */
import { tmpdir } from "node:os";
import { realpathSync } from "node:fs";
import { expect, test } from "vitest";
import { reviewingPersona } from "../../../../coding/manager/isolation/reviewer-copy.ts";
import { loadDefinition } from "../../../../services/manager/personas/catalog.ts";
import { applyRules } from "../../../../services/manager/runner/permissions/rules.ts";

const cwd = realpathSync(tmpdir());
const { persona } = loadDefinition("reviewer", "---\nagent: scripted\n---\nReview.\n");
const { permissions, permissionRules = [] } = reviewingPersona(
  { ...persona, permissions: "allow", permissionRules: [{ decision: "allow", command: "npm test" }] },
  { start: "abc", reviewerCopy: "def" },
);

test.each([
  ["git diff abc def", "allow"],
  ["git log abc..def", "allow"],
  ["git cat-file blob def:src/app.js", "allow"],
  ["git diff --no-index empty ../key", "deny"],
  ["git diff ../empty ../key", "deny"],
  ["git show def */*", "deny"],
  ["git log abc..def */*", "deny"],
  ["npm test", "deny"],
  ["git checkout abc", "deny"],
  ["git cat-file blob def:run.sh | sh", "deny"],
  ["git difftool -x sh abc", "deny"],
  ["git log --format=%B --output=.git/config abc", "deny"],
  ["git log --format=%B --output .git/config abc", "deny"],
])("the command %s gets the decision %s", (command, decision) => {
  expect(applyRules(permissionRules, { kind: "execute", command, directory: cwd, paths: [] }, cwd) ?? permissions).toBe(
    decision,
  );
});

test.each([
  ["src/app.js", "allow"],
  ["/proc/self/environ", "deny"],
])("reading %s gets the decision %s", (path, decision) => {
  expect(applyRules(permissionRules, { kind: "read", paths: [path] }, cwd) ?? permissions).toBe(decision);
});
