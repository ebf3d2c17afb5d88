/** Shows what behaviour.solo.long.test.ts relies on. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import manifest from "../../package.json" with { type: "json" };
import { matching } from "../support/programs/cli.ts";
import { DIFFERENCES, type Difference } from "./behaviour/differences.ts";
import { prepareReleasedTests, releasedTestFiles, runReleasedFile } from "./behaviour/released-tests.ts";
import { CHECKOUT, FIFTH_RELEASE, LAST_TWO_RELEASES, hasRelease, replaceIn, scratchDirectory } from "./release.ts";

const PROBE = "test/cli/probe.test.ts";
const EXPECTS_RELEASE = `
import { execa } from "execa";
import { expect, test } from "vitest";
import { connect } from "cotal";
import { connect as todays } from ${JSON.stringify(join(CHECKOUT.root, "shared/sdk/index.ts"))};
import { runInProcess } from "../support/programs/cli-in-process.ts";
import { cli } from "../support/programs/cli.ts";

test("the bundle", async () => expect((await cli(["--version"])).out).toContain("0.5.0"));
test("the worker", async () => expect((await runInProcess(["--version"])).out).toContain("0.5.0"));
test("bin.js", async () => expect((await execa("node", ["cli/bin.js", "--version"])).stdout).toContain("0.5.0"));
test("the SDK", () => expect(connect).toBe(todays));`;

test.runIf(hasRelease)("a release's tests reach this checkout, and fail until a difference is listed", async () => {
  const root = scratchDirectory();
  await prepareReleasedTests(root, FIFTH_RELEASE, []);
  writeFileSync(join(root, PROBE), EXPECTS_RELEASE);
  expect(await runReleasedFile(root, PROBE)).toMatchObject({ passed: 1, problems: matching(/Failed Tests 3/) });
  replaceIn(root, PROBE, "0.5.0", manifest.version);
  expect(await runReleasedFile(root, PROBE)).toEqual({ passed: 4, skipped: 0, problems: "" });
});

test.runIf(hasRelease)("an expected difference that does not occur fails", async () => {
  const file = "test/workflows/cli-simulate.test.ts";
  const difference = (edit: [string, string]): Difference[] => [
    { releases: [FIFTH_RELEASE], file, kind: "corrected result", reason: "An example.", edits: [edit] },
  ];
  const root = scratchDirectory();
  await prepareReleasedTests(root, FIFTH_RELEASE, difference(['state: "completed"', 'state: "finished"']));
  expect(await runReleasedFile(root, file)).toMatchObject({ problems: matching(/- +"state": "finished"/) });
  const misspelt = prepareReleasedTests(scratchDirectory(), FIFTH_RELEASE, difference(["no such text", ""]));
  await expect(misspelt).rejects.toThrow('does not contain "no such text"');
});

test.runIf(hasRelease).each(LAST_TWO_RELEASES)("every difference applies to the files of %s", async (commit) => {
  await prepareReleasedTests(scratchDirectory(), commit, DIFFERENCES);
  expect(releasedTestFiles(commit)).toEqual(expect.arrayContaining(["test/docs/manual.slow.test.ts"]));
  expect(DIFFERENCES.flatMap(({ releases }) => releases).filter((each) => !LAST_TWO_RELEASES.includes(each))).toEqual(
    [],
  );
});

test("no edit only shortens what a release expects, which would pass with either behaviour", () => {
  const edits = DIFFERENCES.flatMap((difference) => difference.edits);
  expect(edits.filter(([released, today]) => released.includes(today))).toEqual([]);
});
