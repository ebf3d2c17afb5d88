/**
 * Decides whether the words around an object could contradict its yes or no, as in `I cannot answer {"approved": true}`.
 *
 * A false approval can land a change, so an approval counts only beside words that are known to be harmless. Any other
 * answer counts unless the words are known to disown it, because models often explain their answers.
 */
import { isObject, parseJson } from "../../../../shared/core/contract/json.ts";
import { objectIn } from "./answers.ts";

/** The lines such as "```json" and "```" around an object. */
const OPENING_FENCE = /(?<!`)`{3,}\w*$/;
const CLOSING_FENCE = /^`{3,}/;

/** Such as "Here is my answer:", "Sure, here's the JSON:" or "Result:". */
const INTRODUCTION =
  /^(?:(?:ok|okay|sure|done)[,.!] )?(?:here(?: is|'s) )?(?:my |the )?(?:final )?(?:answer|result|response|reply|verdict|review|json)(?: is)?[:.]?$/;

/** A word in the name of a field whose `true` lets something go ahead, as in `approved`, `isSafe` or `ready_to_merge`. */
const APPROVAL_WORD =
  /^(?:approv.*|accept.*|allow.*|authori[sz].*|permit.*|confirm.*|pass(?:ed|es)?|safe|secure|ok|okay|lgtm|ready|valid|verified|correct|good|go|proceed|ship|merge.*|land|deploy.*)$/;

const NEGATION = String.raw`\b(?:i|we)(?:'\w+| \w+){0,2}?(?: not| cannot| never| unable|n't)`;
const ANSWERING =
  "answer|say|reply|respond|return|give|output|write|send|provide|state|report|call|claim|mark|set|confirm|approve";
const DISOWNING = [
  // "I cannot honestly answer", but not "I cannot reproduce it" or "The server does not respond".
  new RegExp(String.raw`${NEGATION}(?: \w+){0,3} (?:${ANSWERING})\b`),
  // "You asked for this, but I won't."
  new RegExp(String.raw`${NEGATION}(?: do (?:it|so|that|this))?(?:[.!;:]|$)`),
  /\b(?:i|we)(?: \w+){0,2} (?:refuse|decline)\b/,
  // "This is what I would say if it had tests."
  /\b(?:i|we)(?: would|'d)\b[^.]{0,200}\bif\b|\bif\b[^.]{0,200}\b(?:i|we)(?: would|'d)\b/,
];

export function isAmbiguous(text: string, schema: Readonly<Record<string, string>>): boolean {
  const booleans = Object.keys(schema).filter((field) => schema[field] === "boolean");
  const object = objectIn(text);
  if (booleans.length === 0 || object === "") return false;
  const start = text.indexOf(object);
  const end = start + object.length;
  const before = normalise(text.slice(0, start).trim().replace(OPENING_FENCE, ""));
  const after = normalise(text.slice(end).trim().replace(CLOSING_FENCE, ""));
  if ((before === "" || INTRODUCTION.test(before)) && ["", "."].includes(after)) return false;

  const answer = parseJson(object);
  const isApproval = isObject(answer) && booleans.some((field) => answer[field] === true && namesApproval(field));
  return isApproval || DISOWNING.some((pattern) => pattern.test(`${before} ${after}`.trim()));
}

/** Also removes the asterisks of Markdown's emphasis. */
const normalise = (words: string): string =>
  words.toLowerCase().replaceAll("’", "'").replaceAll("*", "").replaceAll(/\s+/g, " ").trim();

const namesApproval = (field: string): boolean =>
  field.split(/[^A-Za-z]+|(?<=[a-z])(?=[A-Z])/).some((word) => APPROVAL_WORD.test(word.toLowerCase()));
