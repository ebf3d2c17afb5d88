/** Reports Mocha's tests. Mocha takes only one reporter, so this listens to its runner instead. */
"use strict";
const path = require("node:path");
const { finishReport, hasFailure, startReport } = require("./tap-file.cjs");

const OUTCOMES = { pass: "passed", fail: "failed", pending: "skipped" };

/** `root` is the directory of Mocha's package. Its first process may only start a second, so `onRun` tells which one tests. */
exports.addToMocha = (root, onRun) => {
  const exported = require(path.join(root, "lib", "mocha"));
  const { prototype } = exported.default ?? exported;
  const { run, bail } = prototype;

  prototype.bail = function () {
    return bail.call(this, false);
  };
  prototype.run = function (done) {
    // A test may run Mocha too.
    Object.assign(prototype, { run, bail });
    onRun();
    this.options.bail = false;
    const report = startReport();
    const tests = [];
    const runner = run.call(this, (failures) => {
      const isComplete = !runner._abort && !stopsAtFailure(runner.suite);
      finishReport(report, tests, isComplete ? undefined : "Mocha stops early");
      const named = tests.filter(({ outcome }) => outcome === "failed").length;
      done?.(isComplete && hasFailure(tests) && failures <= named ? 0 : failures);
    });
    for (const [event, outcome] of Object.entries(OUTCOMES))
      runner.on(event, (test) => tests.push({ names: [test.file, ...test.titlePath()], outcome }));
    return runner;
  };
};

/** A suite can ask for that itself, with `this.bail(true)`. */
function stopsAtFailure(suite) {
  const hasFailed = (each) => each.tests.some(({ state }) => state === "failed") || each.suites.some(hasFailed);
  return (suite.bail() && hasFailed(suite)) || suite.suites.some(stopsAtFailure);
}
