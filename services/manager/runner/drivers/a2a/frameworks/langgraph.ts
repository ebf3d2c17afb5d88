/**
 * Adapts to LangGraph's server. It puts a graph's interrupts in an artifact, and stores neither that nor the answer with
 * its task. A stored task has the same status message whatever the agent has answered.
 */
import { type AgentCard, type Artifact, type Message, type Part, Role, type Task, TaskState } from "@a2a-js/sdk";
import { z } from "zod";
import { isObject } from "../../../../../../shared/core/contract/json.ts";
import type { Confirmation } from "../confirmations.ts";
import { parseReply } from "../wire/fields.ts";
import { dataIn, dataPart, textIn } from "../wire/parts.ts";
import type { Framework, Interruption, ServerAccess, WaitingTask } from "./framework.ts";

const INTERRUPT_ARTIFACT = "Interrupt";
const PLACEHOLDER = "Task completed successfully";
/** The middleware's default description, which only repeats the call. */
const DEFAULT_HINT = /^Tool execution requires approval\n/;
/** Graphs also use a plain interrupt for an approval, and then often take any text for a yes. Only its words show that. */
const ASKS_FOR_APPROVAL = /approv|proceed|permission|authori[sz]|"(?:action|tool)\w*":/i;

const Tags = z.object({ skills: z.array(z.object({ tags: z.array(z.string()).default([]) })) });
const Interrupt = z.object({ id: z.string().nullish(), value: z.unknown() });
type Interrupt = z.infer<typeof Interrupt>;
const ThreadState = z.object({ tasks: z.array(z.object({ interrupts: z.array(Interrupt), result: z.unknown() })) });

const Action = z.object({ name: z.string(), args: z.unknown(), description: z.string().optional() });
/** The two modes of `HumanInTheLoopMiddleware`. Its JavaScript version writes camel case. */
const BatchedReview = z.union([
  z.object({ action_requests: z.array(Action).min(1) }).transform((review) => review.action_requests),
  z.object({ actionRequests: z.array(Action).min(1) }).transform((review) => review.actionRequests),
]);
const SingleReview = Action.extend({ type: z.literal("tool_approval") });

type Review = { readonly id: string; readonly calls: readonly Confirmation[]; readonly isBatched: boolean };

const hasKey = (part: Part, key: string): boolean => dataIn([part]).some((data) => isObject(data) && key in data);
const isInterrupt = (container: Message | Artifact): boolean =>
  "name" in container && container.name === INTERRUPT_ARTIFACT;

export const langGraph: Framework = {
  recognizes,
  hasCumulativeStatuses: true,
  correctStoredTask,
  isToolTraffic: (part) => hasKey(part, "tool_results"),
  isPrivate: isInterrupt,
  interruptionOf,
  isDecision: (part) => hasKey(part, "resume"),
};

function recognizes(card: AgentCard): boolean {
  const skills = Tags.safeParse(card).data?.skills ?? [];
  return skills.some(({ tags }) => tags.join() === "assistant,langgraph");
}

function interruptionOf({ artifacts }: WaitingTask): Interruption | undefined {
  const parts = artifacts.findLast(isInterrupt)?.parts;
  const interrupts = dataIn(parts).flatMap((data) => Interrupt.safeParse(data).data ?? []);
  if (interrupts.length === 0) return undefined;
  // With several interrupts, a graph needs the id for each value. It asks again for those that get none.
  const resume = (values: readonly (readonly [string, unknown])[]): Part[] => [
    dataPart({ resume: interrupts.length === 1 ? values[0]?.[1] : Object.fromEntries(values) }),
  ];
  const reviews = interrupts.flatMap((interrupt) => reviewIn(interrupt) ?? []);
  if (reviews.length === 0) {
    const texts = interrupts.map(({ value }) => (typeof value === "string" ? value : JSON.stringify(value ?? null)));
    const replyToAll = (text: string): Part[] => resume(interrupts.map(({ id }) => [id ?? "", text]));
    const text = texts.join("\n\n");
    return {
      kind: "question",
      text,
      mayBeApproval: ASKS_FOR_APPROVAL.test(text),
      reply: interrupts.length > 1 ? replyToAll : undefined,
    };
  }
  const calls = reviews.flatMap((review) => review.calls);
  const resumeValue = (review: Review, approved: readonly boolean[]): unknown => {
    const decisions = review.calls.map((call) => ({ type: approved[calls.indexOf(call)] ? "approve" : "reject" }));
    return review.isBatched ? { decisions } : decisions[0];
  };
  return {
    kind: "confirmation",
    calls,
    decide: (approved) => resume(reviews.map((review) => [review.id, resumeValue(review, approved)])),
  };
}

