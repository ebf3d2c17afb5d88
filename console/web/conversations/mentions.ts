/** Finds the mention that is being typed, and the names that complete it. */

export type Candidate = { readonly name: string; readonly label: string; readonly role?: string | undefined };

const MAX_SHOWN = 8;
/** The SDK sees a mention only at the start of a word, so not in an address such as a@b. */
const TYPED = /(?<![\p{L}\p{N}_@.-])@([\p{L}\p{N}_-]{0,128})$/u;
const REST = /^[\p{L}\p{N}_-]* ?/u;

/** The text between an `@` and the caret. */
export const typedMention = (text: string, caret: number): string | undefined =>
  TYPED.exec(text.slice(Math.max(0, caret - 132), caret))?.[1];

/** Names that start with the typed text come before those that only contain it. */
export function completionsOf(typed: string, candidates: readonly Candidate[]): Candidate[] {
  const fold = (name: string): string => name.toLowerCase().replaceAll("-", "_");
  const position = ({ name }: Candidate): number => fold(name).indexOf(fold(typed));
  return [...new Map(candidates.map((candidate) => [candidate.name.toLowerCase(), candidate])).values()]
    .filter((candidate) => position(candidate) >= 0)
    .toSorted((a, b) => Math.sign(position(a)) - Math.sign(position(b)) || a.name.localeCompare(b.name))
    .slice(0, MAX_SHOWN);
}

/** Replaces the mention at the caret. */
export function complete(text: string, caret: number, name: string): { text: string; caret: number } {
  const start = `${text.slice(0, caret - (typedMention(text, caret)?.length ?? 0))}${name} `;
  return { text: start + text.slice(caret).replace(REST, ""), caret: start.length };
}
