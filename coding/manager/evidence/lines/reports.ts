/**
 * Reads the coverage reports that a project's check writes.
 *
 * Invariants
 * 1. A report counts only if this run of the check wrote it.
 * 2. A name in a report counts only if it can mean exactly one file of the project. If that leaves a changed file without
 *    data, a problem says so.
 */
import { lstatSync } from "node:fs";
import { basename, dirname, relative, resolve } from "node:path";
import { printable } from "../../../contract/printable.ts";
import { upwards } from "../../../setup/files.ts";
import { toCotalError } from "../../../../shared/core/contract/errors.ts";
import { unlessFailing } from "../../../../shared/core/files.ts";
import { forEachLine } from "../../processes/stream-text.ts";
import { type FileLines, linesOfParts, partState } from "./line-states.ts";
import { type LinesByFile, type Recording, contentOf } from "./recording.ts";
import type { Entry } from "./report-formats.ts";
import { type Names, fileNameOf, resolveNames } from "./report-paths.ts";

export type Reported = {
  readonly files: LinesByFile;
  /** The files in which lines ran, according to a report that does not show branches. */
  readonly withoutBranches: readonly string[];
  readonly problems: readonly string[];
};

/** The entries of the changed files, by path, and why some may be missing. */
type Report = { readonly entries: Map<string, Entry[]>; readonly hasBranches: boolean; readonly problems: string[] };

const failedReport = (problem: string): Report => ({ entries: new Map(), hasBranches: false, problems: [problem] });

/** Call this before the check, and its result afterwards. `reports` are paths from `directory`. */
export function expectReports(
  recording: Recording,
  directory: string,
  reports: readonly string[],
): () => Promise<Reported> {
  const timeOf = (report: string): number | undefined =>
    unlessFailing(() => lstatSync(resolve(directory, report)).mtimeMs);
  const earlier = new Map(reports.map((report) => [report, timeOf(report)]));
  const readIfWritten = async (report: string): Promise<Report> => {
    if (timeOf(report) === undefined || timeOf(report) === earlier.get(report))
      return failedReport(`the check did not write the report ${printable(report)}`);
    return readReport(recording, directory, report).catch((thrown: unknown) =>
      failedReport(`the report ${printable(report)} cannot be read: ${printable(toCotalError(thrown).message)}`),
    );
  };
  return async () => {
    const read: Report[] = [];
    for (const report of reports) read.push(await readIfWritten(report));
    return combineReports(recording, read);
  };
}

async function readReport(recording: Recording, directory: string, report: string): Promise<Report> {
  const { project, checkout, changedLines } = recording;
  const { files, hasBranches } = await parseReport(recording, resolve(directory, report));
  const aboveReport = upwards(relative(checkout.path, dirname(resolve(directory, report))));
  const directories = [directory, checkout.path, ...aboveReport.map((each) => resolve(checkout.path, each))];
  const place = { paths: new Set(project.kinds.keys()), checkout: checkout.path, directories };
  const paths = resolveNames(place, [...files.keys()]);

  const entries = new Map<string, Entry[]>();
  for (const [names, path] of paths)
    if (changedLines.has(path)) entries.set(path, [...(entries.get(path) ?? []), ...(files.get(names) ?? [])]);

  const withoutData = new Set(
    [...changedLines.keys()].filter((path) => !entries.has(path)).map((path) => basename(path)),
  );
  const unresolved = [...files.keys()].filter((names) => !paths.has(names));
  const example = unresolved.find((names) => paths.size === 0 || withoutData.has(fileNameOf(names)));
  const name = printable(example?.[0] ?? "", 200);
  const problem = `the report ${printable(report)} has paths that do not identify a file of the project, such as ${name}`;
  return { entries, hasBranches, problems: example === undefined ? [] : [problem] };
}

/** Returns every file of the report, but entries only for those that have the name of a changed one. */
async function parseReport(
  recording: Recording,
  file: string,
): Promise<{ readonly files: Map<Names, Entry[]>; readonly hasBranches: boolean }> {
  const { reportParser } = await import("./report-formats.ts");
  const changedNames = new Set([...recording.changedLines.keys()].map((path) => basename(path)));
  const files = new Map<Names, Entry[]>();
  let mayBeChanged = false;
  const parser = reportParser((entry) => {
    if (!files.has(entry.names)) {
      files.set(entry.names, []);
      mayBeChanged = changedNames.has(fileNameOf(entry.names));
    }
    if (mayBeChanged) files.get(entry.names)?.push(entry);
  });
  await forEachLine(contentOf(recording, file), parser.write);
  return { files, ...parser.end() };
}

function combineReports({ changedLines }: Recording, reports: readonly Report[]): Reported {
  const problems = reports.flatMap((report) => report.problems);
  const files = new Map<string, FileLines>();
  const withoutBranches: string[] = [];
  for (const [path, changed] of changedLines) {
    const listing = reports.filter(({ entries }) => entries.has(path));
    if (listing.length === 0) continue;
    const entries = listing.flatMap((report) => report.entries.get(path) ?? []);
    // The part of a report that is missing may have said that a line ran.
    const lines = linesOfEntries(entries, new Set(changed), problems.length === 0);
    files.set(path, lines);
    if (!listing.some(({ hasBranches }) => hasBranches) && [...lines.values()].includes("ran"))
      withoutBranches.push(path);
  }
  return { files, withoutBranches, problems };
}

/** Several records or reports may list the same thing, which ran if any of them says so. */
function linesOfEntries(entries: readonly Entry[], changed: ReadonlySet<number>, isComplete: boolean): FileLines {
  // The header of a function is not executable, unless the report also lists it as a line or a branch.
  const executable = new Set(entries.filter(({ kind }) => kind !== "function").map(({ line }) => line));
  const relevant = entries.filter(({ line }) => changed.has(line) && executable.has(line));
  const keyOf = ({ line, kind, id }: Entry): string => `${line} ${kind} ${id}`;
  const ran = new Set(relevant.filter(({ hasRun }) => hasRun).map(keyOf));
  return linesOfParts(
    relevant.map((entry) => ({ lines: [entry.line], state: partState(ran.has(keyOf(entry)), isComplete) })),
  );
}
