// Finds the files of the checkout from which a script was made, and the place in them of each of its tokens.
"use strict";
const { readFileSync, realpathSync } = require("node:fs");
const { SourceMap } = require("node:module");
const path = require("node:path");
const { fileURLToPath } = require("node:url");
const { settings } = require("./events.cjs");

/** What comes before the first line of a module, and is not counted by its source map: a BOM, or Jest's or Vitest's code. */
const PREFIX = /^(?:\(\{"Object\.<anonymous>":function\([^)]*\)\{|'use strict';async \([^)]*\)=>\{\{)?\uFEFF?/;
/** Vite names a component's style, and a file that is imported as text, after the file. Such a script has none of its code. */
const WITHOUT_CODE = /[?&](?:type=style|raw|url)(?:&|$)/;
const SOURCE_MAP_COMMENT = /^\/\/[#@] sourceMappingURL=(\S+)/;

const roots = [realpathSync(settings.checkout), settings.checkout];
const watched = new Set(settings.watched);
const measured = new Set(settings.measured);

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

/** Whether a script's name or URL is that of a file in the checkout, other than a dependency. */
function isProjectScript(name) {
  if (typeof name !== "string" || WITHOUT_CODE.test(name)) return false;
  const own = pathInCheckout(absolutePath(name));
  return own !== undefined && !`/${own}`.includes("/node_modules/");
}

function sourceMapUrlIn(source) {
  const start = source.lastIndexOf(" sourceMappingURL=") - "//#".length;
  return start < 0 ? undefined : SOURCE_MAP_COMMENT.exec(source.slice(start))?.[1];
}

/** Returns a script's source map, with the paths of its sources in the checkout. Returns nothing if it is missing. */
function readSourceMap(url, scriptFile) {
  try {
    const isInline = url.startsWith("data:");
    const mapFile = isInline ? scriptFile : absolutePath(decodeURI(url), path.dirname(scriptFile));
    const text = isInline ? Buffer.from(url.slice(url.indexOf(",") + 1), "base64") : readFileSync(mapFile);
    const payload = JSON.parse(text.toString());
    const directory = absolutePath(payload.sourceRoot ?? "", path.dirname(mapFile));
    const sources = payload.sources.map((name) => pathInCheckout(absolutePath(name ?? "", directory)) ?? "");
    return { ...payload, sourceRoot: "", sources };
  } catch {
    return undefined;
  }
}

/** Returns the watched files of a project's script, each with the source map that leads to it, if there is one. */
function originsOf(name, sourceMapUrl) {
  const scriptFile = absolutePath(name);
  const map = sourceMapUrl ? readSourceMap(sourceMapUrl, scriptFile) : undefined;
  const files = [...new Set([pathInCheckout(scriptFile), ...(map?.sources ?? [])])];
  return files
    .filter((file) => watched.has(file))
    .map((file) => ({ file, map: map?.sources.includes(file) ? map : undefined }));
}

/** A script that has a component's name but no source map is usually its style, and never has code that can be found. */
const needsProbes = ({ file, map }) => measured.has(file) && (map !== undefined || !file.endsWith(".vue"));

const normalized = (text) => text.replace(/^\uFEFF/, "").replaceAll("\r\n", "\n");

/** Whether the script was made from the file as it is now, and not by an earlier build. */
function isCurrent({ file, map }, source) {
  const text = normalized(readFileSync(path.join(roots[0], file), "utf8"));
  if (map === undefined) return normalized(source.replace(PREFIX, "")).startsWith(text);
  const content = map.sourcesContent?.[map.sources.indexOf(file)];
  return typeof content !== "string" || normalized(content) === text;
}

/**
 * Returns a function that finds where in `file` a token of the script comes from. Lines count from 1, and columns from 0.
 * `isExact` is false if the source map has no entry for the token itself, but only for an earlier one on its line.
 */
function placeFinder({ file, map }, source) {
  const prefixLength = PREFIX.exec(source)[0].length;
  const entries = map && new SourceMap(map);
  return (token) => {
    const { line } = token.loc.start;
    const column = token.loc.start.column - (line === 1 ? prefixLength : 0);
    if (column < 0) return undefined;
    if (entries === undefined) return { line, column, isExact: true };
    const entry = entries.findEntry(line - 1, column);
    if (entry.generatedLine !== line - 1 || entry.originalSource !== file) return undefined;
    return { line: entry.originalLine + 1, column: entry.originalColumn, isExact: entry.generatedColumn === column };
  };
}

module.exports = { isCurrent, isProjectScript, needsProbes, originsOf, placeFinder, sourceMapUrlIn };
