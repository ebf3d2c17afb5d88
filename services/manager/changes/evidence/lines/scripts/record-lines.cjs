// Records which changed statements run in this Node.js process. NODE_OPTIONS loads it before the program.
//
// It asks V8 for a breakpoint at each changed statement, and removes the breakpoint after its first use. V8's counters
// would not do: a killed process never writes them, and reading them takes them from the project's own coverage tool.
//
// The folder above this file has its settings (`JavaScriptSettings`), and the file to which it appends events (`Event`).
"use strict";
const childProcess = require("node:child_process");
const { openSync, readFileSync, realpathSync, writeSync } = require("node:fs");
const inspector = require("node:inspector");
const { SourceMap, syncBuiltinESMExports } = require("node:module");
const path = require("node:path");
const { fileURLToPath } = require("node:url");

const FOLDER = path.dirname(__dirname);
const { parse, stringify } = JSON;
const settings = parse(readFileSync(path.join(FOLDER, "javascript.json"), "utf8"));
const watched = new Set(settings.watched);
const statementsByPath = new Map(Object.entries(settings.statements));
const roots = [realpathSync(settings.checkout), settings.checkout];
const events = openSync(path.join(FOLDER, "events"), "a");

/** A statement's own place is among its first ones. The rest belong to calls and to the functions inside it. */
const BREAKPOINTS_PER_STATEMENT = 6;
const MAPPINGS_PER_STATEMENT = 30;
/** What Jest and Vitest put before the first line of a module. Its source map does not count it. */
const WRAPPER = /^(?:\(\{"Object\.<anonymous>":function\([^)]*\)\{|'use strict';async \([^)]*\)=>\{\{)/;
/** What Node.js writes in the place of a type that it strips. */
const INSTEAD_OF_TYPE = /[\s;()]/;
/** `node --check` compiles a file without running it. */
const ONLY_CHECKS_SYNTAX = process.execArgv.some((option) => option === "--check" || option === "-c");
const LAST_COLUMN = 2 ** 30;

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

/** Returns the absolute path that a script's URL or a source map's source names. */
function absolutePath(name, directory) {
  if (name.startsWith("file:")) return fileURLToPath(name);
  const withoutQuery = name.replace(/\?.*$/, "");
  if (path.isAbsolute(withoutQuery)) return withoutQuery;
  return directory === undefined ? undefined : path.resolve(directory, withoutQuery);
}

function pathInCheckout(file) {
  const root = roots.find((each) => file?.startsWith(`${each}/`));
  return root === undefined ? undefined : file.slice(root.length + 1);
}

const withoutCarriageReturns = (text) => text.replace(/^\uFEFF/, "").replaceAll("\r\n", "\n");
const readSource = (file) => withoutCarriageReturns(readFileSync(path.join(roots[0], file), "utf8"));

/** Returns a script's source map, with the paths of its sources in the checkout. Returns nothing if it is missing. */
function readSourceMap(url, scriptFile) {
  try {
    const isInline = url.startsWith("data:");
    const mapFile = isInline ? scriptFile : absolutePath(decodeURI(url), path.dirname(scriptFile));
    const text = isInline ? Buffer.from(url.slice(url.indexOf(",") + 1), "base64") : readFileSync(mapFile);
    const payload = parse(text.toString());
    const directory = absolutePath(payload.sourceRoot ?? "", path.dirname(mapFile));
    const sources = payload.sources.map((name) => pathInCheckout(absolutePath(name ?? "", directory)) ?? "");
    return { ...payload, sourceRoot: "", sources };
  } catch {
    return undefined;
  }
}

const compare = (a, b) => a.line - b.line || a.column - b.column;
const contains = ({ start, end }, position) => compare(start, position) <= 0 && compare(position, end) < 0;

/** Lists the parts of a script that come from `file`, each with its `original` position, in the order of that file. */
function mappingsOf(payload, file, source) {
  const map = new SourceMap(payload);
  const wrapperLength = WRAPPER.exec(source)?.[0].length ?? 0;
  const lineCount = payload.mappings.split(";").length;
  const mappings = [];
  for (let line = 0; line < lineCount; line += 1) {
    const shift = line === 0 ? wrapperLength : 0;
    let endColumn = LAST_COLUMN;
    while (endColumn > 0) {
      const entry = map.findEntry(line, endColumn - 1);
      if (entry.generatedLine !== line) break;
      if (entry.originalSource === file) {
        const start = { line, column: entry.generatedColumn + shift };
        const original = { line: entry.originalLine, column: entry.originalColumn };
        mappings.push({ start, end: { line, column: endColumn + shift }, original });
      }
      endColumn = entry.generatedColumn;
    }
  }
  return mappings.sort((a, b) => compare(a.original, b.original));
}

/** Returns the parts of a script that the start of a statement became. Parts that touch are joined. */
function generatedRanges(mappings, statement) {
  const own = mappings.filter(({ original }) => contains(statement, original)).slice(0, MAPPINGS_PER_STATEMENT);
  const ranges = [];
  for (const { start, end } of own.sort((a, b) => compare(a.start, b.start))) {
    const last = ranges.at(-1);
    if (last !== undefined && compare(last.end, start) === 0) last.end = end;
    else ranges.push({ start, end });
  }
  return ranges;
}

/** Whether a script without a source map has the text of its file, in the same places. */
function isSameText(source, original) {
  if (source.length < original.length) return false;
  for (let index = 0; index < original.length; index += 1)
    if (source[index] !== original[index] && !INSTEAD_OF_TYPE.test(source[index])) return false;
  return true;
}

/** Returns a function that finds a statement of `file` in a script, or nothing if the script is not from today's file. */
function statementFinder(file, source, map) {
  if (map !== undefined) {
    const content = map.sourcesContent?.[map.sources.indexOf(file)];
    if (typeof content === "string" && withoutCarriageReturns(content) !== readSource(file)) return undefined;
    const mappings = mappingsOf(map, file, source);
    return (statement) => generatedRanges(mappings, statement);
  }
  const wrapperLength = WRAPPER.exec(source)?.[0].length ?? 0;
  if (!isSameText(withoutCarriageReturns(source.slice(wrapperLength)), readSource(file))) return undefined;
  const shifted = ({ line, column }) => ({ line, column: line === 0 ? column + wrapperLength : column });
  return ({ start, end }) => [{ start: shifted(start), end: shifted(end) }];
}

const session = new inspector.Session();
/** By the id of each breakpoint: its place, and the events of the statements that it stands for. */
const breakpoints = new Map();
const breakpointsByPlace = new Map();
const statementsThatRan = new Set();

/** A session in the same thread answers before `post` returns. */
function ask(method, parameters) {
  let answer;
  session.post(`Debugger.${method}`, parameters, (error, result) => (answer = { error, result }));
  if (answer.error) throw answer.error;
  return answer.result;
}

/** V8 counts from the position at which the script claims to start. */
function placesIn({ scriptId, startLine, startColumn }, { start, end }) {
  const locationOf = ({ line, column }) => ({
    scriptId,
    lineNumber: line + startLine,
    columnNumber: Math.max(0, line === 0 ? column + startColumn : column),
  });
  return ask("getPossibleBreakpoints", { start: locationOf(start), end: locationOf(end) }).locations;
}

function setBreakpoint({ scriptId, lineNumber, columnNumber }, file, statement) {
  const place = `${scriptId}:${lineNumber}:${columnNumber}`;
  if (!breakpointsByPlace.has(place)) {
    const { breakpointId } = ask("setBreakpoint", { location: { scriptId, lineNumber, columnNumber } });
    breakpointsByPlace.set(place, breakpointId);
    breakpoints.set(breakpointId, []);
  }
  breakpoints.get(breakpointsByPlace.get(place)).push({ file, statement });
}

function watchStatements(script, file, map) {
  const { scriptId } = script;
  const remaining = (statementsByPath.get(file) ?? []).filter((statement) => !statementsThatRan.has(statement));
  if (remaining.length === 0) return;
  const findRanges = statementFinder(file, ask("getScriptSource", { scriptId }).scriptSource, map);
  if (findRanges === undefined) return report({ kind: "missed", path: file });
  for (const statement of remaining) {
    const places = findRanges(statement).flatMap((range) => placesIn(script, range));
    for (const place of places.slice(0, BREAKPOINTS_PER_STATEMENT)) setBreakpoint(place, file, statement);
    // V8 has no place for a statement that can never run. After a build, the source map may be the reason instead.
    const isUnreachable = statement.needsPlace && map === undefined;
    if (places.length > 0 || isUnreachable) report({ kind: "watched", path: file, lines: statement.lines });
  }
}

function onScript(script) {
  const { url, sourceMapURL } = script;
  const scriptFile = absolutePath(url);
  const own = pathInCheckout(scriptFile);
  if (own === undefined || ONLY_CHECKS_SYNTAX || `/${own}`.includes("/node_modules/")) return;
  const map = sourceMapURL ? readSourceMap(sourceMapURL, scriptFile) : undefined;
  for (const file of new Set([own, ...(map?.sources ?? [])])) {
    if (!watched.has(file)) continue;
    report({ kind: "loaded", path: file });
    try {
      watchStatements(script, file, map?.sources.includes(file) ? map : undefined);
    } catch {
      report({ kind: "missed", path: file });
    }
  }
}

function onPause({ hitBreakpoints = [] }) {
  for (const { file, statement } of hitBreakpoints.flatMap((id) => breakpoints.get(id) ?? [])) {
    statementsThatRan.add(statement);
    report({ kind: "ran", path: file, lines: statement.lines });
  }
  // V8 does not optimise a function that has a breakpoint.
  for (const [breakpointId, entries] of breakpoints) {
    if (!entries.every(({ statement }) => statementsThatRan.has(statement))) continue;
    ask("removeBreakpoint", { breakpointId });
    breakpoints.delete(breakpointId);
  }
  ask("resume");
}

/** A test may give a child process its own environment, and a package's script may set NODE_OPTIONS. */
function childEnvironment(env, commandLine) {
  const { NODE_OPTIONS: options = "", PATH: searchPath } = env;
  const child = { ...env };
  if (!options.includes(settings.option)) child.NODE_OPTIONS = `${options} ${settings.option}`.trim();
  if (searchPath !== undefined && commandLine.join(" ").includes("NODE_OPTIONS="))
    child.PATH = `${path.join(FOLDER, "node-wrapper")}:${searchPath}`;
  return child;
}

function followChildProcesses() {
  const { prototype } = childProcess.ChildProcess;
  const { spawn } = prototype;
  prototype.spawn = function (options) {
    if (!Array.isArray(options?.envPairs)) return spawn.call(this, options);
    const env = Object.fromEntries(options.envPairs.map((pair) => pair.split(/=(.*)/s, 2)));
    const envPairs = Object.entries(childEnvironment(env, options.args ?? [])).map((entry) => entry.join("="));
    return spawn.call(this, { ...options, envPairs });
  };
  for (const name of ["spawnSync", "execSync", "execFileSync"]) {
    const original = childProcess[name];
    childProcess[name] = (...args) => {
      const withEnvironment = (arg) => (arg?.env ? { ...arg, env: childEnvironment(arg.env, []) } : arg);
      return original(...args.map(withEnvironment));
    };
  }
  syncBuiltinESMExports();
}

/**
 * From version 5.1, Vitest gives a script its source map only if a debugger listens. No other program is told so, because
 * some then turn their timeouts off.
 */
function askVitestForSourceMaps() {
  const { url } = inspector;
  const isVitestAsking = () => String(new Error("caller").stack).split("\n")[3]?.includes("/vitest/dist/");
  inspector.url = () => url() ?? (isVitestAsking() ? "ws://localhost:0" : undefined);
}

/** An error here would otherwise reach the program. */
const guarded = (handle) => (message) => {
  try {
    handle(message.params);
  } catch {
    report({ kind: "unobserved", language: "javascript" });
  }
};

try {
  session.connect();
  session.on("Debugger.scriptParsed", guarded(onScript));
  session.on("Debugger.paused", guarded(onPause));
  ask("enable");
} catch {
  // The main process of `node --test` has no debugger, but it only starts the processes that run the tests.
  if (!process.execArgv.includes("--test")) report({ kind: "unobserved", language: "javascript" });
}
askVitestForSourceMaps();
followChildProcesses();
process.on("exit", writePending);
