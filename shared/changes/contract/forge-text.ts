/**
 * Keeps a forge from acting on text that an agent wrote. The built-in workflows import this file, so it may use only the
 * workflow language.
 */

/** Both forges ignore a negation before these, so "does not fix #7" closes that issue too. */
const CLOSING_WORD = /\b(?:close[sd]?|fix(?:e[sd])?|resolve[sd]?|reopen(?:s|ed)?)/;
/** Spaces and Markdown that a forge skips, as in `**Fixes:** [#7]`. */
const SEPARATOR = /[\s:*_~`([<>]{1,20}/;
/** `#7`, `!7`, `GH-7`, `acme/shop#7`, or the start of an address that ends in `/issues/7`. */
const ISSUE = /[#!]\d+|GH-\d+|[\w.-]{1,100}\/[\w.-]{1,100}[#!]\d+|https?:\/\/\S{1,300}?\/(?:issues|pulls?)\/\d+/;
const CLOSING_PHRASE = new RegExp(`(${CLOSING_WORD.source})(${SEPARATOR.source})(${ISSUE.source})`, "gi");

/** Each has two groups, which are the first character of the markup and the second. */
const MARKUP = [
  // `@ada`, but not `ada@example.com`
  /((?:^|[^a-z0-9])@)(\w)/gi,
  // `<img` or `<!--`
  /(<)([a-z/!?])/gi,
  // `![text](address)`
  /(!)(\[)/g,
];
/** It breaks the markup in prose and in code alike, where an escape such as `&lt;` would be shown as it is. */
const ZERO_WIDTH_SPACE = "\u200B";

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

/** Keeps mentions, HTML and images as plain text. */
export function withoutMarkup(text: string): string {
  return MARKUP.reduce((result, pattern) => result.replace(pattern, `$1${ZERO_WIDTH_SPACE}$2`), text);
}

/** A quotation ends whatever its text leaves open, such as a code block. */
export function asQuotation(text: string): string {
  const lines = text.trim().split(/\r\n|\r|\n/);
  return text.trim() === "" ? "" : lines.map((line) => `> ${line}`).join("\n");
}

/** Quotes an agent's text for a pull request or a comment. It then notifies nobody, and closes no issue. */
export function quoteForForge(text: string): string {
  return asQuotation(withoutMarkup(withoutClosing(text)));
}
