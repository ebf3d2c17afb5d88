/**
 * Reads the reports that a command declares with `report`.
 *
 * Invariants
 * 1. A report counts only if this run of the suite wrote it.
 * 2. A suite that fails counts as failing only for its tests if `hidden-failures.ts` finds no other possible cause.
 */
import { join, relative, resolve } from "node:path";
import type { TeamCommand } from "../../../../shared/agents/files/team-commands.ts";
import { printable } from "../../../contract/printable.ts";
import { readManifest } from "../../../setup/node-project.ts";
import { plainText } from "../check-output.ts";
import { type Place, contentOf, folderOf, listReports, writeFile } from "./files.ts";
import { findHiddenFailure } from "./hidden-failures.ts";
import { type ReportSource, readReports } from "./read.ts";
import { countOf } from "./report.ts";
import type { ReportedSuite, RunSuite } from "./source.ts";

const STANDARD_OUTPUT = "stdout";
/** A shell reports a program that did not start, or that a signal ended, with this code or a higher one. */
const FIRST_ABNORMAL_EXIT_CODE = 126;

/** `reports` are paths from `directory`, where the suite runs. */
export type DeclaredSuite = {
  readonly suite: TeamCommand;
  readonly directory: string;
  readonly reports: readonly string[];
};

export async function runWithDeclaredReports(
  place: Place,
  { suite, directory, reports }: DeclaredSuite,
  run: RunSuite,
): Promise<ReportedSuite> {
  const root = place.checkout.path;
  const marker = join(folderOf(place), "start");
  const paths = reports.filter((report) => report !== STANDARD_OUTPUT).map((report) => resolve(directory, report));
  await writeFile(place, marker, "");
  const datedInFuture = new Set(await listReports(place, paths, marker));
  const result = await run({});

  const written = (await listReports(place, paths, marker)).filter((path) => !datedInFuture.has(path));
  const sources: ReportSource[] = written.map((path) => ({
    label: `the report ${printable(relative(directory, path))}`,
    content: contentOf(place, path),
  }));
  if (reports.includes(STANDARD_OUTPUT))
    sources.push({ label: "the standard output", content: plainText(result.stdout) });
  const reported = await readReports(sources, root);
  if (result.ok) return { result, reported };

  const failed = countOf(reported.tests, "failed");
  const scriptsIn = (path: string): Readonly<Record<string, string>> =>
    readManifest(root, relative(root, resolve(directory, path))).scripts;
  const gap =
    sources.length === 0
      ? `the command did not write the report ${printable(reports.join(", "))}`
      : findHiddenFailure({ command: suite.command, scriptsIn, result, failed });
  if (gap !== undefined) return { result, reported: { ...reported, gaps: [...reported.gaps, gap] } };
  const hasEndedNormally = result.exitCode !== null && result.exitCode < FIRST_ABNORMAL_EXIT_CODE;
  return { result: failed > 0 && hasEndedNormally ? { ...result, ok: true, exitCode: 0 } : result, reported };
}
