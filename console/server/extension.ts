/** What an application tells the console's server about runs. */
import type { RunSummary, RunStep } from "../../shared/workflows/client/index.ts";
import type { Session } from "../../shared/sdk/index.ts";
import type { Login } from "./logins.ts";

export type Landing = { readonly hasFailed: boolean; readonly text: string };

export type Outcome = {
  /** The first line of the input's `task`. */
  readonly task?: string | undefined;
  /** Absent until the run has ended, and if it tried to land nothing. */
  readonly landing?: Landing | undefined;
  /** True if the run has the state `failed` only because the user declined or stopped it. */
  readonly isDeclined?: boolean | undefined;
};

export type FailedLanding = { readonly run: RunSummary; readonly state: string; readonly detail: string };

export type RunOutcomes = {
  readonly outcomeOf: (session: Session, run: RunSummary) => Promise<Outcome>;
  /** What to call a run instead of its workflow's name, from its input. */
  readonly titleOf: (input: unknown) => string | undefined;
  /** Whether a run of this program can need attention although it has completed. */
  readonly mayLand: (source: string) => boolean;
  readonly failedLandings: (session: Session, ended: readonly RunSummary[]) => Promise<FailedLanding[]>;
  /** Leaves out the runs that the user declined or stopped. */
  readonly withoutDeclined: (session: Session, failed: readonly RunSummary[]) => Promise<readonly RunSummary[]>;
  /** The bad news of one of its steps that has ended normally. */
  readonly setbackOf: (step: RunStep) => string | undefined;
  /** What its own page shows of a run. The page reloads whenever this changes. */
  readonly progress: (login: Login, runId: string) => Promise<{ readonly hasEnded: boolean }>;
};

export const NO_OUTCOMES: RunOutcomes = {
  outcomeOf: async () => ({}),
  titleOf: () => undefined,
  mayLand: () => false,
  failedLandings: async () => [],
  withoutDeclined: async (_session, failed) => failed,
  setbackOf: () => undefined,
  progress: async () => ({ hasEnded: true }),
};
