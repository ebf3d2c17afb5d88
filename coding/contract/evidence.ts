/** What a manager observed about a change: how its tests ended, and what its diff contains. */
import { z } from "zod";

/**
 * - `passed`: the command exited with 0, and nothing suggests that it tested other code or nothing at all.
 * - `flaky`: it failed, and then passed on the same files.
 * - `unconfirmed`: it exited with 0, but ran no tests, skipped or filtered some, ran none of the changed lines, did not
 *   use the changed code or its tests, or may have used the code in your checkout.
 * - `cannot-run`: a program that it needs is missing.
 */
export const CheckStatus = z.enum(["passed", "failed", "flaky", "unconfirmed", "cannot-run"]);
export type CheckStatus = z.infer<typeof CheckStatus>;

/** A number of files, and the paths of the first 20. */
const FileList = z.object({ count: z.int(), paths: z.array(z.string()) });

/** Which changed files a check did not use. That it read a file does not show that it ran the changed lines. */
export const CheckReads = z.object({
  /** `access-times` show which files were read. With `broken-files`, the check also ran on a copy with broken files. */
  observedBy: z.array(z.enum(["access-times", "broken-files"])),
  /** The changed source files that the check never read. Empty without `access-times`. */
  unreadSource: FileList,
  /** The changed test files that the check never read. Empty without `access-times`. */
  unreadTests: FileList,
  /** The changed files that were broken in the copy, where the check still succeeded. */
  unnoticed: FileList,
});
export type CheckReads = z.infer<typeof CheckReads>;

/** Lines of a file after the change. They count from 1, and the range includes both ends. */
export const LineRange = z.object({
  first: z.int(),
  last: z.int(),
  /** True if a part of each line ran, such as the condition of a one-line `if`. */
  partly: z.boolean().optional(),
});
export type LineRange = z.infer<typeof LineRange>;

/**
 * What is known about a changed file whose lines were not measured.
 *
 * - `loaded`: a process of the check compiled it in order to run it.
 * - `read`, `unread`: whether anything read it during the check, by its access time.
 * - `noticed`, `unnoticed`: whether the check failed when the file was broken in a scratch copy.
 */
export const FileUse = z.enum(["loaded", "read", "unread", "noticed", "unnoticed", "unknown"]);
export type FileUse = z.infer<typeof FileUse>;

/** Which of the added or edited lines ran during a check. Comments, types, declarations and tests do not count. */
export const CheckLines = z.object({
  /** How many of those lines were measured. */
  total: z.int(),
  /** How many of `total` ran, with every statement and branch on them. */
  ran: z.int(),
  /** The measured lines that did not run, or ran only in part, for up to 30 files with up to 20 ranges each. */
  notRun: z.array(z.object({ path: z.string(), ranges: z.array(LineRange) })),
  /** Up to 30 changed files without data. With `ranges`, only those lines of the file lack data. */
  notMeasured: z.array(
    z.object({
      path: z.string(),
      use: FileUse,
      ranges: z.array(LineRange).optional(),
      /** True if no measured process loaded the file, and `use` shows that nothing else needs it. */
      noTestLoads: z.boolean().optional(),
    }),
  ),
  /** How many more such files there are. */
  moreNotMeasured: z.int(),
  /** Up to 30 files whose report has no branch data. There, a line counts in `ran` even if only a part of it ran. */
  withoutBranches: z.array(z.string()).optional(),
  /** Why measuring failed, such as a report that the check did not write. */
  problems: z.array(z.string()).optional(),
});
export type CheckLines = z.infer<typeof CheckLines>;

const TestCounts = z.object({ passed: z.number(), failed: z.number(), skipped: z.number() });

/** How one of a command's `suites` ended. Its status does not say whether it tested the change. */
export const SuiteRun = z.object({
  command: z.string(),
  status: CheckStatus,
  /** Why the status is not `passed`. */
  reason: z.string().optional(),
  counts: TestCounts.optional(),
});
export type SuiteRun = z.infer<typeof SuiteRun>;

/** How the tests ended on one commit. */
export const CheckRun = z.object({
  status: CheckStatus,
  /** Why the status is not `passed`. */
  reason: z.string().optional(),
  /** Present if the command itself ran and failed. */
  exitCode: z.int().optional(),
  /** What the test runner reported, if Cotal knows its format. */
  counts: TestCounts.optional(),
  /** The result of each suite, if the command has `suites` and they were started. */
  suites: z.array(SuiteRun).optional(),
  /** The names of up to 30 tests that failed, if Cotal knows the runner's format. */
  failures: z.array(z.string()).optional(),
  /** The end of what the command printed, after its first error if it is long. For `flaky`, that of the run that failed. */
  output: z.string(),
  /** Present for a change if the command succeeded, and its use of code or tests was observed. */
  reads: CheckReads.optional(),
  /** Present for a change to code if the command succeeded, or has only old failures. */
  lines: CheckLines.optional(),
  /** True for a base commit that has tests if the command succeeded without using any of them. */
  readsNoTests: z.boolean().optional(),
  /** True if an earlier step ran the tests on these files. */
  reused: z.boolean().optional(),
});
export type CheckRun = z.infer<typeof CheckRun>;

