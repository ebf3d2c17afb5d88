/** The counts of a test run and its summary line. */

export type Tally = { readonly passed: number; readonly failed: number; readonly skipped: number };

export const EMPTY_TALLY: Tally = { passed: 0, failed: 0, skipped: 0 };

export function tallyLine({ passed, failed, skipped }: Tally): string {
  return `${passed} passed, ${failed} failed${skipped > 0 ? `, ${skipped} skipped` : ""}`;
}

export function add(a: Tally, b: Tally): Tally {
  return { passed: a.passed + b.passed, failed: a.failed + b.failed, skipped: a.skipped + b.skipped };
}

/** A run without any test is not a success. */
export function isSuccess({ passed, failed }: Tally): boolean {
  return passed > 0 && failed === 0;
}

/** Adds one failure if Vitest reported nothing, or reported success and still exited with an error. */
export function withExitCode(reported: Tally | undefined, exitCode: number | null): Tally {
  const tally = reported ?? EMPTY_TALLY;
  const explained = reported !== undefined && (exitCode === 0 || !isSuccess(tally));
  return explained ? tally : { ...tally, failed: tally.failed + 1 };
}

/** Parses the file that the reporter wrote. */
export function parseTally(text: string): Tally {
  const value: unknown = JSON.parse(text);
  if (typeof value !== "object" || value === null) throw new Error("not a tally");
  const count = (name: string): number => {
    const found: unknown = Reflect.get(value, name);
    if (typeof found !== "number") throw new Error(`the tally has no "${name}" count`);
    return found;
  };
  return { passed: count("passed"), failed: count("failed"), skipped: count("skipped") };
}
