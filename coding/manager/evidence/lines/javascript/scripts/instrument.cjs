// Gives a script that is about to be compiled a probe for each changed part of the files that it was made from.
"use strict";
const nodeModule = require("node:module");
const { readJson, report, reportUnobserved } = require("./events.cjs");
const { matchParts } = require("./match-parts.cjs");
const { isCurrent, isProjectScript, needsProbes, originsOf, placeFinder, sourceMapUrlIn } = require("./origin.cjs");
const { findInsertions, insertProbes } = require("./probes.cjs");
const { regionsOf } = require("./regions.cjs");
const { hasV8Coverage } = require("./v8-coverage.cjs");

const PARSER_OPTIONS = {
  ecmaVersion: "latest",
  locations: true,
  allowReturnOutsideFunction: true,
  allowAwaitOutsideFunction: true,
};
const TYPESCRIPT_FILE = /\.[cm]?ts$/;

/** Most processes load no changed file, so they read neither this nor the parser. */
let changedFiles;

function parseAs(sourceType, source) {
  const tokens = [];
  const program = require("./acorn.cjs").parse(source, { ...PARSER_OPTIONS, sourceType, onToken: tokens });
  return { program, tokens };
}

function parse(source) {
  try {
    return parseAs("module", source);
  } catch {
    return parseAs("script", source);
  }
}

/** Replaces types with spaces, as Node.js is about to do. Its warning about that function would reach the program's output. */
function withoutTypes(source) {
  const { emitWarning } = process;
  process.emitWarning = () => undefined;
  try {
    return nodeModule.stripTypeScriptTypes(source);
  } finally {
    process.emitWarning = emitWarning;
  }
}

/** Returns the function that is the whole script, as in `({ name: function () { … } })` or `async () => { … }`. */
function wrapperOf(program) {
  const [statement, ...others] = program.body.filter(({ directive }) => directive === undefined);
  if (statement?.type !== "ExpressionStatement" || others.length > 0) return undefined;
  const { expression } = statement;
  const candidate = expression.properties?.length === 1 ? expression.properties[0].value : expression;
  return candidate?.body?.type === "BlockStatement" ? candidate : undefined;
}

function withProbes(source, origins) {
  changedFiles ??= readJson("javascript-parts.json");
  const hasTypes = origins.some(({ file, map }) => map === undefined && TYPESCRIPT_FILE.test(file));
  const code = hasTypes ? withoutTypes(source) : source;
  const { program, tokens } = parse(code);
  const script = { tokens, regions: regionsOf(program), wrapper: wrapperOf(program) };

  const matches = origins.flatMap((origin) => {
    const own = matchParts(changedFiles[origin.file], script, placeFinder(origin, code));
    return own.map((match) => ({ ...match, file: origin.file }));
  });
  const result = insertProbes(code, matches, { wrapper: script.wrapper, hasV8Coverage: hasV8Coverage() });
  for (const { file } of origins) {
    const parts = matches.filter((match) => match.file === file).map(({ id, lines }) => ({ id, lines }));
    report({ kind: "watched", path: file, parts });
  }
  return result;
}

function instrumentProjectScript(source, name) {
  const origins = originsOf(name, sourceMapUrlIn(source));
  for (const { file } of origins) report({ kind: "loaded", path: file });
  const changed = origins.filter(needsProbes);
  if (changed.length === 0 || findInsertions(source) !== undefined) return source;

  const current = changed.filter((origin) => isCurrent(origin, source));
  for (const origin of changed) if (!current.includes(origin)) report({ kind: "missed", path: origin.file });
  try {
    return current.length === 0 ? source : withProbes(source, current);
  } catch {
    for (const { file } of current) report({ kind: "missed", path: file });
    return source;
  }
}

/** Returns the text to compile. `name` is the script's path or URL. An error here must not reach the program. */
function instrument(source, name) {
  try {
    return typeof source === "string" && isProjectScript(name) ? instrumentProjectScript(source, name) : source;
  } catch {
    reportUnobserved();
    return source;
  }
}

/** Does the same for the bytes or the text of a module, and returns the same object if it needs no probes. */
function instrumentContent(content, url) {
  if (content === null || content === undefined || !isProjectScript(url)) return content;
  const source = typeof content === "string" ? content : new TextDecoder().decode(content);
  const result = instrument(source, url);
  return result === source ? content : Buffer.from(result);
}

module.exports = { instrument, instrumentContent };