/** A number of tests, and the names of the first 30. */
export const TestNames = z.object({ count: z.int(), names: z.array(z.string()) });
export type TestNames = z.infer<typeof TestNames>;

/**
 * How the tests in the runners' reports differ between a base commit whose tests fail and a change.
 *
 * - `no-new-failures`: every test that fails failed before, and nothing else in the command fails.
 * - `unconfirmed`: the same, but with a doubt, such as a test that no longer runs.
 * - `new-failures`: another test fails now, or another part of the command.
 * - `incomplete`: the reports cannot rule that out.
 */
export const TestComparison = z.object({
  result: z.enum(["no-new-failures", "unconfirmed", "new-failures", "incomplete"]),
  /** Why the result is not `no-new-failures`, unless `newlyFailing` says it. */
  reason: z.string().optional(),
  newlyFailing: TestNames,
  fixed: TestNames,
  stillFailing: TestNames,
  /** The tests that ran before, and are now skipped, renamed or gone. */
  noLongerRun: TestNames,
  /** For `new-failures`: what the command printed when its runners did not stop at a failure. */
  output: z.string().optional(),
});
export type TestComparison = z.infer<typeof TestComparison>;

/** The results of a change's tests. */
export const TestEvidence = z.object({
  /** The command line. */
  command: z.string(),
  /** The result on the change's `base`. */
  before: CheckRun,
  /** The result on the change's `commit`. Absent if the change is empty. */
  after: CheckRun.optional(),
  /** Present if `after` failed. True if `before` failed too, and no other test fails now. */
  failsAsBefore: z.boolean().optional(),
  /** Present if `before` failed, and its tests were reported by name. An empty change has only `stillFailing`. */
  byName: TestComparison.optional(),
  /**
   * How the tests end on `base` with only the change's test files added. The test of a fix `fail`s there. `none` means
   * that no test file was added or edited, and `unknown` that the run shows nothing. Absent if `after` did not pass,
   * unless it has only old failures.
   */
  changedTests: z.enum(["fail", "pass", "none", "unknown"]).optional(),
  /** Up to 20 test commands of the project's CI that the check does not run. `source` is the CI file. */
  alsoInCi: z.array(z.object({ command: z.string(), source: z.string() })).optional(),
  /** If `before` failed or could not run: the ignored files that the workspace has and the worktree lacks. */
  notCopied: FileList.optional(),
});
export type TestEvidence = z.infer<typeof TestEvidence>;

/** Something in a change that deserves a look. It never quotes a secret. */
export const ChangeFinding = z.object({
  kind: z.enum([
    "secret",
    "conflict-marker",
    "deleted-test",
    "skipped-test",
    "check-configuration",
    "nested-repository",
    "left-out",
    "not-searched",
  ]),
  path: z.string(),
  line: z.int().optional(),
  detail: z.string().optional(),
});
export type ChangeFinding = z.infer<typeof ChangeFinding>;

/** A hook's refusal of a commit. The work was then committed without hooks. */
export const HookRefusal = z.object({
  /** Whether the hook refused the files or the commit message. */
  of: z.enum(["files", "message"]),
  output: z.string(),
  /** True if a program that the hook needs is missing. */
  cannotRun: z.boolean(),
});
export type HookRefusal = z.infer<typeof HookRefusal>;

/** What the manager observed about a change. */
export const Evidence = z.object({
  /** The hash of the change's files. It stays the same if only the message changes. */
  tree: z.string(),
  /** The message of the change's last commit. Absent if the change is empty. */
  message: z.string().optional(),
  /** The subjects of the latest commits up to `base`, which show the repository's style. */
  recentSubjects: z.array(z.string()),
  /** What was done to prepare the worktree's dependencies, one line for each step. */
  setup: z.array(z.string()),
  /** Absent without `check`. */
  tests: TestEvidence.optional(),
  refusal: HookRefusal.optional(),
  /** The paths that conflicted in this step's `rebase`. */
  conflicts: z.array(z.string()).optional(),
  findings: z.array(ChangeFinding),
  /** How many more findings there are than fit in `findings`. */
  moreFindings: z.int(),
});
export type Evidence = z.infer<typeof Evidence>;
