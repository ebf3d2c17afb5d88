/**
 * Denials with a long note, such as the comments of a review. The published schema fixes the length of `note`, so the
 * complete text travels in `value`, which a denial does not otherwise use.
 */
import { isObject } from "../../core/contract/json.ts";
import { keepStart } from "../../core/contract/shorten.ts";
import type { Checkpoint, CheckpointResponse } from "./shapes.ts";

/** At three bytes a character, this fits in a request together with the short note. */
export const MAX_LONG_NOTE_LENGTH = 16_000;
export const MAX_NOTE_LENGTH = 2000;

export function denialWith(text: string): CheckpointResponse {
  const note = text.toWellFormed();
  if (note.length <= MAX_NOTE_LENGTH) return { deny: true, note: note || undefined };
  return { deny: true, note: keepStart(note, MAX_NOTE_LENGTH - 1, "…"), value: { fullNote: note } };
}

export function fullNoteOf({ state, answer }: Pick<Checkpoint, "state" | "answer">): string | undefined {
  const full = state === "denied" && isObject(answer?.value) ? answer.value["fullNote"] : undefined;
  return typeof full === "string" ? full : answer?.note;
}
