// Asks V8's debugger which scripts are compiled. So a file that was loaded in an unknown way, and got no probes, is
// reported as not measured instead of not run.
"use strict";
const inspector = require("node:inspector");
const { callersOf } = require("./callers.cjs");
const { report, reportUnobserved } = require("./events.cjs");
const { isProjectScript, needsProbes, originsOf } = require("./origin.cjs");
const { findInsertions } = require("./probes.cjs");
const { rememberProbes } = require("./v8-coverage.cjs");

const session = new inspector.Session();

/** A session in the same thread answers before `post` returns. */
function ask(method, parameters) {
  let answer;
  session.post(`Debugger.${method}`, parameters, (error, result) => (answer = { error, result }));
  if (answer.error) throw answer.error;
  return answer.result;
}

function onScript({ scriptId, url, sourceMapURL }) {
  if (!isProjectScript(url)) return;
  const origins = originsOf(url, sourceMapURL);
  for (const { file } of origins) report({ kind: "loaded", path: file });
  const changed = origins.filter(needsProbes);
  if (changed.length === 0) return;

  const source = ask("getScriptSource", { scriptId }).scriptSource;
  const insertions = findInsertions(source);
  if (insertions !== undefined) rememberProbes(scriptId, source, insertions);
  else for (const { file } of changed) report({ kind: "missed", path: file });
}

/**
 * From version 5.1, Vitest gives a script its source map only if a debugger listens. No other program is told so, because
 * some then turn their timeouts off.
 */
function askVitestForSourceMaps() {
  const { url } = inspector;
  inspector.url = function urlForVitest() {
    const isVitestAsking = callersOf(urlForVitest)[0]?.includes("/vitest/dist/");
    return url() ?? (isVitestAsking ? "ws://localhost:0" : undefined);
  };
}

function watchScripts() {
  askVitestForSourceMaps();
  session.on("Debugger.scriptParsed", ({ params }) => {
    try {
      onScript(params);
    } catch {
      reportUnobserved();
    }
  });
  try {
    session.connect();
    ask("enable");
    ask("setSkipAllPauses", { skip: true });
  } catch {
    // The main process of `node --test` has no debugger, but it only starts the processes that run the tests.
    if (!process.execArgv.includes("--test")) reportUnobserved();
  }
}

module.exports = { watchScripts };
