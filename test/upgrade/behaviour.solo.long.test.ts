/**
 * Runs the last two releases' own manuals and CLI tests against this checkout. If one fails, either fix the product, or
 * add the reason to behaviour/differences.ts.
 */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { beforeAll, describe, test, vi } from "vitest";
import { DIFFERENCES } from "./behaviour/differences.ts";
import { prepareReleasedTests, releasedTestFiles, runReleasedFile } from "./behaviour/released-tests.ts";
import { LAST_TWO_RELEASES, hasRelease } from "./release.ts";

// One file runs all the pages of a manual.
vi.setConfig({ maxConcurrency: 3, testTimeout: 3_600_000 });

describe.runIf(hasRelease).each(LAST_TWO_RELEASES)("%s", (commit) => {
  let root = "";
  beforeAll(async () => {
    root = mkdtempSync(join(tmpdir(), "cotal-compat-"));
    await prepareReleasedTests(root, commit, DIFFERENCES);
    return () => rmSync(root, { recursive: true, force: true, maxRetries: 3 });
  });

  test.concurrent.for(hasRelease ? releasedTestFiles(commit) : [])("%s passes", async (file, { expect }) => {
    const { passed, problems } = await runReleasedFile(root, file);
    if (problems !== "") throw new Error(problems);
    expect(passed).toBeGreaterThan(0);
  });
});
