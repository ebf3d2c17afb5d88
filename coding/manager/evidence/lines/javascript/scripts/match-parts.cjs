// Decides which region of a compiled script stands for each part of a changed file (`ChangedFile`).
//
// A region stands for at most one part. So if a compiler has merged two parts, the second is not measured, instead of
// counting as run whenever the first does.
"use strict";
const { regionFinder } = require("./regions.cjs");

const keyOf = ({ line, column }) => `${line}:${column}`;

const isWithin = ({ first, last }, line) => first <= line && line <= last;

/** Lists the tokens that are in a region with a probe. Those that are known to come from the file have a `place` in it. */
function tokensWithProbe({ tokens, regions }, findPlace) {
  const findRegion = regionFinder(regions);
  return tokens.flatMap((token) => {
    const region = findRegion(token.start);
    const hasProbe = region?.probe !== undefined && region.probe.kind !== "impossible";
    return hasProbe ? { place: findPlace(token), region, text: String(token.value ?? token.type.label) } : [];
  });
}

function matchScriptParts(parts, tokens) {
  const tokensByPlace = new Map();
  for (const token of tokens.filter(({ place }) => place !== undefined)) {
    const key = keyOf(token.place);
    if (!tokensByPlace.has(key)) tokensByPlace.set(key, []);
    tokensByPlace.get(key).push(token);
  }

  const partsByRegion = new Map();
  for (const part of parts) {
    const candidates = (accepts) =>
      part.anchors.flatMap((anchor) => tokensByPlace.get(keyOf(anchor))?.filter((each) => accepts(each, anchor)) ?? []);
    // A compiler also maps code that it adds, so a token with the same text is the better sign.
    const withSameText = candidates((token, anchor) => token.text === anchor.text);
    const rewritten = candidates((token) => token.place.isExact);
    const match = [...withSameText, ...rewritten].find(({ region }) => !partsByRegion.has(region));
    if (match !== undefined) partsByRegion.set(match.region, part);
  }
  return [...partsByRegion].map(([region, { id, lines }]) => ({ region, id, lines }));
}

/** Vue maps only the names in an expression, so a branch such as `0` or `""` takes the place of the name before it. */
function placesInTemplate(tokens) {
  const exact = tokens.filter(({ place }) => place.isExact);
  if (exact.length > 0) return exact.map(({ place }) => place);
  const isMissingElse = tokens.some(({ text }) => text.includes("createCommentVNode"));
  return isMissingElse ? [] : [tokens[0].place];
}

/**
 * Returns the tokens that have a place. A later line of an expression has no mapping before its first name, so the tokens
 * there take the place of the token before them.
 */
function placeContinuedLines(tokens, multilineExpressions) {
  let previous;
  return tokens.flatMap((token) => {
    previous = token.place ?? previous;
    if (token.place !== undefined) return token;
    const isContinued = previous !== undefined && multilineExpressions.some((range) => isWithin(range, previous.line));
    return isContinued ? { ...token, place: { ...previous, isExact: false } } : [];
  });
}

/**
 * Maps each line of a template to the changed lines that its code may really be on. Vue's source maps often name the
 * wrong line of an expression, so each branch counts for all the lines of its expression.
 */
function changedLinesByMappedLine({ templateLines, multilineExpressions }) {
  const changed = new Map(templateLines.map((line) => [line, [line]]));
  for (const range of multilineExpressions) {
    const own = templateLines.filter((line) => isWithin(range, line));
    if (own.length === 0) continue;
    for (let line = range.first; line <= range.last; line += 1) changed.set(line, own.concat(changed.get(line) ?? []));
  }
  return changed;
}

/**
 * The manager does not parse templates, so there each region of the render function is a part. Code outside that
 * function only builds constants, whether or not they are ever rendered.
 */
function matchTemplateParts(file, allTokens, { regions, wrapper }) {
  const changed = changedLinesByMappedLine(file);
  const tokens = placeContinuedLines(allTokens, file.multilineExpressions);
  const functions = regions.filter(({ isFunction, start }) => isFunction && start !== wrapper?.start);
  const isInFunction = (region) => functions.some(({ start, end }) => start < region.start && region.end <= end);

  const tokensByRegion = new Map();
  for (const token of tokens.filter(({ region }) => isInFunction(region))) {
    if (!tokensByRegion.has(token.region)) tokensByRegion.set(token.region, []);
    tokensByRegion.get(token.region).push(token);
  }
  const placesByRegion = [...tokensByRegion]
    .map(([region, own]) => [region, placesInTemplate(own).filter(({ line }) => changed.has(line))])
    .filter(([, places]) => places.length > 0);

  const regionsAtPlace = new Map();
  return placesByRegion.map(([region, places]) => {
    const key = keyOf(places[0]);
    regionsAtPlace.set(key, (regionsAtPlace.get(key) ?? 0) + 1);
    const mappedLines = [...new Set(places.map(({ line }) => line))];
    const lines = [...new Set(mappedLines.flatMap((line) => changed.get(line)))];
    return { region, id: `template ${key} ${regionsAtPlace.get(key)}`, lines };
  });
}

/** Returns the `region`, the `id` and the changed `lines` of each part that has such lines. */
function matchParts(file, script, findPlace) {
  const tokens = tokensWithProbe(script, findPlace);
  const matches = [...matchScriptParts(file.parts, tokens), ...matchTemplateParts(file, tokens, script)];
  return matches.filter(({ lines }) => lines.length > 0);
}

module.exports = { matchParts };
