/** What the two ways of getting reports have in common: see `added-reporters.ts` and `declared-reports.ts`. */
import type { ExecResult } from "../../../contract/workspace.ts";
import type { Variables } from "../../../setup/site.ts";
import type { Reported } from "./read.ts";

/** Runs one suite. The variables are added to those that it would get anyway, and `PATH` has only what to put first. */
export type RunSuite = (variables: Variables) => Promise<ExecResult>;

/** `result` is `ok` if the suite succeeded, apart from the failures in `reported`. */
export type ReportedSuite = { readonly result: ExecResult; readonly reported: Reported };
