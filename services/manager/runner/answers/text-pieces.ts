/**
 * Divides a model's text into reasoning, JSON objects and other words, in linear time.
 *
 * Invariants
 * 1. An object in reasoning is not listed, nor is one inside another object, even if that is invalid or unfinished.
 * 2. A tag in a string of a valid object, or between backticks, is not a tag.
 * 3. Reasoning that is never closed lasts to the end. A closing tag by itself makes all text before it reasoning,
 *    because some servers put the opening tag in the prompt.
 */
import { isObject, parseJson } from "../../../../shared/core/contract/json.ts";
import { objectEnd } from "../object-end.ts";
import { CLOSING_TAG, OPENING_TAG, endOfReasoning } from "./reasoning-tags.ts";

type Span = { readonly start: number; readonly end: number };
/** `value` is undefined if the text only starts like a JSON object. */
export type ObjectInText = Span & { readonly value: Record<string, unknown> | undefined };

export type TextPieces = {
  /** Where the text starts that follows the reasoning at its beginning. */
  readonly start: number;
  readonly objects: readonly ObjectInText[];
  /** Set if a closing tag had no opening one. It has the objects before that tag. */
  readonly beforeLoneTag?: readonly ObjectInText[] | undefined;
};

/** `{}`, or a brace and a first key. Other braces are words, as in `/invoices/{id}`. */
const OBJECT_START = String.raw`\{\s*(?:\}|"(?:[^"\\\n]|\\.){0,1024}"\s*:)`;
const TOKEN = `(?<object>${OBJECT_START})|(?<opening>${OPENING_TAG})|(?<closing>${CLOSING_TAG})`;
/** Each time that a closing tag ends an invalid object, the rest of that is read again. */
const MAX_REREADS = 16;

export function piecesOf(text: string): TextPieces {
  const tokens = new RegExp(TOKEN, "gi");
  const objects: ObjectInText[] = [];
  let start = 0;
  let firstWordAt = nextWord(text, 0);
  /** How many of `objects` precede the last lone closing tag. */
  let discarded: number | undefined;
  let invalidUntil = 0;
  let rereads = 0;

  for (let match = tokens.exec(text); match !== null; match = tokens.exec(text)) {
    const { index, groups = {} } = match;
    if (groups["object"] !== undefined) {
      tokens.lastIndex = index + 1;
      if (index < invalidUntil) continue;
      const object = objectAt(text, index);
      objects.push(object);
      if (object.value === undefined) invalidUntil = object.end;
      else tokens.lastIndex = object.end;
      continue;
    }
    if (text[index - 1] === "`" && text[tokens.lastIndex] === "`") continue;
    const isClosing = groups["closing"] !== undefined;
    const end = isClosing ? tokens.lastIndex : (endOfReasoning(text, match[0], tokens.lastIndex) ?? text.length);
    if (isClosing && index > firstWordAt) discarded = objects.length;
    if (isClosing || index === firstWordAt) [start, firstWordAt] = [end, nextWord(text, end)];
    if (isClosing && index < invalidUntil && (rereads += 1) <= MAX_REREADS) invalidUntil = 0;
    tokens.lastIndex = end;
  }
  const beforeLoneTag = discarded === undefined ? undefined : objects.slice(0, discarded);
  return { start, objects: objects.slice(discarded), beforeLoneTag };
}

function nextWord(text: string, from: number): number {
  const word = /\S/g;
  word.lastIndex = from;
  return word.exec(text)?.index ?? text.length;
}

function objectAt(text: string, start: number): ObjectInText {
  const end = objectEnd(text, start);
  const value = parseJson(text.slice(start, end));
  return { start, end, value: isObject(value) ? value : undefined };
}
