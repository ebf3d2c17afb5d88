/** The verdicts of `cotal review` in a real space, with a test runner that prints nothing. */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test, vi } from "vitest";
import { timingsEnv } from "../../../shared/core/async/timings.ts";
import { PLANNED_PERSONA, plannedReview } from "../../support/agents/coding-agent.ts";
import { freePort } from "../../support/broker/nats-server.ts";
import { createRepository, writeFiles } from "../../support/changes/repository.ts";
import { cli } from "../../support/programs/cli.ts";
import { localSpaceAt } from "../../support/spaces/local-space.ts";
import { PARTIAL_FIX, PROJECT, TESTS, UNSORTED, findingWith, nodeTest, refusal } from "../support/reviews.ts";

vi.setConfig({ testTimeout: 300_000 });

const SILENT_RUNNER = "for file in test/*.js; do node $file >/dev/null 2>&1 || exit 1; done";

const home = mkdtempSync(join(tmpdir(), "cotal-verdicts-"));
const [cwd, state] = [join(home, "project"), join(home, "state")];
const space = localSpaceAt(state, await freePort());
const env = { ...timingsEnv(process.env), HOME: home, COTAL_STATE: state, COTAL_WITHOUT: "serving" };

beforeAll(async () => {
  createRepository(cwd, {
    ...PROJECT,
    ...PLANNED_PERSONA,
    "median.js": `${UNSORTED}export const mean = () => 1;\n`,
    "cotal.yaml": JSON.stringify({ commands: { test: ["sh", "-c", SILENT_RUNNER] } }),
  });
  // The change also removes the export `mean`.
  writeFiles(cwd, PARTIAL_FIX);
  const { code, err } = await cli(["up", "--detach", "--port", String(space.port)], { cwd, env });
  if (code !== 0) throw new Error(`up failed: ${err}`);
});

afterAll(async () => {
  await space.stop();
  rmSync(home, { recursive: true, force: true, maxRetries: 3 });
});

async function review(answer: object, decisions: object[] = [], ...flags: string[]) {
  // A task is too short for a long answer.
  const file = join(home, "answer.json");
  writeFileSync(file, JSON.stringify(answer));
  const numbered = decisions.map((decision, index) => ({ finding: index + 1, ...decision }));
  const plan = { reviews: [`cp ${file} "$ANSWER"`], decisions: [numbered] };
  const { code, out } = await cli([...plannedReview(plan), ...flags], { cwd, env });
  return { code, out, conclusion: out.trim().split("\n").at(-1) };
}

const finding = (text: string, path: string, code: string) => ({ ...findingWith("true"), text, test: { path, code } });

test("a test that passes on the base is reproduced however it fails, and so is one that the reviewer repairs", async () => {
  const unusedImport = nodeTest("assert.equal(median([9, 10, 11]), 10)", "median, unused");
  const findings = [
    finding("Removed export.", TESTS.broken.path, TESTS.broken.code),
    finding("Wrong order.", TESTS.true.path, TESTS.true.code),
    finding("Unused import.", "test/unused.test.js", unusedImport),
    finding("Existing file.", "test/one.test.js", TESTS.true.code),
  ];
  const repairs = ["a", "b"].map((name) => ({
    decision: "repair",
    test: { ...TESTS.true, path: `test/${name}.test.js` },
  }));
  const { code, out, conclusion } = await review(refusal(...findings), repairs);
  for (const { text } of findings)
    expect(out).toContain(`REPRODUCED (its test passes on the base): median.js:2: ${text}`);
  expect([code, conclusion]).toEqual([1, "Not passed: the reviewer reproduced 4 problems."]);
});

test("a wrong test is not reproduced, and a finding whose test cannot run still blocks the review", async () => {
  const answer = refusal(
    finding("Type error.", "test/type.test.js", nodeTest("median([1]).map(String)")),
    finding("Missing fixture.", "test/fixture.test.js", nodeTest('await import("./fixture.js")')),
    finding("Existing file.", "test/one.test.js", TESTS.true.code),
  );
  const { code, out, conclusion } = await review(answer, [{ decision: "withdraw" }, { decision: "repair" }]);
  expect(out).toMatch(
    /Withdrawn.*Type error.\n.*Blocking opinion.*Missing fixture.\n.*Blocking opinion.*would replace/,
  );
  expect([code, conclusion]).toEqual([1, "Not passed: the reviewer has 2 blocking opinions."]);
});

test("an approval with a minor bug that the base has too passes", async () => {
  const older = finding("No number.", "test/empty.test.js", nodeTest("assert.equal(median([]), 0)"));
  const answer = { approved: true, feedback: "Good to merge.", findings: [{ ...older, severity: "minor" }] };
  const { code, out } = await review(answer, [{ decision: "confirm" }], "--strict");
  expect(out).toMatch(/Review: approved. Good to merge.\n {2}Minor, older bug[^]*1 minor, older bug/);
  expect(code).toBe(0);
});

test("a review that did not happen fails", async () => {
  const answer = { approved: false, feedback: "I could not review this: every tool call was denied" };
  const { code, conclusion } = await review(answer);
  expect([code, conclusion]).toEqual([1, "Not passed: the reviewer could not review the change."]);
});

test("a review without a model fails", async () => {
  const { code, out } = await cli(["review", "--reviewer", "scripted"], { cwd, env });
  expect([code, out]).toEqual([1, expect.stringMatching(/Tests: passed[^]*Not passed: no model reviewed the change/)]);
});

test("forty findings in 44 kB all arrive, and with --no-strict opinions do not change the exit code", async () => {
  const opinion = (line: number) => ({ file: "median.js", line, severity: "blocking", text: "Unclear. ".repeat(120) });
  const answer = refusal(...Array.from({ length: 40 }, (_, index) => opinion(index + 1)));
  const { code, out } = await review(answer, [], "--no-strict");
  expect([code, out.match(/Blocking opinion: median.js:\d+/g).length]).toEqual([0, 40]);
});
