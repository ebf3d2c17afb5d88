/** Drives one conversation of an ACP agent: its only one, or that of a thread. */
import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";
import { setImmediate as nextTurn } from "node:timers/promises";
import type { ClientContext, ContentBlock, SessionNotification, ToolCallUpdate } from "@agentclientprotocol/sdk";
import { hasThreads } from "../../../../shared/agents/files/persona.ts";
import type { AgentQuestion } from "../../../../shared/agents/contract/questions.ts";
import { type AnswerJsonSchema, JSON_SCHEMA_KEY } from "../../../../shared/messaging/contract/answer-schema.ts";
import type { RunnerContext } from "../context.ts";
import type { AttachedFile } from "../control/protocol.ts";
import { withoutMentions } from "../turns/prompts.ts";
import type { ConversationState, Store } from "../turns/store.ts";
import type { Conversations } from "./acp-conversation.ts";
import { relayDenials } from "./acp-denials.ts";
import { type Attempt, type Send, recovering } from "./acp-recovery.ts";
import { type Prompted, steerPrompt } from "./acp-steering.ts";
import { type Collected, collectUpdates } from "./acp-updates.ts";
import { type UsageMeter, countCost } from "./acp-usage.ts";
import type { BackgroundListener, Decision, Driver, OutputListener } from "./driver.ts";
import type { SuppliedText } from "./supplied-text.ts";
import {
  type Explained,
  earlyStopIn,
  endingOf,
  newSuppliedText,
  refusesImages,
  tokensOf,
  uncountedThoughts,
} from "./vendors.ts";

/** What the conversations of one agent program share. */
export type AcpProgram = {
  readonly context: RunnerContext;
  readonly store: Store;
  readonly agent: ClientContext;
  readonly conversations: Conversations;
  readonly usage: UsageMeter;
  /** What a conversation's first prompt starts with. */
  readonly instructions: string;
  readonly permit: (toolCall: ToolCallUpdate, thread?: string) => Promise<Decision>;
  readonly readable: (error: Explained) => Explained;
  readonly explain: (error: unknown, supplied?: SuppliedText) => Promise<Explained>;
};

export type ConversationSource = {
  readonly thread?: string;
  readonly memory: ConversationState;
  /** Returns the session id for the first prompt. */
  readonly first: () => Promise<string>;
  readonly open: (sessionId?: string) => Promise<string>;
};

export type AcpConversation = {
  readonly driver: Driver;
  /** The session that was prompted last. */
  readonly sessionId: () => string | undefined;
  readonly worksInBackground: () => boolean;
  readonly receive: (notification: SessionNotification) => void;
  /** Returns whether the tool call is allowed, or undefined if the question was withdrawn. */
  readonly decide: (toolCall: ToolCallUpdate) => Promise<boolean | undefined>;
  /** Returns whether the questions end the turn. */
  readonly ask: (questions: readonly AgentQuestion[]) => boolean;
};

const NO_ACTIVITY = { updates: 0, outputs: 0, isInTool: false };
const ACTIVITY: readonly string[] = ["agent_message_chunk", "agent_thought_chunk", "tool_call"];

