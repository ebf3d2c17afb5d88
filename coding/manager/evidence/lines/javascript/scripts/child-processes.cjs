// Passes the recorder on to child processes whose environment is derived from this one, even if NODE_OPTIONS is replaced.
//
// An environment that the program wrote itself is left alone, because a test may assert it.
"use strict";
const childProcess = require("node:child_process");
const path = require("node:path");
const { FOLDER, reportUnobserved, settings } = require("./events.cjs");

const WRAPPERS = path.join(FOLDER, "node-wrapper");
/** A word of a command line that may start Node.js, such as `/usr/bin/node`, `npx` or `bin/cli.js`. */
const STARTS_NODE = /(?:^|[\s/"'])(?:node|nodejs|npm|npx|pnpm|yarn|tsx|ts-node)(?:$|[\s"'])|\.[cm]?[jt]s\b/;

const hasRecorder = (env) => env.NODE_OPTIONS?.includes(settings.option) === true;

function mayStartNode(words) {
  const isProjectProgram = words[0]?.startsWith(".") || words[0]?.startsWith(settings.checkout);
  return isProjectProgram || STARTS_NODE.test(words.join(" "));
}

/** `words` are the program and its arguments. */
function childEnvironment(env, words) {
  const isDerived = env[settings.marker] !== undefined;
  if (!isDerived) {
    if (!hasRecorder(env) && mayStartNode(words)) reportUnobserved();
    return env;
  }
  const child = { ...env };
  if (!hasRecorder(env)) child.NODE_OPTIONS = `${env.NODE_OPTIONS ?? ""} ${settings.option}`.trim();
  // A package's script may set the variable in a shell.
  if (env.PATH !== undefined && words.join(" ").includes("NODE_OPTIONS=")) child.PATH = `${WRAPPERS}:${env.PATH}`;
  return child;
}

function followAsynchronousChildren() {
  const { prototype } = childProcess.ChildProcess;
  const { spawn } = prototype;
  prototype.spawn = function (options) {
    if (!Array.isArray(options?.envPairs)) return spawn.call(this, options);
    const env = Object.fromEntries(options.envPairs.map((pair) => pair.split(/=(.*)/s, 2)));
    const envPairs = Object.entries(childEnvironment(env, options.args ?? [])).map((entry) => entry.join("="));
    return spawn.call(this, { ...options, envPairs });
  };
}

function followSynchronousChildren() {
  for (const name of ["spawnSync", "execSync", "execFileSync"]) {
    const original = childProcess[name];
    childProcess[name] = (...args) => {
      const words = args.flat().filter((arg) => typeof arg === "string");
      const withEnvironment = (arg) => (arg?.env ? { ...arg, env: childEnvironment(arg.env, words) } : arg);
      return original(...args.map(withEnvironment));
    };
  }
}

/** The wrapper is a shell script, which adds variables. So a test that passes on only PATH must not find it. */
function removeWrapperFromPath() {
  const directories = process.env.PATH?.split(":") ?? [];
  if (directories.includes(WRAPPERS)) process.env.PATH = directories.filter((each) => each !== WRAPPERS).join(":");
}

function followChildProcesses() {
  removeWrapperFromPath();
  followAsynchronousChildren();
  followSynchronousChildren();
}

module.exports = { followChildProcesses };
