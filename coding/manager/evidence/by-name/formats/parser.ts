/** What the parsers of test reports have in common. */
import type { TestOutcome } from "../report.ts";

export type ReportListener = {
  readonly onTest: (name: string, outcome: TestOutcome) => void;
  /** Gets a reason why tests may be missing from a report that is valid. It completes "because". */
  readonly onGap: (reason: string) => void;
  /** Gets the lines that the runner would have printed without a report. */
  readonly onOutput: (text: string) => void;
};

/** `write` takes the report one line at a time. Both functions throw if it is not valid. */
export type TestParser = { readonly write: (line: string) => void; readonly end: () => void };
