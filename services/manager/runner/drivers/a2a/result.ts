/** Makes a task that has ended, or that needs input, the result of a turn. */
import { type Part, TaskState } from "@a2a-js/sdk";
import { type AgentQuestion, QUESTION_LIMITS } from "../../../../../shared/agents/contract/questions.ts";
import type { Json } from "../../../../../shared/core/contract/canonical.ts";
import { keepEnd } from "../../../../../shared/core/contract/shorten.ts";
import { text as textPart } from "../../../../../shared/messaging/contract/parts.ts";
import { isTooLong } from "../../long-text.ts";
import type { OutputListener, PlainMessage } from "../driver.ts";
import { confirmationsIn, questionFor } from "./confirmations.ts";
import type { ServerConnection } from "./connection.ts";
import { hasMoreThanText, listParts, withFlattenedText } from "./listed-parts.ts";
import { answerText, deliverFiles } from "./parts.ts";
import { publicPartsOf } from "./private-parts.ts";
import { textIn } from "./task-view.ts";
import type { RemoteTask } from "./task.ts";

type Turn = {
  readonly message: PlainMessage;
  readonly listener: OutputListener | undefined;
  readonly signal: AbortSignal;
};
type TaskResult = { readonly text: string; readonly question?: AgentQuestion };

const FAILURES: Partial<Record<TaskState, string>> = {
  [TaskState.TASK_STATE_FAILED]: "its task failed",
  [TaskState.TASK_STATE_REJECTED]: "it rejected the task",
  [TaskState.TASK_STATE_CANCELED]: "its task was cancelled",
  [TaskState.TASK_STATE_AUTH_REQUIRED]: "its task needs an authorisation, which Cotal cannot give",
  [TaskState.UNRECOGNIZED]: "its task has an unknown state",
};
const NOTHING_NEW = "The agent ended its task without a further answer.";

export function assertNotFailed({ view }: RemoteTask, { connected }: ServerConnection): void {
  const failure = FAILURES[view.state];
  if (failure === undefined) return;
  const remark = textIn(connected?.isAgno === true ? view.lastMessage : publicPartsOf(view.statusMessage));
  throw new Error(remark === "" ? failure : `${failure}: ${remark}`);
}

export async function resultOf(
  { view, sent }: RemoteTask,
  connection: ServerConnection,
  { message, listener, signal }: Turn,
): Promise<TaskResult> {
  const hasSchema = message.schema !== undefined;
  const parts = view.answer.flat();
  if (parts.length > 0 && parts.every(({ content }) => content === undefined))
    throw new Error("its answer has only parts of an unknown kind");
  const { delivered, remarks } = await deliverFiles(connection, parts, listener?.file, signal);
  const setValue = hasSchema || view.needsInput ? undefined : listener?.value;
  const groups = setValue === undefined ? view.answer : deliverData(view.answer, connection, setValue);
  const text = [answerText(groups, hasSchema), ...remarks].join("\n").trim();
  const listed = listParts(view.answer, delivered);
  const setParts = hasSchema || !hasMoreThanText(listed) ? undefined : listener?.parts;
  if (!view.needsInput) {
    const isIntact = connection.server.messageParts === "intact";
    setParts?.(isIntact ? [...listed, ...remarks.map(textPart)] : withFlattenedText(listed, text));
    const hasOnlyEarlierAnswer = parts.length === 0 && (sent.continues?.artifacts.length ?? 0) > 0;
    return { text: hasOnlyEarlierAnswer ? NOTHING_NEW : text };
  }

  const confirmations = confirmationsIn(view.statusMessage);
  const { text: remark, choices } =
    confirmations.length > 0
      ? questionFor(confirmations)
      : { text: textIn(publicPartsOf(view.statusMessage)), choices: [] };
  if (confirmations.length > 0 && remark.length >= QUESTION_LIMITS.text)
    throw new Error("its tool call is too long to show to the sender for confirmation");
  const asked = (text.includes(remark.trim()) ? text : `${text}\n\n${remark}`.trim()) || "The agent needs more input.";
  if (confirmations.length === 0) setParts?.(withFlattenedText(listed, asked));
  return { text: asked, question: { text: keepEnd(asked, QUESTION_LIMITS.text - 1, "…"), choices } };
}

/** Passes the answer's data to `setValue`, and returns the parts that make up its text. */
function deliverData(
  groups: readonly (readonly Part[])[],
  { server }: ServerConnection,
  setValue: (value: Json) => void,
): readonly (readonly Part[])[] {
  const data = groups.flat().flatMap(({ content }) => (content?.$case === "data" ? [content.value as Json] : []));
  const [first] = data;
  if (first === undefined) return groups;
  const flattened = answerText(groups, false);
  if (server.messageParts === "intact") {
    // An answer that is too long keeps its data in the text, and fails for its length.
    if (isTooLong(flattened)) return groups;
    setValue(data.length === 1 ? first : data);
    return groups.map((parts) => parts.filter(({ content }) => content?.$case !== "data"));
  }
  // `cotal ask` prints a value instead of the text, so by default there is one only if the two are the same.
  if (flattened === JSON.stringify(first) && !isTooLong(flattened.repeat(2))) setValue(first);
  return groups;
}
