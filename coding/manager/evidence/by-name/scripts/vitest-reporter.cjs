/** A reporter for Vitest. */
"use strict";
const { finishReport, hasFailure, startReport } = require("./tap-file.cjs");

const OUTCOMES = { pass: "passed", fail: "failed", skip: "skipped", todo: "skipped" };

/** A test that should have run, but has no result, has no `outcome`. */
function testsOf(task, names) {
  const { tasks, result, mode } = task;
  if (tasks === undefined) return [{ names, outcome: OUTCOMES[result?.state] ?? OUTCOMES[mode] }];
  const inner = tasks.flatMap((each) => testsOf(each, [...names, each.name]));
  const failsOutsideTests = result?.state === "fail" && (result.errors?.length > 0 || !hasFailure(inner));
  if (!failsOutsideTests) return inner;
  // A hook that fails leaves the tests after it without a result.
  return [...inner.map((test) => ({ ...test, outcome: test.outcome ?? "skipped" })), { names, outcome: "failed" }];
}

/** A pull request shows names, so this one lacks the error's message. */
const unhandled = (error) => ({
  names: [error?.VITEST_TEST_PATH, "unhandled error"],
  outcome: "failed",
});

module.exports = class {
  onInit(vitest) {
    this.vitest = vitest;
    this.report = startReport();
    // After a failed test, Vitest would otherwise skip the coverage thresholds.
    if (vitest.config.coverage) vitest.config.coverage.reportOnFailure = true;
  }

  /** Vitest 3 and later call this. */
  onTestRunEnd(_modules, errors) {
    this.onFinished(undefined, errors);
  }

  onFinished(_files, errors = []) {
    const { state, config } = this.vitest;
    const files = [...state.getFiles()].sort((a, b) => String(a.projectName).localeCompare(String(b.projectName)));
    const all = files.flatMap((file) => testsOf(file, [file.projectName, file.filepath]));
    const tests = all.filter(({ outcome }) => outcome !== undefined);
    const isComplete = tests.length === all.length && files.every(({ result, mode }) => result || mode !== "run");
    if (!config.dangerouslyIgnoreUnhandledErrors) tests.push(...errors.map(unhandled));
    finishReport(this.report, tests, isComplete ? undefined : "Vitest did not run all its tests");
    if (isComplete && hasFailure(tests)) process.exitCode = 0;
  }
};
