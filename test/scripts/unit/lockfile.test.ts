import { describe, expect, test } from "vitest";
import { checkLockfile } from "../../../scripts/check/lockfile.ts";
import { memoryTree } from "../../../scripts/check/tree.ts";

const problemsOf = (packages: Record<string, unknown>): readonly string[] =>
  checkLockfile(memoryTree({ "package-lock.json": JSON.stringify({ packages }) })).problems;

describe("the lockfile check", () => {
  test("accepts entries with only versions and digests", () => {
    const zod = { version: "4.0.0", integrity: "sha512-x", engines: { node: ">=18" } };
    expect(problemsOf({ "": {}, "node_modules/zod": zod })).toEqual([]);
  });

  test("rejects a URL", () => {
    const problems = problemsOf({
      "node_modules/zod": { integrity: "sha512-x", resolved: "https://example.test/zod.tgz" },
    });
    expect(problems).toEqual([expect.stringContaining("node_modules/zod has a registry URL")]);
  });

  test("rejects a package without a checksum", () => {
    expect(problemsOf({ "node_modules/zod": {} })).toEqual([expect.stringContaining("zod has no checksum")]);
  });

  test("checks a lockfile in a folder too", () => {
    const tree = memoryTree({
      "package-lock.json": JSON.stringify({ packages: {} }),
      "site/package-lock.json": JSON.stringify({ packages: { "node_modules/vue": {} } }),
    });
    expect(checkLockfile(tree).problems).toEqual(["site/package-lock.json: node_modules/vue has no checksum"]);
  });

  test("rejects a missing lockfile", () => {
    expect(checkLockfile(memoryTree({})).problems).toHaveLength(1);
  });
});
