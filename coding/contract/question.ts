/** The text of the approval with which a checkpoint asks a person. */
import { describeChange } from "./change-summary.ts";
import { describeEvidence } from "./evidence-text.ts";
import { Verdict } from "./review.ts";
import { Change } from "./workspace.ts";
import { MAX_PROMPT_LENGTH } from "../../shared/checkpoints/contract/shapes.ts";
import { isObject } from "../../shared/core/contract/json.ts";
import { keepStart } from "../../shared/core/contract/shorten.ts";
import { printable } from "./printable.ts";

export type Question = { readonly prompt: string; readonly change?: Change; readonly review?: Verdict };

/** The evidence leaves this much room for the prompt. */
const MIN_PROMPT_LENGTH = 600;

/** Reads the input of a `checkpoint` step. */
export function questionIn(input: unknown): Question {
  const { prompt, change, review } = isObject(input) ? input : {};
  const [parsed, verdict] = [Change.safeParse(change).data, Verdict.safeParse(review).data];
  return {
    prompt: typeof prompt === "string" ? prompt : "",
    ...(parsed && { change: parsed }),
    ...(verdict && { review: verdict }),
  };
}

/** Returns what follows the prompt: the evidence, and then the change, by which clients recognise the question. */
export function questionSummary({ prompt, change, review }: Question): string {
  const ending = change === undefined ? "" : `\n\n${describeChange(change)}`;
  const target = change?.target === undefined ? [] : [`Target branch: ${printable(change.target)}`];
  const lines = [...describeEvidence(change?.evidence, review), ...target];
  if (lines.length === 0) return ending;
  // The longest lines are shortened, so that none is dropped.
  const room = MAX_PROMPT_LENGTH - MIN_PROMPT_LENGTH - ending.length;
  const cutTo = (width: number): string => lines.map((line) => keepStart(line, width, "…")).join("\n");
  let width = Math.max(...lines.map((line) => line.length));
  while (width > 0 && cutTo(width).length > room) width -= 1;
  return `${prompt.includes("\n") ? "\n\n" : "\n"}${cutTo(width)}${ending}`;
}

/** The text with which a checkpoint's prompt ends, if the checkpoint is about a change. */
export function changeTextIn(input: unknown): string | undefined {
  const { change } = questionIn(input);
  return change && describeChange(change).toWellFormed();
}
