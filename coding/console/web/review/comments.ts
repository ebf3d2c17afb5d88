/** Comments on the lines of a change, and the note that carries them to the coder. */
import { keepStart } from "../../../../shared/core/contract/shorten.ts";
import { reveal } from "../../../../console/web/ui/hidden.ts";
import type { Line } from "./patch.ts";

/** `file` and `row` are positions in the parsed diff, which does not change while its approval waits. */
export type Comment = {
  readonly file: number;
  readonly row: number;
  readonly place: string;
  readonly quote: string;
  readonly text: string;
};
export type Draft = { readonly note: string; readonly comments: readonly Comment[] };

const MAX_QUOTE_LENGTH = 200;

export const placeOf = (path: string, { before, after }: Line): string =>
  `${reveal(path).replaceAll("\n", "\\n")}:${after ?? `${before} (removed line, numbered as before the change)`}`;

export function quoteOf({ text }: Line): string {
  const quote = reveal(text.replace(/\r$/, ""));
  return keepStart(quote, MAX_QUOTE_LENGTH, "…");
}

/** The comments that have text, in the order of the diff. */
export const writtenComments = ({ comments }: Draft): Comment[] =>
  comments.filter(({ text }) => text.trim() !== "").toSorted((a, b) => a.file - b.file || a.row - b.row);

export const noteOf = (draft: Draft): string =>
  [draft.note.trim(), ...writtenComments(draft).map(({ place, quote, text }) => `${place}\n> ${quote}\n${text.trim()}`)]
    .filter((part) => part !== "")
    .join("\n\n");
