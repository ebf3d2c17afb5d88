/** The result of a test run and its summary. */
import { z } from "zod";

const TALLY = z.object({
  passed: z.number(),
  skipped: z.number(),
  /** One line about each failure. */
  failures: z.array(z.string()),
});

export type Tally = z.infer<typeof TALLY>;

export const FileResult = TALLY.extend({ file: z.string(), seconds: z.number(), cpuSeconds: z.number().optional() });
export type FileResult = z.infer<typeof FileResult>;

/** The result of one run of Vitest. `failures` are those that belong to no single file. */
export const Report = z.object({ files: z.array(FileResult), failures: z.array(z.string()) });
export type Report = z.infer<typeof Report>;

export const EMPTY_TALLY: Tally = { passed: 0, skipped: 0, failures: [] };

/** A line for each failure, then the counts. */
export function summary({ passed, skipped, failures }: Tally): string {
  const counts = `${passed} passed, ${failures.length} failed${skipped > 0 ? `, ${skipped} skipped` : ""}`;
  return [...failures.map((failure) => `Failed: ${failure}`), counts].join("\n");
}

export function add(a: Tally, b: Tally): Tally {
  return { passed: a.passed + b.passed, skipped: a.skipped + b.skipped, failures: [...a.failures, ...b.failures] };
}

export function withFailures(tally: Tally, failures: string[]): Tally {
  return add(tally, { ...EMPTY_TALLY, failures });
}

/** A run without any test is not a success. */
export function isSuccess({ passed, failures }: Tally): boolean {
  return passed > 0 && failures.length === 0;
}

/** Returns a failure if Vitest reported nothing, or reported no failure and still exited with an error. */
export function unexplainedExit(report: Report | undefined, exit: number | string | undefined): string[] {
  if (report === undefined) return [`Vitest exited (${exit}) without reporting results`];
  const hasFailure = [report, ...report.files].some(({ failures }) => failures.length > 0);
  return exit === 0 || hasFailure ? [] : [`Vitest exited (${exit}) although no test failed`];
}
