/** A review's verdict and findings, and what running their tests showed. */
import { z } from "zod";

/** A file that is added to a change. `path` starts at the root of the repository. */
export const AddedFile = z.object({ path: z.string().min(1).max(1024), code: z.string().max(32_768) });
export type AddedFile = z.infer<typeof AddedFile>;

/**
 * How a test from elsewhere ended on a change.
 *
 * - `fails`: it failed three times, and the change's own tests do not explain that.
 * - `flaky`: it failed, and then passed.
 * - `does-not-build`: it failed with what looks like a syntax error, or a module or a name that the change lacks. With
 *   `onBase`, a test that passes on the base never has this result.
 * - `not-run`: nothing is known, for the given `reason`.
 */
export const TestTrial = z.object({
  result: z.enum(["fails", "passes", "flaky", "does-not-build", "not-run"]),
  reason: z.string().optional(),
  /** The start and the end of what a run that failed printed. */
  output: z.string(),
  /** Whether the change already has a file at the test's path. */
  isInChange: z.boolean().optional(),
  /** How a test that `fails` or `does-not-build` ends on the change's base, if that was asked. */
  onBase: z.enum(["fails", "passes", "unknown"]).optional(),
});
export type TestTrial = z.infer<typeof TestTrial>;

/** The result of `Agents.tryTests`, in the order of the tests. */
export const TestTrials = z.object({ trials: z.array(TestTrial) });
export type TestTrials = z.infer<typeof TestTrials>;

/**
 * A reviewer's objection to a change, with what running its test showed.
 *
 * - `reproduced`: its test fails on the change. Unless it passes on the base, `decision` says whether that was confirmed.
 * - `not-reproduced`: its test passes or is flaky, or the reviewer withdrew it.
 * - `opinion`: it has no test, or one that could not be run.
 * - `fixed`: it was reproduced in an earlier round, and its test passes now.
 * - `overruled`: it was reproduced, and the user decided that its test is wrong.
 */
export const ReviewFinding = z.object({
  status: z.enum(["reproduced", "not-reproduced", "opinion", "fixed", "overruled"]),
  severity: z.enum(["blocking", "minor"]),
  file: z.string().optional(),
  line: z.int().optional(),
  text: z.string(),
  test: AddedFile.optional(),
  trial: TestTrial.optional(),
  /** What the reviewer decided when it was shown its test's result. Absent if it was not asked. */
  decision: z.enum(["confirm", "repair", "withdraw", "none"]).optional(),
});
export type ReviewFinding = z.infer<typeof ReviewFinding>;

/** A reviewer's verdict on a change. `approved` is what the reviewer said, whatever its findings showed. */
export const Verdict = z.object({
  approved: z.boolean(),
  feedback: z.string().max(16_384),
  // A project's workflow may pass its own fields with these names, which must not fail its run.
  findings: z.array(ReviewFinding).readonly().optional().catch(undefined),
  /** Set if the reviewer is the same agent program as the coder. */
  sameProgram: z.string().optional().catch(undefined),
  /** False if the reviewer says that it could not review the change. Absent if it does not say. */
  reviewed: z.boolean().optional().catch(undefined),
});
export type Verdict = z.infer<typeof Verdict>;
