/**
 * Reads the coverage reports that a project's check writes.
 *
 * Invariants
 * 1. A report counts only if this run of the check wrote it.
 * 2. A name in a report counts only if it can mean exactly one file of the project.
 */
import { lstatSync } from "node:fs";
import { basename, normalize, relative, resolve } from "node:path";
import { printable } from "../../../../../shared/changes/contract/printable.ts";
import { toCotalError } from "../../../../../shared/core/contract/errors.ts";
import { unlessFailing } from "../../../../../shared/core/files.ts";
import { forEachLine } from "../../processes/stream-text.ts";
import { type FileLines, type LinesByFile, type Recording, contentOf, divideLines } from "./recording.ts";

export type Reported = { readonly files: LinesByFile; readonly problems: readonly string[] };
/** Whether each line that the reports list has run, by file. */
type Listed = Map<string, Map<number, boolean>>;

/** Call this before the check, and its result afterwards. `reports` are paths from `directory`. */
export function expectReports(
  recording: Recording,
  directory: string,
  reports: readonly string[],
): () => Promise<Reported> {
  const timeOf = (report: string): number | undefined =>
    unlessFailing(() => lstatSync(resolve(directory, report)).mtimeMs);
  const earlier = new Map(reports.map((report) => [report, timeOf(report)]));
  return async () => {
    const listed: Listed = new Map();
    const problems: string[] = [];
    for (const report of reports) {
      if (timeOf(report) === undefined || timeOf(report) === earlier.get(report))
        problems.push(`the check did not write the report ${printable(report)}`);
      else
        await readReport(recording, directory, report, listed).catch((thrown: unknown) => {
          problems.push(`the report ${printable(report)} cannot be read: ${printable(toCotalError(thrown).message)}`);
        });
    }
    // The part of a report that is missing may have said that a line ran.
    return { files: changedLinesIn(recording, listed, problems.length === 0), problems };
  };
}

async function readReport(recording: Recording, directory: string, report: string, listed: Listed): Promise<void> {
  const { reportParser } = await import("./report-formats.ts");
  const findPath = pathFinder(recording, directory);
  let last: { readonly names: readonly string[]; readonly path: string | undefined } | undefined;
  const parser = reportParser((names, line, hasRun) => {
    if (last?.names !== names) last = { names, path: findPath(names) };
    if (last.path === undefined) return;
    const lines = listed.get(last.path) ?? new Map<number, boolean>();
    listed.set(last.path, lines.set(line, hasRun || lines.get(line) === true));
  });
  await forEachLine(contentOf(recording, resolve(directory, report)), parser.write);
  parser.end();
}

/** Returns a function that finds the changed file which a report means by one of some names. */
function pathFinder(
  { project, checkout, changedLines }: Recording,
  directory: string,
): (names: readonly string[]) => string | undefined {
  const changedNames = new Set([...changedLines.keys()].map((path) => basename(path)));
  const candidates = [...project.kinds.keys()].filter((path) => changedNames.has(basename(path)));
  return (names) => {
    const exact = names
      .flatMap((name) => [resolve(directory, name), resolve(checkout.path, name)])
      .map((path) => relative(checkout.path, path))
      .find((path) => project.kinds.has(path));
    // JaCoCo names `com/example/Sum.java` without `src/main/java`.
    const end = `/${normalize(names.at(-1) ?? "")}`;
    const [path, ...others] = exact === undefined ? candidates.filter((each) => each.endsWith(end)) : [exact];
    return path !== undefined && others.length === 0 && changedLines.has(path) ? path : undefined;
  };
}

function changedLinesIn({ changedLines }: Recording, listed: Listed, isComplete: boolean): Map<string, FileLines> {
  const files = new Map<string, FileLines>();
  for (const [path, lines] of listed) {
    const executable = (changedLines.get(path) ?? []).filter((line) => lines.has(line));
    const ran = new Set(executable.filter((line) => lines.get(line) === true));
    files.set(path, divideLines(executable, ran, isComplete));
  }
  return files;
}
