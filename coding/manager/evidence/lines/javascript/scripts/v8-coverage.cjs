// Removes the probes from the coverage that the project itself collects from V8, whose offsets they would otherwise shift.
//
// Jest and Vitest ask the inspector for it. c8 and `node --test` read the files that Node.js writes to NODE_V8_COVERAGE.
"use strict";
const { readFileSync, readdirSync, renameSync, writeFileSync } = require("node:fs");
const { Session } = require("node:inspector");
const path = require("node:path");
const { threadId } = require("node:worker_threads");

const DIRECTORY = process.env.NODE_V8_COVERAGE;
/** The name of a coverage file has a time of 13 digits. */
const LATEST_TIMESTAMP = 9_999_999_999_999;
const LINE_BREAK = /[\n\u2028\u2029]/;

/** The `source` and the `insertions` of each script with probes, by its id. */
const scripts = new Map();
let isCollected = Boolean(DIRECTORY);

const hasV8Coverage = () => isCollected;

function rememberProbes(scriptId, source, insertions) {
  if (isCollected) scripts.set(scriptId, { source, insertions });
}

function offsetWithout(insertions, offset) {
  const insertedBefore = ([start, length]) => Math.min(length, Math.max(0, offset - start));
  return insertions.reduce((rest, insertion) => rest - insertedBefore(insertion), offset);
}

/** A range inside a probe becomes empty, and is left out. */
function removeFromScript(coverage) {
  const { insertions } = scripts.get(coverage.scriptId) ?? {};
  if (insertions === undefined) return;
  for (const each of coverage.functions) {
    const moved = each.ranges.map(({ startOffset, endOffset, count }) => ({
      startOffset: offsetWithout(insertions, startOffset),
      endOffset: offsetWithout(insertions, endOffset),
      count,
    }));
    each.ranges = moved.filter(({ startOffset, endOffset }) => startOffset < endOffset);
  }
  coverage.functions = coverage.functions.filter(({ ranges }) => ranges.length > 0);
}

function originalLineLengths({ source, insertions }) {
  const remove = (text, [start, length]) => text.slice(0, start) + text.slice(start + length);
  const original = insertions.reduceRight(remove, source);
  return original.split(LINE_BREAK).map((line) => line.length);
}

function removeFromFile(file) {
  const content = JSON.parse(readFileSync(file, "utf8"));
  for (const coverage of content.result.filter(({ scriptId }) => scripts.has(scriptId))) {
    removeFromScript(coverage);
    const sourceMap = content["source-map-cache"]?.[coverage.url];
    if (sourceMap?.lineLengths) sourceMap.lineLengths = originalLineLengths(scripts.get(coverage.scriptId));
  }
  writeFileSync(file, JSON.stringify(content));
}

/**
 * Node.js writes its file after the last JavaScript has run, so this takes the counts earlier. That last file then has only
 * zeros, but also the uncorrected line lengths. c8 uses those of the file whose name comes last.
 */
function writeCoverageFiles() {
  require("node:v8").takeCoverage();
  const prefix = `coverage-${process.pid}-`;
  const suffix = `-${threadId}.json`;
  const names = readdirSync(DIRECTORY).filter((name) => name.startsWith(prefix) && name.endsWith(suffix));
  for (const [index, name] of names.entries()) {
    const file = path.join(DIRECTORY, name);
    removeFromFile(file);
    renameSync(file, path.join(DIRECTORY, `${prefix}${LATEST_TIMESTAMP - index}${suffix}`));
  }
}

function correctFilesAtExit() {
  const { emit } = process;
  // A listener would run before those of the program.
  process.emit = function (event, ...args) {
    const result = emit.call(this, event, ...args);
    if (event === "exit" && scripts.size > 0) {
      writeCoverageFiles();
      scripts.clear();
    }
    return result;
  };
}

function correctInspectorAnswers() {
  const { post } = Session.prototype;
  Session.prototype.post = function (method, ...args) {
    if (method === "Profiler.startPreciseCoverage") isCollected = true;
    const callback = args.at(-1);
    if (method !== "Profiler.takePreciseCoverage" || typeof callback !== "function")
      return post.call(this, method, ...args);
    return post.call(this, method, ...args.slice(0, -1), (error, answer) => {
      for (const coverage of answer?.result ?? []) removeFromScript(coverage);
      callback(error, answer);
    });
  };
}

function protectV8Coverage() {
  correctInspectorAnswers();
  if (DIRECTORY) correctFilesAtExit();
}

module.exports = { hasV8Coverage, protectV8Coverage, rememberProbes };
