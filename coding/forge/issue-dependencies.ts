/** Reads which issues an issue says that it depends on. */
import { keepStart } from "../../shared/core/contract/shorten.ts";
import type { Issue } from "../contract/forge.ts";

/** `depends on` or `blocked by` anywhere, or `after` or `Dependencies:` at the start of a line. */
const DEPENDENCY_WORDS = /\bdepends on|\bblocked by|^after|^[#*\s]{0,9}dependencies\b/;
/** What may come before an issue's number: punctuation, line breaks, `and`, `issue`, and the `- [ ]` of a list. */
const SEPARATOR = /[\s,:*&-]|and|issues?|\[[ x]\]/;
/** The `(store)` of `#12 (store)`, or in a list, the rest of the line of `- #12 Add the store`. */
const EXPLANATION = /\s?\([^()#\n]{0,200}\)|(?<=^\s{0,9}[-*]\s(?:\[[ x]\]\s)?#\d{1,9})\s[^#\n]{0,200}$/;
/** `Depends on #3 (the store) and #4`, or `Blocked by:` above a list of issues. */
const DEPENDENCIES = new RegExp(
  `(?:${DEPENDENCY_WORDS.source})(?:(?:${SEPARATOR.source}){0,40}#\\d+(?:${EXPLANATION.source})?)+`,
  "gim",
);
/** The `3` of `#3`. */
const NUMBER = /(?<=#)\d+/g;
/** An order in other words, such as `requires #3`, `blocks #4` or `depends on acme/other#5`, to the sentence's end. */
const OTHER_ORDER =
  /\b(?:depends? on|blocked by|blocks|requires|needs|after|before|once|prerequisites?)\b(?:[^.\n]|\.(?=\S)){0,300}/gi;
/** `#3`, `acme/other#3`, or the end of an issue's address. */
const ANY_ISSUE = /(?<repository>\w?)#(?<number>\d+)|\/(?:issues|pulls?)\/\d+/g;
const MAX_QUOTE_LENGTH = 100;

/** `unread` has the phrases that seem to order it against other issues than `numbers`. */
export function dependenciesOfIssue(issue: Pick<Issue, "body" | "url">): { numbers: number[]; unread: string[] } {
  const body = withShortReferences(issue);
  const phrases = body.match(DEPENDENCIES) ?? [];
  const numbers = new Set(phrases.flatMap((phrase) => phrase.match(NUMBER) ?? []).map(Number));
  const namesAnother = (phrase: string): boolean =>
    [...phrase.matchAll(ANY_ISSUE)].some(
      ({ groups }) => groups?.["repository"] !== "" || !numbers.has(Number(groups["number"])),
    );
  const unread = (body.match(OTHER_ORDER) ?? []).filter(namesAnother);
  return { numbers: [...numbers], unread: unread.map((phrase) => keepStart(phrase.trim(), MAX_QUOTE_LENGTH, "...")) };
}

/** Turns the address of an issue in the same repository into `#3`. */
function withShortReferences({ body, url }: Pick<Issue, "body" | "url">): string {
  const prefix = url.slice(0, url.lastIndexOf("/") + 1);
  return prefix === "" ? body : body.replaceAll(prefix, "#");
}
