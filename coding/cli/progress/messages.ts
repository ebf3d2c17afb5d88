/**
 * Finds out from a task's steps what became of the user's messages. `coding/workflows/do/messages.ts` is the other side.
 *
 * Invariant: a message counts as read only once a turn of the coder has ended that had it.
 */
import { z } from "zod";
import type { RunStep } from "../../../shared/workflows/contract/shapes.ts";
import { takesAnswer } from "../../../shared/workflows/contract/waiting.ts";
import type { Stage } from "./stage.ts";

export const MESSAGE_TOPIC = "messages";

/** `isQueued` means that the coder's program has taken it for the running turn. */
export type SentMessage = {
  readonly id: string;
  readonly text: string;
  readonly at: number;
  readonly isQueued: boolean;
};

const ReceivedMessage = z.object({ value: z.object({ id: z.string(), text: z.string() }) });
const ReceivedInterrupt = z.object({ value: z.object({ interrupt: z.literal(true) }) });
const SteeredTurn = z.object({ steered: z.array(z.string()) });

export const isCoding = ({ kind, name }: RunStep): boolean => kind === "turn" && name === "code";
const isReceipt = ({ kind, name }: RunStep): boolean => kind === "receive" && name === "user-message";

/** Returns why the run would not pass a message on now, or undefined if it would. */
export function obstacleToMessages(steps: readonly RunStep[]): string | undefined {
  const isCheck = ({ kind, name, state }: RunStep): boolean =>
    kind === "signal" && name === "check-messages" && state === "ok";
  if (!steps.some(isCheck)) return "its workflow takes no messages";
  const pending = steps.filter(({ state }) => state === "pending");
  if (pending.some(takesAnswer)) return "it is waiting for an answer, so answer with a note instead";
  if (pending.some(({ kind }) => kind === "land")) return "its change is being delivered";
  if (pending.some(({ kind, name }) => kind === "call" && name === "feedback"))
    return "it is following its pull request, so write a comment there";
  return undefined;
}

/** Whether the step is a turn that failed because the user interrupted it. */
export function wasInterrupted(step: RunStep, steps: readonly RunStep[]): boolean {
  if (!isCoding(step) || step.state !== "failed") return false;
  const later = steps.slice(steps.indexOf(step) + 1);
  const nextTurn = later.findIndex(isCoding);
  return (nextTurn === -1 ? later : later.slice(0, nextTurn)).some(
    (each) => isReceipt(each) && ReceivedInterrupt.safeParse(each.result).success,
  );
}

export function messageStages(steps: readonly RunStep[], sent: readonly SentMessage[], hasEnded: boolean): Stage[] {
  const messages = new Map(sent.map((message) => [message.id, message]));
  const received: string[] = [];
  const read = new Set<string>();
  for (const step of steps) {
    const message = isReceipt(step) ? ReceivedMessage.safeParse(step.result).data?.value : undefined;
    if (message !== undefined) {
      received.push(message.id);
      messages.set(message.id, { ...message, at: step.startedAt, isQueued: false });
    }
    if (!isCoding(step) || step.state !== "ok") continue;
    // The turn's prompt had every unread message that the run had received before.
    for (const id of [...received, ...(SteeredTurn.safeParse(step.result).data?.steered ?? [])]) read.add(id);
  }
  return [...messages.values()].map(({ id, text, at, isQueued }): Stage => {
    const stage = { key: `message ${id}`, quote: text, startedAt: at };
    if (read.has(id)) return { ...stage, state: "done", text: "The coder has read your message" };
    if (hasEnded)
      return { ...stage, state: "warning", text: "The task ended before the coder had handled your message" };
    const when = isQueued ? "is queued for the coder's next step" : "is waiting for the coder";
    return { ...stage, state: "waiting", text: `Your message ${when}` };
  });
}
