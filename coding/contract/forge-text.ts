/**
 * Keeps an agent's text from closing an issue. The built-in workflows import this file, so it may use only the
 * workflow language.
 */

/** Both forges ignore a negation before these, so "does not fix #7" closes that issue too. */
const CLOSING_WORD = /\b(?:close[sd]?|fix(?:e[sd])?|resolve[sd]?|reopen(?:s|ed)?)/;
/** Spaces and Markdown that a forge skips, as in `**Fixes:** [#7]`. */
const SEPARATOR = /[\s:*_~`([<>]{1,20}/;
/** `#7`, `!7`, `GH-7`, `acme/shop#7`, or the start of an address that ends in `/issues/7`. */
const ISSUE = /[#!]\d+|GH-\d+|[\w.-]{1,100}\/[\w.-]{1,100}[#!]\d+|https?:\/\/\S{1,300}?\/(?:issues|pulls?)\/\d+/;
const CLOSING_PHRASE = new RegExp(`(${CLOSING_WORD.source})(${SEPARATOR.source})(${ISSUE.source})`, "gi");

/** Returns the issues that a text would close, as it names them, such as `#7`. */
export function closedIssues(text: string): string[] {
  return Array.from(text.matchAll(CLOSING_PHRASE), (match) => match[3] ?? "");
}

/** Turns "fixes #7" into "fixes issue #7", which closes nothing, unless that issue is in `allowed`. */
export function withoutClosing(text: string, allowed: readonly string[] = []): string {
  return text.replace(CLOSING_PHRASE, (phrase: string, word: string, separator: string, issue: string) =>
    allowed.includes(issue) ? phrase : `${word} issue${separator}${issue}`,
  );
}

/** A quotation ends whatever its text leaves open, such as a code block. */
export function asQuotation(text: string): string {
  const lines = text.trim().split(/\r\n|\r|\n/);
  return text.trim() === "" ? "" : lines.map((line) => `> ${line}`).join("\n");
}
