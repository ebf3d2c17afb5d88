/** What test runners reported about one run of a check. */
import { z } from "zod";

/** A `group` has tests inside it, and no failure besides theirs. */
export const TestOutcome = z.enum(["passed", "failed", "skipped", "group"]);
export type TestOutcome = z.infer<typeof TestOutcome>;

export const TestReport = z.object({
  /** In the order of the reports. Several tests can have the same name. */
  tests: z.array(z.object({ name: z.string(), outcome: TestOutcome })),
  /** Why tests may be missing, or why the command may have other failures. Each completes "because". */
  gaps: z.array(z.string()),
  /** Whether the command succeeded, apart from the failures in `tests`. */
  restSucceeded: z.boolean(),
});
export type TestReport = z.infer<typeof TestReport>;
export type ReportedTest = TestReport["tests"][number];

/** Joins the name of a file or a group to that of a test. */
export const NAME_SEPARATOR = " > ";

export const countOf = (tests: readonly ReportedTest[], wanted: TestOutcome): number =>
  tests.filter(({ outcome }) => outcome === wanted).length;

/** Such as the one in `<Parser object at 0x7f3a2c1d9e50>`. Shorter numbers are usually a test's data. */
const MEMORY_ADDRESS = /\b0x[\da-f]{9,16}\b/gi;

/** Addresses differ between two runs of the same code. */
export const withoutAddresses = (text: string): string => text.replaceAll(MEMORY_ADDRESS, "0x…");