function reviewIn({ id, value }: Interrupt): Review | undefined {
  const single = SingleReview.safeParse(value).data;
  const actions = single === undefined ? BatchedReview.safeParse(value).data : [single];
  if (actions === undefined) return undefined;
  const calls = actions.map(({ name, args, description = "" }, index) => ({
    id: `${id ?? ""}/${index}`,
    tool: name,
    input: args,
    hint: description === "" || DEFAULT_HINT.test(description) ? undefined : description,
  }));
  return { id: id ?? "", calls, isBatched: single === undefined };
}

/** Gives a stored task the artifact that the reply to its message had. */
async function correctStoredTask(task: Task, server: ServerAccess): Promise<Task> {
  const { status, artifacts, history } = task;
  if (status === undefined || artifacts.length > 0) return task;
  if (status.state === TaskState.TASK_STATE_INPUT_REQUIRED && status.message === undefined) {
    const interrupts = await readInterrupts(task.contextId, server);
    // The time of the latest run tells one question of a task from the next.
    const message = emptyMessage(status.timestamp ?? "");
    const restored = interrupts.length === 0 ? [] : [artifactOf(INTERRUPT_ARTIFACT, interrupts.map(dataPart))];
    return { ...task, status: { ...status, message }, artifacts: restored, history: [] };
  }
  if (textIn(status.message?.parts) !== PLACEHOLDER) return task;
  const last = history.at(-1);
  const restored = last?.role === Role.ROLE_AGENT ? [artifactOf("Assistant Response", last.parts)] : [];
  return { ...task, status: { ...status, message: undefined }, artifacts: restored, history: [] };
}

/** A proxy may pass on only the A2A routes. A plain question can then still be answered. */
async function readInterrupts(thread: string, { url, send, signal, log }: ServerAccess): Promise<Interrupt[]> {
  const path = `/threads/${encodeURIComponent(thread)}/state`;
  const read = async (): Promise<z.infer<typeof ThreadState>> => {
    const response = await send(url.replace(/\/a2a\/[^/]+\/?$/, "") + path, { signal });
    const state = ThreadState.safeParse(parseReply(await response.text())).data;
    if (state === undefined) throw new Error(`HTTP ${response.status}`);
    return state;
  };
  const state = await read().catch((error: Error) => {
    signal.throwIfAborted();
    log(`Cannot read its question from LangGraph's route ${path}: ${error.message}`);
    return undefined;
  });
  // A step that has been answered keeps its interrupt until the steps beside it have ended.
  return (state?.tasks ?? []).flatMap(({ interrupts, result }) => (isObject(result) ? [] : interrupts));
}

const artifactOf = (name: string, parts: Part[]): Artifact => ({
  artifactId: name,
  name,
  description: "",
  parts,
  metadata: undefined,
  extensions: [],
});

const emptyMessage = (messageId: string): Message => ({
  messageId,
  contextId: "",
  taskId: "",
  role: Role.ROLE_AGENT,
  parts: [],
  metadata: undefined,
  extensions: [],
  referenceTaskIds: [],
});
