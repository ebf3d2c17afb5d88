// Decides which region of a compiled script stands for each part of a changed file (`ChangedFile`).
//
// A region stands for at most one part. So if a compiler has merged two parts, the second is not measured, instead of
// counting as run whenever the first does.
"use strict";
const { regionFinder } = require("./regions.cjs");

const keyOf = ({ line, column }) => `${line}:${column}`;

/** Lists the tokens that come from the file and are in a region with a probe, each with its `place` in the file. */
function placedTokens({ tokens, regions }, findPlace) {
  const findRegion = regionFinder(regions);
  return tokens.flatMap((token) => {
    const region = findRegion(token.start);
    const hasProbe = region?.probe !== undefined && region.probe.kind !== "impossible";
    const place = hasProbe ? findPlace(token) : undefined;
    return place === undefined ? [] : { place, region, text: String(token.value ?? token.type.label) };
  });
}

function matchScriptParts(parts, tokens) {
  const tokensByPlace = new Map();
  for (const token of tokens) {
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
 * The manager does not parse templates, so there each region of the render function is a part. Code outside that
 * function only builds constants, whether or not they are ever rendered.
 */
function matchTemplateParts(templateLines, tokens, { regions, wrapper }) {
  const changed = new Set(templateLines);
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
    const lines = [...new Set(places.map(({ line }) => line))];
    return { region, id: `template ${key} ${regionsAtPlace.get(key)}`, lines };
  });
}

/** Returns the `region`, the `id` and the changed `lines` of each part that has such lines. */
function matchParts({ parts, templateLines }, script, findPlace) {
  const tokens = placedTokens(script, findPlace);
  const matches = [...matchScriptParts(parts, tokens), ...matchTemplateParts(templateLines, tokens, script)];
  return matches.filter(({ lines }) => lines.length > 0);
}

module.exports = { matchParts };
