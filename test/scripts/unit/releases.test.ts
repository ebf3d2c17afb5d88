import { expect, test } from "vitest";
import { checkReleases } from "../../../scripts/check/releases.ts";
import { memoryTree } from "../../../scripts/check/tree.ts";

const PAGES = Object.fromEntries(["0.3.0", "0.7.0", "0.10.0"].map((release) => [`docs/releases/${release}.md`, ""]));
const problemsOf = (file: string, text: string) => checkReleases(memoryTree({ ...PAGES, [file]: text })).problems;

test.each(["// A daemon of 0.7.0 ignores it.", 'if (version === "0.10.0") return;', "# Up to v0.1.0, it was shared."])(
  "%s is refused in source, but not in a migration, a test or the manual",
  (text) => {
    for (const file of ["services/auth/a.ts", "shared/core/README.md", "deploy/upgrade", "docker-compose.yml"])
      expect(problemsOf(file, `\n${text}`)).toEqual([expect.stringContaining(`${file}:2: names the release`)]);
    for (const file of ["services/auth/migrations/a.ts", "test/a.test.ts", "docs/releases/0.7.0.md"])
      expect(problemsOf(file, text)).toEqual([]);
  },
);

test.each(["0.0.0.0", "10.0.7.0/24", "127.0.1.1", "0.7.0.1", "nats-server 2.10.0", "Qwen Code 0.24.4", "A2A 0.3"])(
  "%s is no release",
  (text) => {
    expect(problemsOf("services/auth/a.ts", text)).toEqual([]);
  },
);

test("the Dockerfile may name a release only in its labels", () => {
  expect(problemsOf("Dockerfile", 'cotal-rolling-from="0.3.0"')).toEqual([]);
  expect(problemsOf("Dockerfile", "# For 0.3.0.")).toHaveLength(1);
});

test("a compat.ts is refused", () => {
  expect(problemsOf("shared/core/compat.ts", "")).toHaveLength(1);
});
