/** A reporter for Jest. */
"use strict";
const { finishReport, hasFailure, startReport } = require("./tap-file.cjs");

const OUTCOMES = { passed: "passed", failed: "failed" };

function testsOfFile({ testFilePath, displayName, testResults, testExecError, failureMessage, numFailingTests }) {
  const file = [displayName?.name ?? displayName, testFilePath];
  const tests = testResults.map(({ ancestorTitles, title, status }) => ({
    names: [...file, ...ancestorTitles, title],
    outcome: OUTCOMES[status] ?? "skipped",
  }));
  const failsOutsideTests = Boolean(testExecError) || (Boolean(failureMessage) && numFailingTests === 0);
  return failsOutsideTests ? [...tests, { names: file, outcome: "failed" }] : tests;
}

module.exports = class {
  constructor() {
    this.report = startReport();
  }

  onRunComplete(_contexts, results) {
    const { testResults, numTotalTestSuites, wasInterrupted, runExecError } = results;
    const isComplete = testResults.length === numTotalTestSuites && !wasInterrupted && !runExecError;
    const tests = testResults.flatMap(testsOfFile);
    finishReport(this.report, tests, isComplete ? undefined : "Jest stopped early");
    if (!isComplete || !hasFailure(tests)) return;
    // Jest computes its exit code from these, and from what other reporters object to, such as a coverage threshold.
    results.numFailedTests = 0;
    results.numFailedTestSuites = 0;
    results.numRuntimeErrorTestSuites = 0;
    results.snapshot.failure &&= results.snapshot.unchecked > 0 || results.snapshot.filesRemoved > 0;
  }
};
