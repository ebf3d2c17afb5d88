// Records which changed parts of a project run in this Node.js process. NODE_OPTIONS loads it before the program.
//
// It inserts a probe at each such part, after the project's own compilers and just before V8 gets the code. A probe
// reports when it first runs, so a process that is killed loses nothing.
"use strict";
const { syncBuiltinESMExports } = require("node:module");
const { followChildProcesses } = require("./child-processes.cjs");
const { writePending } = require("./events.cjs");
const { interceptCompile } = require("./intercept-compile.cjs");
const { interceptImport } = require("./intercept-import.cjs");
const { protectV8Coverage } = require("./v8-coverage.cjs");
const { watchScripts } = require("./watch-scripts.cjs");

/** `node --check` compiles a file without running it. */
const ONLY_CHECKS_SYNTAX = process.execArgv.some((option) => option === "--check" || option === "-c");

if (!ONLY_CHECKS_SYNTAX) {
  watchScripts();
  protectV8Coverage();
  interceptCompile();
  interceptImport();
  followChildProcesses();
  syncBuiltinESMExports();
  process.on("exit", writePending);
}
