/** Decides how a sender's message continues a task that waits for input. */
import { type Task, TaskState } from "@a2a-js/sdk";
import type { A2aServer } from "../../../../../shared/agents/programs/a2a-server.ts";
import type { ConversationState, SentMessage } from "../../store.ts";
import type { PlainMessage } from "../driver.ts";
import { artifactDigest } from "./answer/artifact-digest.ts";
import { isApproval } from "./confirmations.ts";
import type { Dialect } from "./frameworks/index.ts";
import type { Content } from "./message-parts.ts";

type Turn = {
  readonly server: A2aServer;
  readonly dialect: Dialect;
  readonly memory: ConversationState;
  readonly message: PlainMessage;
  readonly log: (line: string) => void;
};

export const MAX_ID_LENGTH = 1024;

export const isWaiting = (task: Task | undefined): task is Task =>
  task?.status?.state === TaskState.TASK_STATE_INPUT_REQUIRED;
export const questionIdOf = ({ status }: Task): string => (status?.message?.messageId ?? "").slice(0, MAX_ID_LENGTH);

export const continuationOf = (task: Task): NonNullable<SentMessage["continues"]> => ({
  taskId: task.id,
  questionId: questionIdOf(task),
  artifacts: task.artifacts.map(artifactDigest),
});

/** Returns what to send to the task, or undefined if the sender may not answer it, so that `content` starts another. */
export function answerTo(
  task: Task,
  content: Content,
  { server, dialect, memory, message, log }: Turn,
): Content | undefined {
  const asked = dialect.interruptionOf({ message: task.status?.message, artifacts: task.artifacts });
  const maySenderApprove = server.confirmations === "sender";
  if (asked?.kind === "confirmation") {
    if (!maySenderApprove) return undefined;
    const wasShown = asked.calls.map(({ id }) => memory.remote?.shownCalls?.includes(id) ?? true);
    if (wasShown.includes(false)) log("Denied a tool call that the sender has not been shown");
    return { parts: asked.decide(wasShown.map((shown) => shown && isApproval(message.text))) };
  }
  if (asked?.mayBeApproval === true && !maySenderApprove)
    throw new Error("its question may be an approval, which a sender can answer only with confirmations: sender");
  const parts = !content.parts.some(dialect.isDecision) ? asked?.reply?.(message.text) : undefined;
  return parts === undefined ? content : { parts };
}
