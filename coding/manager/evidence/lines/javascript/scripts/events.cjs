// Reads the recorder's settings (`JavaScriptSettings`), and appends its events (`Event`) to a file. Both are in the
// folder above this file.
"use strict";
const { openSync, readFileSync, writeSync } = require("node:fs");
const path = require("node:path");

const FOLDER = path.dirname(__dirname);
// Tests replace such functions, so the originals are stored.
const { parse, stringify } = JSON;
const readJson = (name) => parse(readFileSync(path.join(FOLDER, name), "utf8"));
const settings = readJson("javascript.json");
const events = openSync(path.join(FOLDER, "events"), "a");

const written = new Set();
const unwritten = new Set();

/** A test may replace the file system for a while, so an event that cannot be written waits for the next one. */
function report(event) {
  const text = `${stringify(event)}\n`;
  if (!written.has(text)) unwritten.add(text);
  writePending();
}

function writePending() {
  for (const text of unwritten) {
    try {
      writeSync(events, text);
    } catch {
      return;
    }
    unwritten.delete(text);
    written.add(text);
  }
}

/** Reports that code may run where this recorder cannot see it. */
const reportUnobserved = () => report({ kind: "unobserved", language: "javascript" });

module.exports = { FOLDER, readJson, report, reportUnobserved, settings, writePending };
