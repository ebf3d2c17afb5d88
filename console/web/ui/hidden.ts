/** Finds the characters that are invisible, look like a space, reorder text, or stand for bytes that are not UTF-8. */

const HIDDEN = /((?![\n\t ])[\p{Cc}\p{Cf}\p{Cs}\p{Z}\p{Default_Ignorable_Code_Point}\u2800\ufffd])/u;

/** The parts at odd positions are escapes, such as `\u{202e}`, that replace one hidden character each. */
export const splitHidden = (text: string): string[] =>
  text.split(HIDDEN).map((part, index) => (index % 2 === 0 ? part : `\\u{${part.codePointAt(0)?.toString(16)}}`));

export const reveal = (text: string): string => splitHidden(text).join("");

export const hasHidden = (text: string): boolean => HIDDEN.test(text);
