/** Describes which changed lines ran. The built-in workflows import this file, so it may use only the workflow language. */
import type { CheckLines as WritableLines, FileUse, LineRange } from "./evidence.ts";
import { printable } from "./printable.ts";

/** The same as `Fact` in `evidence-text.ts`, which imports this file. */
type LineFact = { readonly tone: "good" | "warn"; readonly text: string };
type Place = { readonly path: string; readonly ranges?: readonly LineRange[] | undefined };
/** A workflow gets `CheckLines` with lists that it cannot change. */
type CheckLines = Pick<WritableLines, "total" | "ran" | "moreNotMeasured"> & {
  readonly notRun: readonly (Place & { readonly ranges: readonly LineRange[] })[];
  readonly notMeasured: readonly (Place & { readonly use: FileUse })[];
  readonly problems?: readonly string[] | undefined;
};

const MAX_NAMED_FILES = 5;

/** What is known about a file without data, from the most doubtful. */
const USES: readonly (readonly [FileUse, LineFact["tone"], string])[] = [
  ["unnoticed", "warn", "the check still succeeds when this is broken in a scratch copy"],
  ["unread", "warn", "the check never read this, by access times"],
  ["unknown", "warn", "nothing shows whether the check used this"],
  ["read", "good", "this was read during the check, which does not show that it ran"],
  ["loaded", "good", "this was loaded, which does not show that the changed lines ran"],
  ["noticed", "good", "the check fails when this is broken in a scratch copy, but may not run every changed line"],
];

function placeText({ path, ranges = [] }: Place): string {
  const numbers = ranges.map(({ first, last }) => (first === last ? `${first}` : `${first}-${last}`));
  return numbers.length === 0 ? printable(path) : `${printable(path)}:${numbers.join(",")}`;
}

function placesText(places: readonly Place[], limit: number): string {
  const named = places.slice(0, limit).map((place) => placeText(place));
  const more = places.length - named.length;
  return more > 0 ? `${named.join(", ")} and ${more} more ${more === 1 ? "file" : "files"}` : named.join(", ");
}

/** Such as `src/login.ts:40-42,50`. It is empty if every measured line ran. */
export function notRunText({ total, ran, notRun }: CheckLines, limit = MAX_NAMED_FILES): string {
  const ranges = notRun.flatMap((file) => file.ranges);
  const listed = ranges.reduce((sum, { first, last }) => sum + last - first + 1, 0);
  const isCut = listed < total - ran && notRun.length <= limit;
  return `${placesText(notRun, limit)}${isCut ? " and more lines" : ""}`;
}

function countFact(lines: CheckLines): LineFact[] {
  const { total, ran, notMeasured } = lines;
  if (total === 0) return [];
  const which = `${notMeasured.length === 0 ? "changed" : "measured"} ${total === 1 ? "line" : "lines"}`;
  const count = `${ran} of ${total} ${which} ran.`;
  return [
    ran === total ? { tone: "good", text: count } : { tone: "warn", text: `${count} Not run: ${notRunText(lines)}` },
  ];
}

export function lineFacts(lines: CheckLines): LineFact[] {
  const { notMeasured, moreNotMeasured, problems = [] } = lines;
  const facts = countFact(lines);
  const partly = notMeasured.filter(({ ranges }) => ranges !== undefined);
  if (partly.length > 0) {
    const reason = "these lines were not seen to run, but a part of the check was not measured";
    facts.push({ tone: "warn", text: `Not measured: ${placesText(partly, MAX_NAMED_FILES)} (${reason})` });
  }
  for (const [use, tone, reason] of USES) {
    const files = notMeasured.filter((file) => file.use === use && file.ranges === undefined);
    if (files.length > 0) facts.push({ tone, text: `Not measured: ${placesText(files, MAX_NAMED_FILES)} (${reason})` });
  }
  if (moreNotMeasured > 0) facts.push({ tone: "warn", text: `Not measured: ${moreNotMeasured} more files` });
  for (const problem of problems)
    facts.push({ tone: "warn", text: `Could not measure lines: ${printable(problem, 400)}` });
  return facts;
}
