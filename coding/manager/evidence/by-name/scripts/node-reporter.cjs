/** A reporter for `node --test`. */
"use strict";
const path = require("node:path");
const { finishReport, hasFailure, startReport } = require("./tap-file.cjs");

/** What Node.js says if a test throws after it has ended. Another failure in the same file hides that one. */
const LATE_ERROR = /^(?:Error|Warning): .*(?:asynchronous activity|uncaught exception)/i;
const MISSED_THRESHOLD = /^Error: .* coverage does not meet threshold/;

/** Node.js treats each file as a test too, but reports its result only if it has no tests or does not load. */
const isFile = ({ nesting, name, file }) => nesting === 0 && path.resolve(name) === (file ?? name);

function outcomeOf(type, { skip, todo }) {
  if (todo || (skip && type === "test:pass")) return "skipped";
  return type === "test:pass" ? "passed" : "failed";
}

/** A test or a suite also fails if one of its subtests does. */
function isOnlyGroup(type, { details, skip }) {
  if (type === "test:pass") return details?.type === "suite" && !skip;
  return details?.error?.failureType === "subtestsFailed";
}

/** Finds a file whose process ended early. Node.js does not report that if one of the file's tests has failed. */
class Progress {
  /** Node.js 22.10 and later send a summary at the end of each file. Before, only the number of tests shows it. */
  hasSummaries = false;
  unfinishedFiles = new Set();
  openTestsByFile = new Map();
  reportedFiles = new Set();

  add(type, data) {
    const isResult = type === "test:pass" || type === "test:fail";
    if (type === "test:summary") {
      this.hasSummaries = true;
      this.unfinishedFiles.delete(data.file);
    } else if (type === "test:enqueue" && isFile(data)) this.unfinishedFiles.add(path.resolve(data.name));
    else if (isResult && isFile(data)) this.reportedFiles.add(path.resolve(data.name));
    else if (type === "test:enqueue" || isResult)
      this.openTestsByFile.set(data.file, (this.openTestsByFile.get(data.file) ?? 0) + (isResult ? -1 : 1));
  }

  hasUnfinishedFile() {
    const withOpenTests = [...this.openTestsByFile].flatMap(([file, count]) => (count > 0 ? [file] : []));
    const files = this.hasSummaries ? [...this.unfinishedFiles] : withOpenTests;
    return files.some((file) => !this.reportedFiles.has(file));
  }
}

// oxlint-disable-next-line require-yield -- A reporter must be a generator, even if it prints nothing.
module.exports = async function* (events) {
  const report = startReport();
  const tests = [];
  /** The names of the test that has started, and of those around it. */
  const names = [];
  const progress = new Progress();
  let missesThreshold = false;

  for await (const { type, data } of events) {
    progress.add(type, data);
    if (type === "test:start") names.splice(data.nesting, Infinity, data.name);
    if (type === "test:diagnostic" && MISSED_THRESHOLD.test(data.message)) missesThreshold = true;
    if (type === "test:diagnostic" && LATE_ERROR.test(data.message))
      tests.push({ names: ["an error after the end of a test"], outcome: "failed" });
    if ((type !== "test:pass" && type !== "test:fail") || isOnlyGroup(type, data)) continue;
    const ownNames = isFile(data) ? [path.resolve(data.name)] : [data.file, ...names.slice(0, data.nesting), data.name];
    tests.push({ names: ownNames, outcome: outcomeOf(type, data) });
  }

  const gap = progress.hasUnfinishedFile() ? "a test file's process ended before its tests did" : undefined;
  finishReport(report, tests, gap);
  if (hasFailure(tests) && gap === undefined && !missesThreshold) process.once("exit", () => (process.exitCode = 0));
};
