/** What a turn adds to its round for the model to read, and the form that the answer must have. */
import type { LanguageModelV4CallOptions } from "@ai-sdk/provider";
import type { InputStep, Step } from "../../../../../shared/requests/contract/conversations.ts";
import { answerInText } from "../../answers/text-answer.ts";
import { withoutReasoning } from "../../answers/without-reasoning.ts";
import { describeAnswer, describeLastAttempt } from "../../prompts/schema-text.ts";
import type { PlainMessage, TurnAccess } from "../driver.ts";
import { fileOfPart } from "./files.ts";
import { callsOf, textOf } from "./messages.ts";

const JSON_TYPES: Readonly<Record<string, string>> = { record: "object" };

/** Returns nothing if the round only continues, as after a crash. */
export function inputsOf(text: string, message: PlainMessage, turn: TurnAccess, stored: readonly Step[]): InputStep[] {
  const { schema, lastAttempt } = message;
  const correction = lastAttempt === undefined ? [] : [describeLastAttempt(lastAttempt)];
  const form = schema === undefined ? [] : [`Answer with only ${describeAnswer(message)}.`];
  if (stored.length === 0) {
    const files = [...turn.files.map(fileOfPart), ...message.files.map(({ name, path }) => ({ name, path }))];
    return [{ kind: "input", text: [text, ...correction, ...form].join("\n\n"), ...(files.length > 0 && { files }) }];
  }
  const last = stored.at(-1);
  if (lastAttempt === undefined || last?.kind !== "model" || callsOf(last).length > 0) return [];
  // The runner can have stopped after the better answer was stored.
  const { status } = answerInText(withoutReasoning(textOf(last), true), message, { lastProblem: lastAttempt });
  return status === "answered" ? [] : [{ kind: "input", text: [...correction, ...form].join(" ") }];
}

/**
 * The provider enforces the form only when the model answers again. Several providers cannot combine that with tools, which
 * the first answer may need, and some do not have it at all.
 */
export function responseFormatOf(
  { schema, jsonSchema, lastAttempt }: PlainMessage,
  steps: readonly Step[],
): LanguageModelV4CallOptions["responseFormat"] {
  const hasAnswered = steps.some((step) => step.kind === "model" && callsOf(step).length === 0);
  if (schema === undefined || lastAttempt === undefined || !hasAnswered) return undefined;
  const properties = Object.entries(schema).map(([name, type]) => [name, { type: JSON_TYPES[type] ?? type }] as const);
  const ofFields = { type: "object", properties: Object.fromEntries(properties), required: Object.keys(schema) };
  return { type: "json", schema: jsonSchema ?? ofFields };
}
