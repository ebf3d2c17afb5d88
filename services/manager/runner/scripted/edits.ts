/** The edits that a user can dictate to the scripted agent, which has no model to work them out. */

export type Edit = {
  readonly file: string;
  /** Returns the file's new text, or undefined if the text to replace is not in it exactly once. */
  readonly apply: (text: string) => string | undefined;
};

/** Matches `In cart.js, replace "price" with "price * quantity"` at the end of a line. */
const REPLACE = /\bIn (\S+), replace "(.+?)" with "(.*)"\.?$/;
/** Matches `Append to cart.js: export const TAX = 0.2;` at the end of a line. */
const APPEND = /\bAppend to (\S+): (.+)$/;
/** Starts the paragraph with the user's note in a prompt for another round. See `coding/workflows/do/prompts.ts`. */
const NOTE_START = "The user writes: ";
/** Starts a prompt for another round. The rest of such a prompt quotes the output of tests and hooks. */
const REVISION_START = "Your change needs more work";

export const appendLine = (file: string, line: string): Edit => ({ file, apply: (text) => `${text}${line}\n` });

function replaceOnce(file: string, from: string, to: string): Edit {
  const apply = (text: string): string | undefined => {
    const parts = text.split(from);
    return parts.length === 2 ? parts.join(to) : undefined;
  };
  return { file, apply };
}

function editOf(line: string): Edit[] {
  const [, appendedFile, appended] = APPEND.exec(line) ?? [];
  if (appendedFile !== undefined && appended !== undefined) return [appendLine(appendedFile, appended)];
  const [, file, from, to] = REPLACE.exec(line) ?? [];
  return file !== undefined && from !== undefined && to !== undefined ? [replaceOnce(file, from, to)] : [];
}

/**
 * Returns the edits in the first paragraph of a task, or in the user's note about a change. Other paragraphs can quote
 * earlier tasks, whose edits must not be made again.
 */
export function dictatedEdits(prompt: string): Edit[] {
  const paragraphs = prompt.split("\n\n");
  const request = prompt.startsWith(REVISION_START)
    ? paragraphs.findLast((paragraph) => paragraph.startsWith(NOTE_START))
    : paragraphs[0];
  return (request ?? "").split("\n").flatMap((line) => editOf(line.trim()));
}
