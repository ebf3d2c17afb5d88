/** What an application adds to the console's pages. `application.ts` registers it, and the pages find it here. */
import type { FunctionComponent } from "preact";
import type { Approval } from "../../shared/sdk/index.ts";
import type { Run } from "../../shared/workflows/client/index.ts";
import type { Me, Result } from "./data/api.ts";
import type { Live } from "./data/live.ts";

/** Where the application's work would run. With an `obstacle`, none can start. */
export type StartPlace = { readonly obstacle?: { message: string; next?: string | undefined } | undefined };

export type WebApplication = {
  /** Whether an approval is about a change, which has a line, a card and a page of its own. */
  readonly isChange: (item: Approval) => boolean;
  readonly ChangeLine: FunctionComponent<{ item: Approval }>;
  readonly ChangeCard: FunctionComponent<{ item: Approval }>;
  /** Replaces the page of every approval. */
  readonly ApprovalView: FunctionComponent<{ id: string; live: Live<Approval[]> }>;
  /** Shown above any other question. */
  readonly BeforeQuestion: FunctionComponent<{ item: Approval }>;
  /** Says which answers to such a question pass on the user's note, if not all do. A denial is then called "Send note". */
  readonly aboutNote: (item: Approval) => string | undefined;
  /** Shows an agent's tool call that edits a file. */
  readonly ToolCall: FunctionComponent<{ text: string }>;
  /** Whether `RunDetails` shows a run's progress, so that its timeline is folded. */
  readonly hasStages: (run: Run) => boolean;
  /** Whether `RunDetails` also shows what a run waits for. */
  readonly showsWaits: (run: Run) => boolean;
  readonly RunDetails: FunctionComponent<{ run: Run }>;
  /** Whether the application wrote a run's input, so that its own `RunAgain` edits it. */
  readonly isOwnInput: (input: unknown) => boolean;
  readonly RunAgain: FunctionComponent<{ runId: string; program: Result<"program"> }>;
  /** Returns `undefined` until the place is known, and `null` if the space has none. */
  readonly useStartPlace: (me: Me) => StartPlace | null | undefined;
  readonly StartForm: FunctionComponent<{ place: StartPlace }>;
};

export let application: WebApplication | undefined;

export function registerApplication(given: WebApplication | undefined): void {
  application = given;
}
