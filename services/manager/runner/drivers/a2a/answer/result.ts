/** Makes a task that has ended, or that needs input, the result of a turn. */
import { type Part, TaskState } from "@a2a-js/sdk";
import { type AgentQuestion, QUESTION_LIMITS } from "../../../../../../shared/agents/contract/questions.ts";
import type { Json } from "../../../../../../shared/core/contract/canonical.ts";
import { keepEnd } from "../../../../../../shared/core/contract/shorten.ts";
import { text as textPart } from "../../../../../../shared/messaging/contract/parts.ts";
import { withoutReasoning } from "../../../answers/without-reasoning.ts";
import { isTooLong } from "../../../long-text.ts";
import type { OutputListener, PlainMessage } from "../../driver.ts";
import { questionFor } from "../confirmations.ts";
import type { ServerConnection } from "../connection.ts";
import { hasMoreThanText, listParts, withFlattenedText } from "./listed-parts.ts";
import type { RemoteTask } from "../task.ts";
import { textIn } from "../wire/parts.ts";
import { answerText, deliverFiles } from "./text-and-files.ts";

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
};
const PARTS_ADVICE = "make the server send only the text, data and file parts of A2A";
const NOTHING_NEW = "The agent ended its task without a further answer.";

export function assertNotFailed({ view }: RemoteTask): void {
  const failure = FAILURES[view.state];
  if (failure === undefined) return;
  const remark = remarkIn(view.statusParts);
  throw new Error(remark === "" ? failure : `${failure}: ${remark}`);
}

export async function resultOf(
  { view, sent }: RemoteTask,
  connection: ServerConnection,
  { message, listener, signal }: Turn,
): Promise<TaskResult> {
  const hasSchema = message.schema !== undefined;
  const { interruption, unreadInAnswer } = view;
  if (unreadInAnswer !== undefined)
    throw new Error(`its answer has a part that Cotal cannot read: ${unreadInAnswer.shape}; ${PARTS_ADVICE}`);
  if (interruption?.kind === "question" && interruption.text) return questionResult(interruption.text, []);
  const answer = view.answer.groups.map((group) => partsWithoutReasoning(group, hasSchema));
  const parts = answer.flat();
  const { delivered, remarks } = await deliverFiles(connection, parts, listener?.file, signal);
  const setValue = hasSchema || view.needsInput ? undefined : listener?.value;
  const groups = setValue === undefined ? answer : deliverData(answer, connection, setValue);
  const text = [answerText(groups, hasSchema), ...remarks].join("\n").trim();
  const listed = listParts(answer, delivered);
  const setParts = hasSchema || !hasMoreThanText(listed) ? undefined : listener?.parts;
  if (!view.needsInput) {
    const isIntact = connection.server.messageParts === "intact";
    setParts?.(isIntact ? [...listed, ...remarks.map(textPart)] : withFlattenedText(listed, text));
    const hasOnlyEarlierAnswer = parts.length === 0 && (sent.continues?.artifacts.length ?? 0) > 0;
    return { text: hasOnlyEarlierAnswer ? NOTHING_NEW : text };
  }

  const confirmations = interruption?.kind === "confirmation" ? interruption.calls : [];
  const { text: remark, choices } =
    confirmations.length > 0 ? questionFor(confirmations) : { text: remarkIn(view.statusParts), choices: [] };
  if (confirmations.length > 0 && remark.length >= QUESTION_LIMITS.text)
    throw new Error("its tool call is too long to show to the sender for confirmation");
  const asked = (text.includes(remark.trim()) ? text : `${text}\n\n${remark}`.trim()) || "The agent needs more input.";
  if (confirmations.length === 0) setParts?.(withFlattenedText(listed, asked));
  return questionResult(asked, choices);
}

const remarkIn = (parts: readonly Part[] | undefined): string => withoutReasoning(textIn(parts), false);

/** If the parts' text starts with reasoning, their first text part gets the rest. */
function partsWithoutReasoning(parts: readonly Part[], hasSchema: boolean): readonly Part[] {
  const value = withoutReasoning(textIn(parts), hasSchema);
  if (value === textIn(parts)) return parts;
  const first = parts.find(({ content }) => content?.$case === "text");
  return parts
    .filter((part) => part === first || part.content?.$case !== "text")
    .map((part) => (part === first ? { ...part, content: { $case: "text", value } } : part));
}

const questionResult = (text: string, choices: AgentQuestion["choices"]): TaskResult => ({
  text,
  question: { text: keepEnd(text, QUESTION_LIMITS.text - 1, "…"), choices },
});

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
