/** The state of a task, in one form for requests and runs. */
import type { StoredA2aTask } from "../../../shared/requests/contract/a2a-tasks.ts";
import type { AnswerPart } from "../../../shared/requests/contract/answer-parts.ts";
import type { ArtifactPart } from "../../../shared/messaging/contract/parts.ts";
import type { RunStep } from "../../../shared/workflows/contract/shapes.ts";

type EndState = "completed" | "failed" | "cancelled";
export type State = "submitted" | "working" | "needs-input" | EndState;

export type Checkpoint = { readonly runId: string; readonly step: RunStep };

/** The content is the answer, the question or the reason for the state. */
export type Progress = {
  readonly state: State;
  /** When the task got this state, in epoch milliseconds. */
  readonly at: number;
  readonly text?: string | undefined;
  readonly value?: unknown;
  readonly files?: readonly ArtifactPart[];
  /** If set, they are the content, in place of the three fields above. */
  readonly parts?: readonly AnswerPart[] | undefined;
  readonly conversationLost?: boolean;
  /** The checkpoint that waits for the caller. */
  /** The request or the run in which the operator has continued the work. */
  readonly successor?: string | undefined;
  readonly checkpoint?: Checkpoint;
};

export type Snapshot = StoredA2aTask & { readonly progress: Progress };

export const isInProgress = (state: State): boolean => state === "submitted" || state === "working";
export const hasEnded = (state: State): state is EndState => !isInProgress(state) && state !== "needs-input";
