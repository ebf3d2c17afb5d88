/**
 * Remembers where a turn's prompt and tools used words that could be read as a provider's error. A program's error can
 * repeat such text, and a sender must not be able to pause the agent with it.
 */

/** The words beside a phrase that must match too, before an error counts as repeating it. */
const NEIGHBOURS = 2;
const EXCERPT_MARGIN = 80;
const MAX_EXCERPTS = 2000;

/** Ignores case, punctuation and JSON's escapes, which change when a text is quoted. */
const wordsOf = (text: string): string[] =>
  text
    .replaceAll(/\\+[nrt]/g, " ")
    .toLowerCase()
    .match(/[\p{L}\p{N}]+/gu) ?? [];
const joined = (words: readonly string[]): string => ` ${words.join(" ")} `;

export class SuppliedText {
  readonly #phrases: RegExp;
  readonly #excerpts = new Set<string>();
  #isIncomplete = false;

  /** `phrases` needs the flag `g`. */
  constructor(phrases: RegExp) {
    this.#phrases = phrases;
  }

  add(text: string): void {
    for (const { 0: phrase, index } of text.matchAll(this.#phrases)) {
      this.#isIncomplete ||= this.#excerpts.size >= MAX_EXCERPTS;
      if (this.#isIncomplete) return;
      const excerpt = text.slice(Math.max(0, index - EXCERPT_MARGIN), index + phrase.length + EXCERPT_MARGIN);
      this.#excerpts.add(joined(wordsOf(excerpt)));
    }
  }

  /** Removes the phrases that `message` repeats together with their neighbouring words. */
  withoutQuotations(message: string): string {
    return message.replaceAll(this.#phrases, (phrase: string, index: number) => {
      const end = index + phrase.length;
      const before = wordsOf(message.slice(Math.max(0, index - EXCERPT_MARGIN), index)).slice(-NEIGHBOURS);
      const after = wordsOf(message.slice(end, end + EXCERPT_MARGIN)).slice(0, NEIGHBOURS);
      const own = wordsOf(phrase);
      const words = [...before, ...own, ...after];
      const length = own.length + NEIGHBOURS;
      const starts = Array.from({ length: Math.max(0, words.length - length + 1) }, (_, start) => start);
      return starts.some((start) => this.#has(words.slice(start, start + length))) ? "" : phrase;
    });
  }

  /** Removes every phrase that may have been supplied, in whatever sentence. */
  withoutPhrases(message: string): string {
    return message.replaceAll(this.#phrases, (phrase) =>
      this.#isIncomplete || this.#has(wordsOf(phrase)) ? "" : phrase,
    );
  }

  #has(words: readonly string[]): boolean {
    const wanted = joined(words);
    for (const excerpt of this.#excerpts) if (excerpt.includes(wanted)) return true;
    return false;
  }
}
