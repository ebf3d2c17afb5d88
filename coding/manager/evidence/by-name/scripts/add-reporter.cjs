/**
 * `NODE_OPTIONS` loads this into each Node.js process of a check. If the process is a known test runner, it gets a
 * reporter. `../added-reporters.ts` has the rules that all reporters follow.
 */
"use strict";
const { spawnSync } = require("node:child_process");
const { existsSync, realpathSync } = require("node:fs");
const path = require("node:path");
const { isMainThread } = require("node:worker_threads");

const JEST = /\/(?:jest(?:-cli)?\/bin\/jest\.js|react-scripts\/scripts\/test\.js)$/;
const VITEST = /\/vitest\/vitest\.mjs$/;
const MOCHA = /^(?<root>.*\/mocha)\/(?:bin\/_?mocha|lib\/cli\/cli)(?:\.c?js)?$/;
/** Vitest's commands that run no tests. */
const OTHER_VITEST_COMMANDS = ["bench", "init", "list", "--version", "--help"];
const OTHER_JEST_COMMANDS = ["--clearCache", "--listTests", "--showConfig", "--version", "--help"];
const WRAPPERS = path.join(__dirname, "..", "node-wrapper");

/** Makes the processes that the tests start run as they would without Cotal. */
function leaveChildrenAlone() {
  const { env } = process;
  delete env.COTAL_TEST_REPORTS;
  env.NODE_OPTIONS = (env.NODE_OPTIONS ?? "").replace(/ ?--require="[^"]*\/node_modules\/add-reporter\.cjs"/, "");
  if (env.NODE_OPTIONS.trim() === "") delete env.NODE_OPTIONS;
  const directories = (env.PATH ?? "").split(path.delimiter);
  env.PATH = directories.filter((directory) => directory !== WRAPPERS).join(path.delimiter);
}

/** The wrapper has removed itself from `PATH`, but a script that this process starts may replace `NODE_OPTIONS` too. */
function restoreWrapper() {
  const { PATH = "" } = process.env;
  if (!PATH.split(path.delimiter).includes(WRAPPERS)) process.env.PATH = `${WRAPPERS}${path.delimiter}${PATH}`;
}

/** Removes the options with these names. The next word is an option's value if it matches `value`. */
function withoutOptions(args, names, value) {
  const isOption = (word = "") => names.includes(word.split("=")[0]);
  return args.filter((word, index) => !isOption(word) && !(names.includes(args[index - 1]) && value.test(word)));
}

/** Both Jest and Vitest take `--bail=0` to mean that all tests run. */
function addReporterOptions(options) {
  const args = withoutOptions(process.argv.slice(2), ["--bail", "-b"], /^(?:\d+|true|false)$/);
  const end = args.includes("--") ? args.indexOf("--") : args.length;
  process.argv.splice(2, Infinity, ...args.slice(0, end), "--bail=0", ...options, ...args.slice(end));
  leaveChildrenAlone();
}

/** Node.js has read its options already, so the tests run in a second process. */
function runNodeTests() {
  leaveChildrenAlone();
  const own = withoutOptions(process.execArgv, ["--test-reporter", "--test-reporter-destination"], /^/);
  const reporters = [
    "--test-reporter=spec",
    "--test-reporter-destination=stdout",
    `--test-reporter=${path.join(__dirname, "node-reporter.cjs")}`,
    "--test-reporter-destination=stderr",
  ];
  const { status } = spawnSync(process.execPath, [...reporters, ...own, ...process.argv.slice(1)], {
    stdio: "inherit",
  });
  process.exit(status ?? 1);
}

function addReporter() {
  const [, script = "", ...args] = process.argv;
  if (process.execArgv.includes("--test")) return runNodeTests();
  const program =
    [script, `${script}.js`].filter((file) => existsSync(file)).map((file) => realpathSync(file))[0] ?? "";
  if (JEST.test(program) && !args.some((word) => OTHER_JEST_COMMANDS.includes(word)))
    return addReporterOptions(["--reporters=default", `--reporters=${path.join(__dirname, "jest-reporter.cjs")}`]);
  if (VITEST.test(program) && !OTHER_VITEST_COMMANDS.includes(args[0]))
    return addReporterOptions(["--reporter=default", `--reporter=${path.join(__dirname, "vitest-reporter.cjs")}`]);
  const mocha = MOCHA.exec(program)?.groups.root;
  if (mocha !== undefined) require("./mocha-reporter.cjs").addToMocha(mocha, leaveChildrenAlone);
  restoreWrapper();
}

if (isMainThread && process.env.COTAL_TEST_REPORTS) addReporter();
