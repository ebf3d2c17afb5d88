/** Finds the answer in a model's final text. Models often write the object there, instead of calling `cotal_answer`. */
import { isDeepStrictEqual } from "node:util";
import { toCotalError } from "../../../../shared/core/contract/errors.ts";
import { answerMismatch } from "../../../../shared/requests/contract/answer-check.ts";
import type { AnswerForm } from "../../../../shared/requests/contract/answer-schema.ts";
import type { TurnOutcome } from "../control/protocol.ts";
import { isAmbiguous, isApproval } from "./ambiguity.ts";
import { parseAnswer } from "./answers.ts";
import { type ObjectInText, piecesOf } from "./text-pieces.ts";

export type TextAnswer = Extract<TurnOutcome, { status: "answered" }> | Unanswered;
/** `isDoubt` is set if the text may well have a right answer. */
type Unanswered = { readonly status: "unanswered"; readonly note: string; readonly isDoubt?: boolean };

type Earlier = {
  /** The note for the agent's previous answer to this question. */
  readonly lastProblem?: string | undefined;
  /** Why the turn's last call of `cotal_answer` was refused. */
  readonly refusal?: string | undefined;
};

/** Each object is checked against the schema, which can be slow. */
const MAX_OBJECTS = 32;

/** The notes name no tool, because not every agent has one. */
const Doubt = {
  OtherText: "the answer is ambiguous, because it has other text besides the object; give only the object",
  SeveralObjects: "the answer is ambiguous, because it has more than one object; give only one",
  LoneTag: "the answer is ambiguous, because it has text and a closing tag before the object; give only the object",
  Copy: "the answer only repeats the schema; give each field its real value",
} as const;

const unanswered = (note: string): Unanswered => ({ status: "unanswered", note });
const doubt = (note: string): Unanswered => ({ status: "unanswered", note, isDoubt: true });

export function answerInText(text: string, form: AnswerForm, { lastProblem, refusal }: Earlier = {}): TextAnswer {
  const { start, objects: all, beforeLoneTag } = piecesOf(text);
  const objects = withoutAsides(all, form);
  if (objects.length > MAX_OBJECTS) return doubt(Doubt.SeveralObjects);
  const matches = ({ value }: ObjectInText): boolean =>
    value !== undefined && answerMismatch(value, form) === undefined;
  const object = objects.find(matches) ?? objects.at(-1);
  if (object === undefined) return unanswered(refusal ?? "the answer has no JSON object");

  let value: ReturnType<typeof parseAnswer>;
  try {
    value = parseAnswer(text.slice(object.start, object.end), form);
  } catch (thrown) {
    return unanswered(toCotalError(thrown).message);
  }
  const mayReplaceIt = (other: ObjectInText): boolean =>
    !isDeepStrictEqual(other.value, value) &&
    (other.value === undefined || sharesField(other, value) || matches(other));
  if (objects.slice(objects.indexOf(object) + 1).some(mayReplaceIt)) return doubt(Doubt.SeveralObjects);
  const around = { before: text.slice(start, object.start), after: text.slice(object.end) };
  if (isAmbiguous(value, around, form)) return doubt(Doubt.OtherText);

  // A lone tag can also be a quotation from the change under review, so an approval after one must be given twice.
  if (beforeLoneTag !== undefined && isApproval(value, form)) {
    const differs = (other: ObjectInText): boolean => sharesField(other, value) && !isApproval(other.value, form);
    if (lastProblem !== Doubt.LoneTag || beforeLoneTag.some(differs)) return doubt(Doubt.LoneTag);
  }
  // `{"type":"string"}` can be the real answer, which the agent then repeats.
  const mayBeReal = form.jsonSchema === undefined && lastProblem === Doubt.Copy;
  return isCopy(value, form) && !mayBeReal ? doubt(Doubt.Copy) : { status: "answered", value };
}

/** Leaves out empty objects, as in code, and quotations of the schema, unless there is nothing else. */
function withoutAsides(objects: readonly ObjectInText[], form: AnswerForm): readonly ObjectInText[] {
  const others = objects.filter(({ value }) => value === undefined || !(isEmpty(value) || isCopy(value, form)));
  return others.length > 0 ? others : objects.slice(-1);
}

const isEmpty = (value: object): boolean => Object.keys(value).length === 0;

const isCopy = (value: object, { schema, jsonSchema }: AnswerForm): boolean =>
  !isEmpty(value) && isDeepStrictEqual(value, jsonSchema ?? schema);

const sharesField = ({ value = {} }: ObjectInText, answer: object): boolean =>
  Object.keys(value).some((field) => Object.hasOwn(answer, field));