export function driveConversation(
  program: AcpProgram,
  { thread, memory, first, open }: ConversationSource,
): AcpConversation {
  const { store, agent, conversations, usage, instructions, readable, explain } = program;
  const context = { ...program.context, transcript: program.context.transcript.ofThread(thread) };
  const { transcript, preset } = context;
  const { close, canSteer, takesImages, promptFormat } = conversations;
  /** The conversation that was prompted last. Undefined while one is being opened, when updates only replay it. */
  let current: Prompted | undefined;
  /** The text that senders and tools have supplied for the latest prompt. */
  let supplied = newSuppliedText();
  let isCancelled = false;
  let hasWorked = false;
  /** The files of the running turn, and the conversation that has seen them. */
  let attached: { files: readonly AttachedFile[]; sentTo?: string } = { files: [] };
  let listener: BackgroundListener | undefined;
  let output: OutputListener | undefined;
  /** That of the running turn's answer. */
  let jsonSchema: AnswerJsonSchema | undefined;
  let spent = 0;
  let takeQuestions: (questions: readonly AgentQuestion[]) => boolean = () => false;
  let quietTimer: NodeJS.Timeout | undefined;
  /** Set once the model has refused an image, although its program accepts them. */
  let isTextOnly = false;

  const endBackgroundWork = (): void => {
    quietTimer = undefined;
    const text = current?.updates.finish().text ?? "";
    if (text !== "") listener?.text(text);
    listener?.busy(false);
  };
  const receive = ({ sessionId, update }: SessionNotification): void => {
    if (current === undefined) return;
    if (update.sessionUpdate === "usage_update" && update.cost) {
      const before = context.status.get().cost?.amount ?? 0;
      countCost(context.status, sessionId, update.cost, hasThreads(context.launch.persona));
      spent += (context.status.get().cost?.amount ?? 0) - before;
    }
    if (update.sessionUpdate === "current_mode_update") {
      conversations.keepAsking(sessionId, update.currentModeId).catch(context.fail);
    }
    current.updates.add(update);
    if (update.sessionUpdate === "tool_call" || update.sessionUpdate === "tool_call_update")
      supplied.add(JSON.stringify(update));
    if (current.isPrompted || !ACTIVITY.includes(update.sessionUpdate)) return;
    // ACP does not say when work between turns ends, so a pause in it is taken as its end.
    clearTimeout(quietTimer);
    quietTimer = setTimeout(endBackgroundWork, context.timings.quietMs);
    listener?.busy(true);
  };
  const cancelPrompt = (): void => {
    // This fails only if the connection has closed, which stops the runner.
    if (current !== undefined) agent.notify("session/cancel", { sessionId: current.sessionId }).catch(() => undefined);
  };
  const denials = relayDenials(cancelPrompt, () => isCancelled, { format: promptFormat, expands: preset.expands });
  const decide = async (asked: ToolCallUpdate): Promise<Decision> => {
    const [turn, wasPrompted] = [current, current?.isPrompted];
    const call = (await turn?.updates.asked(asked)) ?? asked;
    return wasPrompted === true && (isCancelled || turn?.isPrompted !== true)
      ? { allow: undefined }
      : program.permit(call, thread);
  };

  const send: Send = async (sessionId, body): Promise<Attempt> => {
    // A cancellation can arrive while a conversation is being opened.
    if (isCancelled) return { ended: "normally", text: "", stoppedEarly: "it was cancelled" };
    const turn: Prompted = {
      sessionId,
      updates: collectUpdates(context, () => (hasWorked = true), output),
      isPrompted: true,
    };
    current = turn;
    supplied = newSuppliedText();
    supplied.add(body);
    usage.startPrompt(sessionId);
    // Prompts start with the instructions until a turn completes. Storing this digest records that one has.
    const instructed = createHash("sha256")
      .update(sessionId + instructions)
      .digest("hex");
    const text = withoutMentions(memory.instructed === instructed ? body : instructions + body, preset.expands);
    try {
      const wantsImages = takesImages && !isTextOnly && attached.sentTo !== sessionId;
      const images = wantsImages ? attached.files.flatMap(imageBlocks) : [];
      attached.sentTo = sessionId;
      const response = await agent.request("session/prompt", {
        sessionId,
        prompt: [...images, { type: "text", text }],
        ...(jsonSchema && { _meta: { [JSON_SCHEMA_KEY]: jsonSchema } }),
      });
      // The SDK can deliver a response before the notifications that arrived with it.
      await nextTurn();
      const collected = turn.updates.finish();
      const reported = tokensOf(response) ?? collected.tokens;
      const tokens = usage.endPrompt(
        sessionId,
        reported && reported + uncountedThoughts(context.command.preset, response),
      );
      const ending = endingOf(response, collected, supplied);
      if ("message" in ending) return failed(readable(ending), { ...collected, tokens });
      turn.isComplete = ending.stoppedEarly === undefined;
      if (turn.isComplete) memory.instructed = instructed;
      const isNewConversation = memory.answeredIn !== sessionId;
      memory.answeredIn = sessionId;
      return { ended: "normally", ...collected, tokens, isNewConversation, ...ending };
    } catch (error) {
      await nextTurn();
      const [explained, collected] = [await explain(error, supplied), turn.updates.finish()];
      return failed(explained, { ...collected, tokens: usage.endPrompt(sessionId, collected.tokens) });
    } finally {
      turn.isPrompted = false;
      if (turn.hasStrayTurn === true) cancelPrompt();
    }
  };
  /** Repeats a prompt without its images if the model refuses them. Its text has their paths. */
  const sendWhatModelTakes: Send = async (sessionId, body) => {
    const attempt = await send(sessionId, body);
    const hasImages = attached.files.some(({ imageType }) => imageType !== undefined);
    if (!hasImages || attempt.ended === "normally" || !refusesImages(attempt)) return attempt;
    // The program has kept the image in this conversation. Errors that are no outage lead to a new one.
    if (isTextOnly) return { ...attempt, outage: undefined };
    isTextOnly = true;
    context.status.warn("images", "its model takes no images, so it gets only their paths");
    return sendWhatModelTakes(sessionId, body);
  };
  const prompt = recovering(context, {
    first,
    send: denials.sending(sendWhatModelTakes),
    close,
    explain,
    open: (sessionId) => {
      current = undefined;
      return open(sessionId);
    },
    remember: (sessionId) => {
      memory.conversation = { preset: context.command.preset, sessionId };
      store.saveSoon();
    },
  });
  const steer: Driver["steer"] = async (text) => {
    const turn = current;
    if (turn?.isPrompted !== true) return "refused";
    supplied.add(text);
    const cancel = (): void => (current === turn ? cancelPrompt() : undefined);
    return steerPrompt(agent, turn, withoutMentions(text, preset.expands), { transcript, cancel });
  };
  const driver: Driver = {
    activity: () => (current?.isPrompted === true ? current.updates.activity() : NO_ACTIVITY),
    runningCalls: () => (current?.isPrompted === true ? current.updates.runningCalls() : []),
    recentWork: () => (current?.isPrompted === true ? current.updates.recentWork() : undefined),
    hasWorked: () => hasWorked,
    ...(hasThreads(context.launch.persona) && { spent: () => spent }),
    promptFormat,
    canReopen: conversations.canReopen,
    steer: canSteer ? steer : undefined,
    prompt: (text, message, outputListener) => {
      output = outputListener;
      attached = { files: message.files };
      jsonSchema = message.jsonSchema;
      isCancelled = false;
      hasWorked = false;
      return prompt(text);
    },
    cancel: () => {
      isCancelled = true;
      cancelPrompt();
    },
    onQuestions: (given) => void (takeQuestions = given),
    onBackground: (given) => void (listener = given),
  };
  return {
    driver,
    receive,
    sessionId: () => current?.sessionId,
    worksInBackground: () => quietTimer !== undefined,
    decide: (toolCall) => denials.decide(() => decide(toolCall)),
    ask: (questions) => {
      if (questions.length === 0 || current?.isPrompted !== true || !takeQuestions(questions)) return false;
      // Otherwise the model would continue without the answer.
      driver.cancel();
      return true;
    },
  };
}

const imageBlocks = ({ path, imageType: mimeType }: AttachedFile): ContentBlock[] =>
  mimeType === undefined ? [] : [{ type: "image", mimeType, data: readFileSync(path, "base64") }];

function failed(error: Explained, { text, writtenAt, tokens }: Collected): Attempt {
  const stoppedEarly = earlyStopIn(error.message);
  if (stoppedEarly === undefined) return { ended: "with-error", tokens, ...error };
  return { ended: "normally", text, writtenAt, tokens, stoppedEarly };
}
