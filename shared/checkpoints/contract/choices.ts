/**
 * A workflow's checkpoint with `choices`. Approving picks one, by default the first. Denying with a note sends that
 * note, and denying without one means stop. It has no schema, so that any client can answer it.
 */
import { isObject } from "../../core/contract/json.ts";

type Chosen = { approved: boolean; choice?: string; note?: string; edited?: true };

/** Reads the choices from the input of a step, or from the details of an approval that the workflow host wrote. */
export function choicesIn(record: unknown): string[] | undefined {
  const choices = isObject(record) ? record["choices"] : undefined;
  return Array.isArray(choices) && choices.length > 0 ? choices.map(String) : undefined;
}

/** Returns what the workflow gets for an approval with `value`, or undefined if that is not a clear answer. */
export function chosen(choices: readonly string[], value: unknown): Chosen | undefined {
  const fields = value ?? { approved: true };
  if (!isObject(fields)) return undefined;
  const { approved, choice, note, edited, ...others } = fields;
  if (Object.keys(others).length > 0 || (note !== undefined && typeof note !== "string")) return undefined;
  const noted = note === undefined ? {} : { note };
  if (edited !== undefined)
    return edited === true && approved === false && choice === undefined ? { approved, edited, ...noted } : undefined;
  if (approved === false) return choice === undefined ? { approved, ...noted } : undefined;
  if (approved !== true && (approved !== undefined || choice === undefined)) return undefined;
  const picked = choice === undefined ? choices[0] : choices.find((each) => each === choice);
  return picked === undefined ? undefined : { approved: true, choice: picked, ...noted };
}

export const listChoices = (choices: readonly string[]): string =>
  choices.map((choice) => JSON.stringify(choice)).join(", ");
