/**
 * Gives a model other people's text after a label: one line directly, and several as a Markdown quotation.
 *
 * Invariants
 * 1. The text starts no line, because each starts with the label or with `>`. So it has no end marker to imitate.
 * 2. Nothing in it makes the agent program attach a file or a skill.
 */

/** `code` is a workflow's or a repository's text, in which `<` is too common to escape everywhere. */
export type TextKind = "message" | "code";
export type Quotation = { readonly text: string; readonly hasEscapes: boolean };

/** For a text whose last line is a question. That line has the label, and the lines before it are quoted above it. */
export const QUESTION_LABEL = "Question";

/**
 * Agent programs replace `@path` in a prompt with that file, without asking. This has the further characters that a program
 * treats like that, or is false if it expands nothing.
 */
export type Expands = string | false;

/** Invisible characters other than line feeds and tabs, which include all other line breaks, and what looks like an escape. */
const MISLEADING = /(?![\n\t])[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]|\\(?=u[\da-f]{4})/u;

/** Persian and Indic words, and emoji such as families, need a single joiner or non-joiner between two of their characters. */
const JOINER = /(?<=(?!\p{ASCII})[\p{L}\p{M}\p{Emoji}])[\u200c\u200d](?!\p{ASCII}(?<=\S))(?!\p{Cf})/u;

/** The start of a tag in which an agent program wraps its own words, or with which a chat template starts a turn. */
const TAGS: Readonly<Record<TextKind, RegExp>> = {
  message: /<(?![\s=])|\[(?=\/?(?:INST|SYSTEM_PROMPT)\])/u,
  code: /<(?=[|｜]|\/?(?:s>|sys>|system|(?:start|end)_of_turn))|\[(?=\/?(?:INST|SYSTEM_PROMPT)\])/u,
};

export const escapeAsJson = (text: string): string =>
  text
    .split("")
    .map((unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`)
    .join("");

/** For a JSON value. */
export const escapeMentions = (text: string, expands: Expands): string =>
  expands === false ? text : text.replace(new RegExp(`[@${expands}]`, "g"), escapeAsJson);

export function quote(label: string, text: string, kind: TextKind, expands: Expands = ""): Quotation {
  const mentions = expands === false ? [] : [`[@${expands}](?=\\S)`];
  const patterns = [`(?!${JOINER.source})(?:${MISLEADING.source})`, TAGS[kind].source, ...mentions];
  const special = new RegExp(patterns.join("|"), "giu");
  const plain = text.replaceAll("\r\n", "\n");
  // No program expands an `@` directly after an ASCII letter or digit, as in an e-mail address.
  const isInWord = (index: number): boolean => /^[A-Za-z\d]@/.test(plain.slice(Math.max(0, index - 1), index + 1));
  const safe = plain.replace(special, (match, index: number) => (isInWord(index) ? match : escapeAsJson(match)));
  const hasEscapes = safe !== plain;
  // Small models tend to repeat a quotation instead of answering it.
  if (!safe.includes("\n")) return { text: `${label}: ${safe}`, hasEscapes };
  if (label !== QUESTION_LABEL) return { text: `${label}:\n${quoteLines(safe)}`, hasEscapes };
  const lines = safe.trimEnd().split("\n");
  const question = `${label}: ${lines.pop() ?? ""}`;
  const context = lines.join("\n").trimEnd();
  return { text: context === "" ? question : `${quoteLines(context)}\n\n${question}`, hasEscapes };
}

const quoteLines = (text: string): string =>
  text
    .split("\n")
    .map((line) => (line === "" ? ">" : `> ${line}`))
    .join("\n");
