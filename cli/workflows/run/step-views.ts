/** How the commands that show a run describe the application's steps, and what it attaches to a checkpoint. */
import type { Runs } from "../../../shared/workflows/client/types.ts";
import type { Session } from "../../../shared/sdk/session/types.ts";
import type { Run, RunStep } from "../../../shared/workflows/contract/shapes.ts";
import type { Target } from "../../core/connection/target.ts";
import type { Exit } from "../../core/exit.ts";
import type { Output } from "../../core/output/output.ts";

export type RunContext = {
  readonly runs: Runs;
  readonly session: Session | undefined;
  readonly target: Target;
  readonly out: Output;
};

/** With what the person at the terminal edits the subject of a question. */
export type HandTool = "editor" | "shell";
export type OpenByHand = (tool: HandTool) => Promise<void>;

/** What a checkpoint shows besides its prompt, such as a change. */
export type Attachment = { readonly lines: readonly string[]; readonly open: OpenByHand | undefined };

export type StepViews = {
  /** A few words on the result of one of its steps. */
  readonly summary: (step: RunStep) => string | undefined;
  /** Returns a function that gives further lines for some of one run's steps, as they end. */
  readonly describer: () => (step: RunStep) => string[];
  /** What follows a checkpoint's prompt, from the step's input. */
  readonly question: (input: unknown) => string;
  /** The text with which a checkpoint's prompt ends if it is about something, such as a change. */
  readonly subject: (input: unknown) => string | undefined;
  /** The lines that belong before a checkpoint's question. */
  readonly reports: (context: RunContext, runId: string, checkpoint: RunStep | undefined) => Promise<string[]>;
  readonly attachment: (
    context: RunContext & { readonly runId: string },
    checkpoint: RunStep | undefined,
  ) => Promise<Attachment | undefined>;
  /** Says why a run's manager is not working on these steps. */
  readonly waits: (session: Session, runId: string, awaited: readonly RunStep[]) => Promise<string[]>;
  /** Names a command that shows more about a run. */
  readonly hint: (run: Run) => string | undefined;
};

/** Returns `undefined` for a run that is not the application's own. */
export type FollowRun = (context: RunContext, run: Run, runId: string, verbose: boolean) => Promise<Exit> | undefined;

export const NO_STEP_VIEWS: StepViews = {
  summary: () => undefined,
  describer: () => () => [],
  question: () => "",
  subject: () => undefined,
  reports: async () => [],
  attachment: async () => undefined,
  waits: async () => [],
  hint: () => undefined,
};
