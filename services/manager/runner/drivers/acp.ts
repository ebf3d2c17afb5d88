/** Drives an agent over the Agent Client Protocol, on its standard input and output. */
import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";
import { Readable, Writable, pipeline } from "node:stream";
import { setImmediate as nextTurn } from "node:timers/promises";
import {
  type ContentBlock,
  type RequestPermissionRequest,
  type RequestPermissionResponse,
  type SessionNotification,
  type ToolCallUpdate,
  client,
  ndJsonStream,
} from "@agentclientprotocol/sdk";
import type { AgentQuestion } from "../../../../shared/agents/contract/questions.ts";
import { pause } from "../../../../shared/core/async/wait.ts";
import { ErrorCode, notExecuted } from "../../../../shared/core/contract/errors.ts";
import type { RunnerContext } from "../context.ts";
import { CLAUDE_MESSAGE } from "../presets/claude-usage.ts";
import { PROGRAMS } from "../../../../shared/agents/programs/programs.ts";
import { hasSwitched, readHistory, takeOver } from "../resume.ts";
import { outputRecorder } from "../transcript.ts";
import { baseInstructions, projectLine, withoutMentions } from "../turns/prompts.ts";
import type { Store } from "../turns/store.ts";
import { type Conversations, initialize, storedConversation } from "./acp-conversation.ts";
import { relayDenials } from "./acp-denials.ts";
import { questionsInForm } from "./acp-elicitation.ts";
import { messagesOnly } from "./acp-output.ts";
import { type Attempt, type Send, recovering } from "./acp-recovery.ts";
import { type Prompted, steerPrompt } from "./acp-steering.ts";
import { type Collected, collectUpdates } from "./acp-updates.ts";
import { countCost, openUsageMeter } from "./acp-usage.ts";
import type { Child } from "./child.ts";
import type { BackgroundListener, Decision, Driver } from "./driver.ts";
import { claudeResetTime, resetTimeOf } from "./reset-time.ts";
import {
  type Explained,
  earlyStopIn,
  endingOf,
  explainError,
  isQuotaEnd,
  refusesImages,
  tokensOf,
  uncountedThoughts,
} from "./vendors.ts";
import type { AttachedFile } from "../control/protocol.ts";

/** Decides a permission request. */
export type Permit = (toolCall: ToolCallUpdate) => Promise<Decision>;

const MAX_ERROR_LENGTH = 400;
/** A closed connection usually means that the program is exiting, and its exit gives the better error. */
const EXIT_WAIT_MS = 3000;
const NO_ACTIVITY = { updates: 0, outputs: 0, isInTool: false };
const ACTIVITY: readonly string[] = ["agent_message_chunk", "agent_thought_chunk", "tool_call"];

