/**
 * Decides whether the words around an object could contradict its yes or no, as in `I cannot answer {"approved": true}`.
 *
 * A false approval can land a change, so an approval counts only beside words that are known to be harmless. Any other
 * answer counts unless the words are known to disown it, because models often explain their answers.
 */
import { MAX_DEPTH } from "../../../../shared/core/contract/canonical.ts";
import { isObject } from "../../../../shared/core/contract/json.ts";
import type { AnswerForm } from "../../../../shared/requests/contract/answer-schema.ts";

/** The lines such as "```json" and "```" around an object. */
const OPENING_FENCE = /(?:(?<!`)`{3,}|(?<!~)~{3,}) ?\w*$/;
const CLOSING_FENCE = /^(?:`{3,}|~{3,})/;
/** What reasoning models put around their answer, and a block of reasoning that is empty. */
const HARMLESS_TAGS =
  /<\/?(?:answer|output)>|<\|(?:(?:begin|end)_of_(?:solution|box)|(?:start|end)_response|return|end)\|>|<think>\s*<\/think>/gi;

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

type Words = { readonly before: string; readonly after: string };

/** `answer` matches the schema. The words do not include the reasoning that the text starts with. */
export function isAmbiguous(answer: object, words: Words, form: AnswerForm): boolean {
  if (form.jsonSchema === undefined && !Object.values(form.schema ?? {}).includes("boolean")) return false;
  const before = normalise(words.before.replaceAll(HARMLESS_TAGS, "").trim().replace(OPENING_FENCE, ""));
  const after = normalise(words.after.replaceAll(HARMLESS_TAGS, "").trim().replace(CLOSING_FENCE, ""));
  if ((before === "" || INTRODUCTION.test(before)) && ["", "."].includes(after)) return false;
  return isApproval(answer, form) || DISOWNING.some((pattern) => pattern.test(`${before} ${after}`.trim()));
}

export function isApproval(answer: unknown, { schema = {}, jsonSchema }: AnswerForm): boolean {
  if (!isObject(answer)) return false;
  if (jsonSchema !== undefined) return hasApproval(answer, 0);
  return Object.keys(schema).some((field) => answer[field] === true && namesApproval(field));
}

/** With a JSON Schema, an approval can also be nested, or one of several choices, as in `{"verdict": "approve"}`. */
function hasApproval(value: unknown, depth: number): boolean {
  if (typeof value === "string") return /^\w+$/.test(value) && APPROVAL_WORD.test(value.toLowerCase());
  if (typeof value !== "object" || value === null || depth > MAX_DEPTH) return false;
  return Object.entries(value).some(([field, member]) =>
    member === true ? namesApproval(field) : hasApproval(member, depth + 1),
  );
}

/** Also removes the asterisks of Markdown's emphasis. */
const normalise = (words: string): string =>
  words.toLowerCase().replaceAll("’", "'").replaceAll("*", "").replaceAll(/\s+/g, " ").trim();

const namesApproval = (field: string): boolean =>
  field.split(/[^A-Za-z]+|(?<=[a-z])(?=[A-Z])/).some((word) => APPROVAL_WORD.test(word.toLowerCase()));
