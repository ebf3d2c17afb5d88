/** Writes a report in the Test Anything Protocol, for the reporters beside this file. */
"use strict";
const { writeFileSync } = require("node:fs");
const path = require("node:path");

const LINE_STARTS = { passed: "ok", skipped: "ok", failed: "not ok" };

const inOneLine = (text) => String(text).replace(/[\r\n]+/g, " ");

/** Creates an unfinished report, and returns its path. The names of the reports sort in the order of the runs. */
exports.startReport = () => {
  const report = path.join(__dirname, "..", "reports", `node-${Date.now()}-${process.pid}.tap`);
  writeFileSync(report, "TAP version 14\n");
  return report;
};

/** Each test has `names`, from its file to its own, and an `outcome`. `gap` says why tests may be missing. */
exports.finishReport = (report, tests, gap) => {
  const lines = tests.map(({ names, outcome }, index) => {
    const name = inOneLine(names.filter(Boolean).join(" > ")).replace(/[\\#]/g, "\\$&");
    return `${LINE_STARTS[outcome]} ${index + 1} - ${name}${outcome === "skipped" ? " # SKIP" : ""}`;
  });
  const end = gap === undefined ? `1..${tests.length}` : `Bail out! ${inOneLine(gap)}`;
  writeFileSync(report, ["TAP version 14", ...lines, end, ""].join("\n"));
};

exports.hasFailure = (tests) => tests.some(({ outcome }) => outcome === "failed");