export async function openAcp(context: RunnerContext, child: Child, store: Store, permit: Permit): Promise<Driver> {
  const { transcript, preset, launch } = context;
  /** The conversation that was prompted last. Undefined while one is being opened, when updates only replay it. */
  let current: Prompted | undefined;
  let conversations: Conversations | undefined;
  let isCancelled = false;
  let hasWorked = false;
  /** The files of the running turn, and the conversation that has seen them. */
  let attached: { files: readonly AttachedFile[]; sentTo?: string } = { files: [] };
  let listener: BackgroundListener | undefined;
  let takeQuestions: (questions: readonly AgentQuestion[]) => boolean = () => false;
  let quietTimer: NodeJS.Timeout | undefined;
  /** Set once the model has refused an image, although its program accepts them. */
  let isTextOnly = false;
  const usage = openUsageMeter(context, store);
  const claudeReset = claudeResetTime();

  const endBackgroundWork = (): void => {
    const text = current?.updates.finish().text ?? "";
    if (text !== "") listener?.text(text);
    listener?.busy(false);
  };
  const receive = ({ sessionId, update }: SessionNotification): void => {
    const cost = update.sessionUpdate === "usage_update" ? update.cost : undefined;
    if (current?.sessionId !== sessionId) return cost ? usage.replayed(sessionId, cost) : undefined;
    if (cost) countCost(context.status, sessionId, cost);
    if (update.sessionUpdate === "current_mode_update") {
      conversations?.keepAsking(sessionId, update.currentModeId).catch(context.fail);
    }
    current.updates.add(update);
    if (current.isPrompted || !ACTIVITY.includes(update.sessionUpdate)) return;
    // ACP does not say when work between turns ends, so a pause in it is taken as its end.
    clearTimeout(quietTimer);
    quietTimer = setTimeout(endBackgroundWork, context.timings.quietMs);
    listener?.busy(true);
  };
  const cancelPrompt = (): void => {
    if (current !== undefined) agent.notify("session/cancel", { sessionId: current.sessionId }).catch(() => closed);
  };
  const denials = relayDenials(cancelPrompt, () => isCancelled);
  const decide: Permit = async (asked) => {
    const [turn, wasPrompted] = [current, current?.isPrompted];
    const call = (await turn?.updates.asked(asked)) ?? asked;
    return wasPrompted === true && (isCancelled || turn?.isPrompted !== true) ? { allow: undefined } : permit(call);
  };
  const messages = pipeline(child.stdout.setEncoding("utf8"), messagesOnly(outputRecorder(transcript)), (error) => {
    if (error && !context.stopping.aborted) transcript.add("runner", `Cannot read its output: ${error.message}`);
  });
  const connection = client({ name: "cotal" })
    .onNotification("session/update", ({ params }) => receive(params))
    .onNotification(
      CLAUDE_MESSAGE,
      (params: unknown) => params,
      ({ params }) => {
        usage.claudeMessage(params);
        claudeReset.receive(params);
      },
    )
    .onRequest("session/request_permission", async ({ params }) =>
      selectOption(params, await denials.decide(() => decide(params.toolCall))),
    )
    .onRequest("elicitation/create", ({ params }) => {
      const questions = questionsInForm(params);
      if (questions.length === 0 || current?.isPrompted !== true || !takeQuestions(questions))
        return { action: "decline" };
      // Otherwise the model would continue without the answer.
      isCancelled = true;
      cancelPrompt();
      return { action: "cancel" };
    })
    .connect(ndJsonStream(Writable.toWeb(child.stdin), Readable.toWeb(messages) as ReadableStream<Uint8Array>));
  const { agent } = connection;
  const closed = connection.closed.then(async () => {
    await pause(EXIT_WAIT_MS, context.stopping);
    context.fail(notExecuted(ErrorCode.FailedPrecondition, `${launch.access.name} closed its ACP connection`));
  });
  const readable = (error: Explained): Explained => ({
    ...error,
    resetsAt: isQuotaEnd(error) ? resetTimeOf(error.message, Date.now(), claudeReset.get()) : undefined,
    message: transcript.clean(error.message.replace(/\s+/g, " "), MAX_ERROR_LENGTH),
  });
  const explain = async (error: unknown): Promise<Explained> => {
    if (connection.signal.aborted) await closed;
    return readable(explainError(error, context.command.preset));
  };
  const cannotStart = async (error: unknown): Promise<never> => {
    const { message, outage } = await explain(error);
    const signIn =
      PROGRAMS[context.command.preset]?.signIn ?? "list the variable with its API key in the persona's env";
    const next = outage === "auth" ? signIn : undefined;
    throw notExecuted(ErrorCode.FailedPrecondition, `cannot start ${launch.access.name}: ${message}`, next);
  };

  const { open, close, canSteer, takesImages, takesSystemPrompt, isModel } = (conversations = await initialize(
    context,
    agent,
    usage,
  ).catch(cannotStart));
  const first = await open(hasSwitched(launch, store) ? undefined : storedConversation(context, store)).catch(
    cannotStart,
  );
  // Only now, because if this program had not started, the agent would return to the last one and its conversation.
  if (hasSwitched(launch, store)) takeOver(context, store);
  // `passes` lists what the preset already gives to the program outside ACP.
  const project = takesSystemPrompt ? "" : projectLine(launch);
  const standing = preset.passes?.includes("instructions") === true ? "" : `${baseInstructions(launch)}\n\n${project}`;
  // An agent that continues another's work is also shown the end of that agent's transcript.
  const instructions = standing + readHistory(context.dir, launch.fresh);

  const send: Send = async (sessionId, body): Promise<Attempt> => {
    // A cancellation can arrive while a conversation is being opened.
    if (isCancelled) return { ended: "normally", text: "", stoppedEarly: "it was cancelled" };
    const turn: Prompted = { sessionId, updates: collectUpdates(context, () => (hasWorked = true)), isPrompted: true };
    current = turn;
    usage.startPrompt(sessionId);
    // Prompts start with the instructions until a turn completes. Storing this digest records that one has.
    const instructed = createHash("sha256")
      .update(sessionId + instructions)
      .digest("hex");
    const text = withoutMentions(store.state.instructed === instructed ? body : instructions + body, preset.expands);
    try {
      const wantsImages = takesImages && !isTextOnly && attached.sentTo !== sessionId;
      const images = wantsImages ? attached.files.flatMap(imageBlocks) : [];
      attached.sentTo = sessionId;
      const response = await agent.request("session/prompt", {
        sessionId,
        prompt: [...images, { type: "text", text }],
      });
      // The SDK can deliver a response before the notifications that arrived with it.
      await nextTurn();
      const collected = turn.updates.finish();
      const reported = tokensOf(response) ?? collected.tokens;
      const tokens = usage.endPrompt(reported && reported + uncountedThoughts(context.command.preset, response));
      const ending = endingOf(response, collected);
      if ("message" in ending) return failed(readable(ending), { ...collected, tokens });
      turn.isComplete = ending.stoppedEarly === undefined;
      if (turn.isComplete) store.state.instructed = instructed;
      return { ended: "normally", ...collected, tokens, ...ending };
    } catch (error) {
      const [explained, collected] = [await explain(error), turn.updates.finish()];
      return failed(explained, { ...collected, tokens: usage.endPrompt(collected.tokens) });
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
  const reopen: Conversations["open"] = (sessionId) => {
    current = undefined;
    return open(sessionId);
  };
  const prompt = recovering(context, store, first, {
    send: denials.sending(sendWhatModelTakes),
    close,
    open: reopen,
    explain,
  });
  const steer: Driver["steer"] = async (text) => {
    const turn = current;
    if (turn?.isPrompted !== true) return "refused";
    const cancel = (): void => (current === turn ? cancelPrompt() : undefined);
    return steerPrompt(agent, turn, withoutMentions(text, preset.expands), { transcript, cancel });
  };
  return {
    activity: () => (current?.isPrompted === true ? current.updates.activity() : NO_ACTIVITY),
    runningCalls: () => (current?.isPrompted === true ? current.updates.runningCalls() : []),
    recentWork: () => (current?.isPrompted === true ? current.updates.recentWork() : undefined),
    hasWorked: () => hasWorked,
    isModel,
    canReopen: conversations.canReopen,
    steer: canSteer ? steer : undefined,
    prompt: (text, files = []) => {
      attached = { files };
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
}

const imageBlocks = ({ path, imageType: mimeType }: AttachedFile): ContentBlock[] =>
  mimeType === undefined ? [] : [{ type: "image", mimeType, data: readFileSync(path, "base64") }];

function failed(error: Explained, { text, writtenAt, tokens }: Collected): Attempt {
  const stoppedEarly = earlyStopIn(error.message);
  if (stoppedEarly === undefined) return { ended: "with-error", tokens, ...error };
  return { ended: "normally", text, writtenAt, tokens, stoppedEarly };
}

/** Never selects an "always" option, which the agent might save in the user's settings. */
function selectOption({ options }: RequestPermissionRequest, allow: boolean | undefined): RequestPermissionResponse {
  const option =
    allow === undefined ? undefined : options.find(({ kind }) => kind === (allow ? "allow_once" : "reject_once"));
  return {
    outcome: option === undefined ? { outcome: "cancelled" } : { outcome: "selected", optionId: option.optionId },
  };
}
