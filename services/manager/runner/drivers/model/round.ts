/**
 * Works on one request, message or workflow turn: calls the model, runs the tools that it asks for, and repeats that until it
 * answers.
 *
 * Invariant: the stored steps alone decide what happens next. So after a crash, or at another holder, the same loop continues
 * the round, and repeats no call whose result is stored.
 */
import type { LanguageModelV4CallOptions } from "@ai-sdk/provider";
import type { AgentQuestion } from "../../../../../shared/agents/contract/questions.ts";
import { shortDigest } from "../../../../../shared/requests/contract/requests.ts";
import type { InputStep, ModelStep, Step } from "../../../../../shared/requests/contract/conversations.ts";
import { type Conversation, type Round, fitsInEntry } from "./conversation.ts";
import { PromptTooLong } from "./failures.ts";
import { callsOf, filesOf, hasUsableReply, lengthOf, messagesOf, modelSteps, textOf } from "./messages.ts";
import type { Model, ModelCall } from "./model.ts";
import { type Shortening, hasServerShortened, shorteningSoFar, shorter } from "./shorten.ts";
import { runCalls } from "./tools/calls.ts";
import { questionsIn } from "./tools/question.ts";
import type { CallContext, Tool } from "./tools/tool.ts";
import { withChatSpan } from "./chat-span.ts";

export type RoundContext = CallContext & {
  readonly model: Model;
  readonly conversation: Conversation;
  /** The earlier rounds that this agent may show its model. */
  readonly earlier: readonly Round[];
  readonly listTools: (steps: readonly Step[]) => Promise<readonly Tool[]>;
  readonly listener: Parameters<Model["call"]>[1];
  /** Called for each reply, before it is stored. */
  readonly onReply: (step: ModelStep) => void;
  /** Set to make the model answer in this form, without tools. */
  readonly responseFormat: LanguageModelV4CallOptions["responseFormat"];
};

export type RoundEnd = {
  readonly text: string;
  readonly stoppedEarly?: string | undefined;
  readonly questions?: readonly AgentQuestion[];
};

const DEFAULT_MAX_MODEL_CALLS = 25;
const MALFORMED_CALL: InputStep = { kind: "input", text: "Your tool call was not well-formed. Write it again." };

/** `inputs` are for the model, and not stored yet. They are stored with its reply, because a turn that is repeated has them again. */
export async function runRound(context: RoundContext, inputs: readonly InputStep[]): Promise<RoundEnd> {
  const { conversation, launch, signal } = context;
  const { maxModelCalls = DEFAULT_MAX_MODEL_CALLS } = launch.persona;
  const { steps } = conversation;
  if (!inputs.every((input) => fitsInEntry([input]))) throw new Error("it is too long to be stored; send it as a file");

  for (let unstored = inputs; ; unstored = []) {
    signal.throwIfAborted();
    const last = [...steps, ...unstored].findLast(({ kind }) => kind === "input" || kind === "model");
    if (last?.kind === "model") {
      const calls = callsOf(last);
      if (calls.length === 0) return { text: textOf(last), stoppedEarly: last.stoppedEarly };
      // The model would never read their results.
      if (modelSteps(steps).length >= maxModelCalls) return { text: "", stoppedEarly: endlessLoop(maxModelCalls) };
      await runCalls(context, last, await context.listTools(steps));
      const questions = questionsIn(last, steps);
      if (questions.length > 0) return { text: textOf(last), questions };
    }
    const { step, isMalformed } = await callModel(context, [...steps, ...unstored]);
    const triesAgain = isMalformed && modelSteps(steps).length + 1 < maxModelCalls;
    await conversation.add(...unstored, step, ...(triesAgain ? [MALFORMED_CALL] : []));
  }
}

const endlessLoop = (limit: number): string =>
  `the model still asked for tools after ${limit} calls, which is its maxModelCalls`;

async function callModel(
  context: RoundContext,
  steps: readonly Step[],
): Promise<{ step: ModelStep; isMalformed: boolean }> {
  const { conversation, model, listener, signal, transcript, responseFormat } = context;
  const earlier = context.earlier.filter((round) => hasUsableReply(round.steps));
  const tools = responseFormat === undefined ? await context.listTools(steps) : [];

  for (let shortened = shorteningSoFar(earlier, steps); ;) {
    const call = await modelCallOf(context, earlier, steps, tools, shortened);
    const startedAt = performance.now();
    try {
      const { isMalformed, content, ...reply } = await withChatSpan(context, steps, () =>
        model.call(call, listener, signal),
      );
      let number = modelSteps(steps).flatMap(callsOf).length;
      const step = storable({
        kind: "model",
        model: model.name,
        by: context.session.me.uid,
        content: content.map((part) => (part.type === "call" ? { ...part, number: number++ } : part)),
        ...reply,
        durationMs: Math.round(performance.now() - startedAt),
        promptLength: lengthOf(call.prompt),
        setup: shortDigest([model.name, context.launch.persona.instructions, tools.map(({ name }) => name)]),
        shortened,
      });
      context.onReply(step);
      return { step, isMalformed };
    } catch (thrown) {
      if (!(thrown instanceof PromptTooLong)) throw thrown;
      shortened = shorter(shortened, earlier, conversation.position, steps);
      if (shortened === undefined)
        throw new Error(`it is too long for the model: ${thrown.message}`, { cause: thrown });
      transcript.add("runner", `Shortening the conversation, because ${thrown.message}`);
    }
  }
}

async function modelCallOf(
  { launch, model, files, responseFormat }: RoundContext,
  earlier: readonly Round[],
  steps: readonly Step[],
  tools: readonly Tool[],
  shortened: Shortening,
): Promise<ModelCall> {
  const { from = 0, resultLength } = shortened ?? {};
  const rounds = [...earlier.filter(({ position }) => position >= from).map((round) => round.steps), steps];
  const shown = await files.show(filesOf(rounds.flat()), filesOf(steps.slice(0, 1)));
  const instructions = launch.persona.instructions.trim();
  return {
    prompt: [
      ...(instructions === "" ? [] : [{ role: "system", content: instructions } as const]),
      ...messagesOf(rounds, { model: model.name, resultLength, files: shown }),
    ],
    tools: tools.map(({ name, description, inputSchema }) => ({ type: "function", name, description, inputSchema })),
    ...(responseFormat && { responseFormat }),
  };
}

/** Its tokens still count if its content cannot be stored. */
function storable(step: ModelStep): ModelStep {
  if (!fitsInEntry([step])) return { ...step, content: [], stoppedEarly: "the model's reply is too long to be stored" };
  const isEmpty = callsOf(step).length === 0 && textOf(step).trim() === "";
  return isEmpty ? { ...step, stoppedEarly: step.stoppedEarly ?? "the model gave an empty answer" } : step;
}

/** Whether the model answered without some of the conversation. Its oldest rounds can also have expired. */
export function wasShortened({ conversation, earlier }: Pick<RoundContext, "conversation" | "earlier">): boolean {
  const { steps } = conversation;
  const hasExpired = (conversation.earlier[0]?.position ?? 0) > 0;
  return hasExpired || modelSteps(steps).at(-1)?.shortened !== undefined || hasServerShortened(earlier, steps);
}
