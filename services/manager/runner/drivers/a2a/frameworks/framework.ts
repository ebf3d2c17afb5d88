/** What a framework can add to the driver. Each has one file in this folder, and `index.ts` combines them. */
import type { AgentCard, Artifact, Message, Part, Task } from "@a2a-js/sdk";
import type { Confirmation } from "../confirmations.ts";
import type { TaskEvent } from "../wire/events.ts";

/** What a task that needs input has sent, including its private parts. */
export type WaitingTask = { readonly message: Message | undefined; readonly artifacts: readonly Artifact[] };

/** A request for input in a framework's own format. */
export type Interruption =
  | {
      readonly kind: "confirmation";
      readonly calls: readonly Confirmation[];
      /** `approved` has a decision for each of `calls`. */
      readonly decide: (approved: readonly boolean[]) => Part[];
    }
  | {
      readonly kind: "question";
      /** Absent if the task's own text asks the question. */
      readonly text?: string;
      /** Set if the question can be the approval of a tool call. By default a sender cannot answer that. */
      readonly mayBeApproval?: boolean;
      /** Absent if the server takes the reply as an ordinary message. */
      readonly reply?: ((text: string) => Part[]) | undefined;
    };

/** For requests outside A2A. `url` is the address of the server's interface. */
export type ServerAccess = {
  readonly url: string;
  readonly send: typeof fetch;
  readonly signal: AbortSignal;
  readonly log: (line: string) => void;
};

export type Framework = {
  /** Absent if the framework's card has no mark. Its hooks then apply to every server, and must look for their own marks. */
  readonly recognizes?: (card: AgentCard) => boolean;
  /** Set if tasks cannot be read. Every message is then streamed, and the stream must end with the complete task. */
  readonly isStreamOnly?: boolean;
  /** Set if each `working` status has the whole text so far. Otherwise that is detected. */
  readonly hasCumulativeStatuses?: boolean;
  /** Changes the driver's HTTP requests. */
  readonly route?: (send: typeof fetch) => typeof fetch;
  readonly correctEvent?: (event: TaskEvent) => TaskEvent;
  readonly correctStoredTask?: (task: Task, server: ServerAccess) => Promise<Task>;
  /** Throws if the task at the end of a stream hides a failure. */
  readonly checkFinalTask?: (task: Task, server: ServerAccess) => Promise<void>;
  readonly isThought?: (part: Part) => boolean;
  readonly isToolTraffic?: (part: Part) => boolean;
  /** Whether the sender must not see any of a message or an artifact. */
  readonly isPrivate?: (container: Message | Artifact) => boolean;
  readonly interruptionOf?: (task: WaitingTask) => Interruption | undefined;
  /** Whether a sender's part could approve a tool call, or pose as a tool's result. */
  readonly isDecision?: (part: Part) => boolean;
};
