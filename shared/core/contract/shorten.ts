/**
 * Shortens text without cutting a character in half.
 *
 * Lengths are in UTF-16 code units, like `String.length`. An emoji takes two, and `String.slice` can keep only one of
 * them, which canonical JSON and the workflow journal reject. These functions leave such a character out, and replace
 * any half that was already in the text with U+FFFD, so their result is always valid Unicode.
 *
 * The built-in workflows import this file, so it may use only what the workflow language has.
 */

/** Returns at most the first `maxLength` units of `text`. If that is not all of it, `mark` is added after them. */
export function keepStart(text: string, maxLength: number, mark = ""): string {
  if (text.length <= maxLength) return text.toWellFormed();
  const cut = Math.max(0, Math.floor(maxLength));
  const end = isInsideCharacter(text, cut) ? cut - 1 : cut;
  return text.slice(0, end).toWellFormed() + mark;
}

/** Returns at most the last `maxLength` units of `text`. If that is not all of it, `mark` is added before them. */
export function keepEnd(text: string, maxLength: number, mark = ""): string {
  if (text.length <= maxLength) return text.toWellFormed();
  const cut = text.length - Math.floor(maxLength);
  const start = isInsideCharacter(text, cut) ? cut + 1 : cut;
  return mark + text.slice(start).toWellFormed();
}

const MAX_SINGLE_UNIT = 0xffff;

/** Whether the units before and at `index` are the two halves of one character. */
function isInsideCharacter(text: string, index: number): boolean {
  return (text.codePointAt(index - 1) ?? 0) > MAX_SINGLE_UNIT;
}
