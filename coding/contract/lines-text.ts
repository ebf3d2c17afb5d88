/** Describes which changed lines ran. The built-in workflows import this file, so it may use only the workflow language. */
import type { CheckLines as WritableLines, FileUse, LineRange } from "./evidence.ts";
import { printable } from "./printable.ts";

/** The same as `Fact` in `evidence-text.ts`, which imports this file. */
type LineFact = { readonly tone: "good" | "warn"; readonly text: string };
type Place = { readonly path: string; readonly ranges?: readonly LineRange[] | undefined };
/** A workflow gets `CheckLines` with lists that it cannot change. */
type CheckLines = Pick<WritableLines, "total" | "ran" | "moreNotMeasured"> & {
  readonly notRun: readonly (Place & { readonly ranges: readonly LineRange[] })[];
  readonly notMeasured: readonly (Place & { readonly use: FileUse; readonly noTestLoads?: boolean | undefined })[];
  readonly withoutBranches?: readonly string[] | undefined;
  readonly problems?: readonly string[] | undefined;
};

const MAX_NAMED_FILES = 5;
const UNSEEN = "these lines were not seen to run, but a part of the check was not measured";
const PARTLY_SEEN = "these lines were reached, but it is not known whether all their branches ran";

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

/** Selects the lines of which a part ran, or the others. */
function selectRanges(places: readonly Place[], partly: boolean): Place[] {
  return places
    .map(({ path, ranges = [] }) => ({ path, ranges: ranges.filter((range) => (range.partly === true) === partly) }))
    .filter(({ ranges }) => ranges.length > 0);
}

/** Names what the tests left out, as in `Not run: src/login.ts:40-42,50`. It is empty if they left out nothing. */
export function untestedTexts({ total, ran, notRun, notMeasured }: CheckLines, limit = MAX_NAMED_FILES): string[] {
  const notLoaded = notMeasured.filter(({ noTestLoads }) => noTestLoads === true);
  const groups = [
    { label: "Not run", places: selectRanges(notRun, false) },
    { label: "Partly ran", places: selectRanges(notRun, true) },
    { label: `No test loads ${notLoaded.length === 1 ? "this file" : "these files"}`, places: notLoaded },
  ];
  const texts = groups
    .filter(({ places }) => places.length > 0)
    .map(({ label, places }) => `${label}: ${placesText(places, limit)}`);

  const ranges = notRun.flatMap((file) => file.ranges);
  const unlisted = total - ran - ranges.reduce((sum, { first, last }) => sum + last - first + 1, 0);
  return unlisted > 0 ? [...texts, `Not listed: ${unlisted} more ${unlisted === 1 ? "line" : "lines"}`] : texts;
}

/** The count shares its line with the first thing that the tests left out, so that it is not read alone. */
function countFacts(lines: CheckLines): LineFact[] {
  const { total, ran, notRun, notMeasured } = lines;
  const untested = untestedTexts(lines);
  const warnings = untested.map((text): LineFact => ({ tone: "warn", text }));
  if (total === 0) return warnings;
  const which = `${notMeasured.length === 0 ? "changed" : "measured"} ${total === 1 ? "line" : "lines"}`;
  const count = `${ran} of ${total} ${which} ran${selectRanges(notRun, true).length > 0 ? " completely" : ""}.`;
  if (untested.length === 0) return [{ tone: "good", text: count }];
  return [{ tone: "warn", text: `${count} ${untested[0]}` }, ...warnings.slice(1)];
}

function notMeasuredFacts(places: readonly Place[], tone: LineFact["tone"], reason: string): LineFact[] {
  return places.length === 0
    ? []
    : [{ tone, text: `Not measured: ${placesText(places, MAX_NAMED_FILES)} (${reason})` }];
}

export function lineFacts(lines: CheckLines): LineFact[] {
  const { notMeasured, moreNotMeasured, withoutBranches = [], problems = [] } = lines;
  const facts = countFacts(lines);
  if (withoutBranches.length > 0) {
    const files = placesText(
      withoutBranches.map((path) => ({ path })),
      MAX_NAMED_FILES,
    );
    facts.push({ tone: "warn", text: `The report has no branch data, so lines may have run only in part: ${files}` });
  }
  facts.push(...notMeasuredFacts(selectRanges(notMeasured, false), "warn", UNSEEN));
  facts.push(...notMeasuredFacts(selectRanges(notMeasured, true), "warn", PARTLY_SEEN));
  const withoutData = notMeasured.filter(({ ranges, noTestLoads }) => ranges === undefined && noTestLoads !== true);
  for (const [use, tone, reason] of USES) {
    const files = withoutData.filter((file) => file.use === use);
    facts.push(...notMeasuredFacts(files, tone, reason));
  }
  if (moreNotMeasured > 0) facts.push({ tone: "warn", text: `Not measured: ${moreNotMeasured} more files` });
  for (const problem of problems)
    facts.push({ tone: "warn", text: `Could not measure lines: ${printable(problem, 400)}` });
  return facts;
}
