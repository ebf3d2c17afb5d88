/** The result of a test run and its summary. */
import { z } from "zod";

const TALLY = z.object({
  passed: z.number(),
  skipped: z.number(),
  /** One line about each failure. */
  failures: z.array(z.string()),
});

export type Tally = z.infer<typeof TALLY>;

export const EMPTY_TALLY: Tally = { passed: 0, skipped: 0, failures: [] };

/** A line for each failure, then the counts. `.ci/run` reads both. */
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

/** Adds a failure if Vitest reported nothing, or reported success and still exited with an error. */
export function withExit(reported: Tally | undefined, exit: number | string | undefined): Tally {
  if (reported === undefined) return withFailures(EMPTY_TALLY, [`Vitest exited (${exit}) without reporting results`]);
  if (exit === 0 || !isSuccess(reported)) return reported;
  return withFailures(reported, [`Vitest exited (${exit}) although every test passed`]);
}

/** Parses the file that the reporter wrote. */
export function parseTally(text: string): Tally {
  return TALLY.parse(JSON.parse(text));
}
