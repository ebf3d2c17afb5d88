/** Turns a forge's issue into a task of a plan. */
import type { PlanTask } from "../../../shared/changes/contract/plan.ts";

type Issue = { readonly number: number; readonly title: string; readonly body: string };

/** `depends on` or `blocked by` anywhere, or `after` at the start of a line. */
const DEPENDENCY_WORDS = /\bdepends on|\bblocked by|^after/;
/** What may come before an issue's number: punctuation, line breaks, `and`, and the `- [ ]` of a list. */
const SEPARATOR = /[\s,:*&-]|and|\[[ x]\]/;
/** `Depends on #3 and #4`, or `Blocked by:` above a list of issues. */
const DEPENDENCIES = new RegExp(`(?:${DEPENDENCY_WORDS.source})(?:(?:${SEPARATOR.source})*#\\d+)+`, "gim");
/** The `3` of `#3`. */
const NUMBER = /\d+/g;

export function taskOfIssue({ number, title, body }: Issue): PlanTask {
  const phrases = body.match(DEPENDENCIES) ?? [];
  const after = phrases.flatMap((phrase) => phrase.match(NUMBER) ?? []);
  return { id: String(number), text: `${title}\n\n${body}`.trim(), check: "", after };
}
