/** Connects to an agent over the Agent Client Protocol, on its standard input and output. */
import { Readable, Writable, pipeline } from "node:stream";
import {
  type RequestPermissionRequest,
  type SessionNotification,
  client,
  ndJsonStream,
} from "@agentclientprotocol/sdk";
import { hasThreads } from "../../../../../shared/agents/files/persona.ts";
import { pause } from "../../../../../shared/core/async/wait.ts";
import { ErrorCode, notExecuted } from "../../../../../shared/core/contract/errors.ts";
import type { RunnerContext } from "../../context.ts";
import { CLAUDE_MESSAGE, isCutOff } from "../../presets/claude-usage.ts";
import { at } from "../../../../../shared/agents/programs/presets/preset.ts";
import { MODEL_STOP, ModelStop } from "../../../../../shared/agents/programs/presets/model-stops.ts";
import { PROGRAMS } from "../../../../../shared/agents/programs/programs.ts";
import { hasSwitched, readHistory, takeOver } from "../../resume.ts";
import { outputRecorder } from "../../transcript.ts";
import { baseInstructions, projectInstructions } from "../../prompts/prompts.ts";
import type { Store } from "../../store.ts";
import { SPARE_THREAD, threadOf } from "../../inbox/threads.ts";
import { expandsOf } from "../../prompts/prompt-format.ts";
import { hasSeveralConversations, initialize, storedConversation } from "./conversation.ts";
import { questionsInForm } from "./elicitation.ts";
import { messagesOnly } from "./output.ts";
import { selectOption } from "./permission-option.ts";
import type { AcpProgram } from "./program.ts";
import { type AcpConversation, driveConversation } from "./prompts.ts";
import { ThreadConversations } from "./threads.ts";
import { openUsageMeter } from "./usage.ts";
import type { Child } from "../child.ts";
import type { Driver } from "../driver.ts";
import { claudeResetTime, resetTimeOf } from "../reset-time.ts";
import type { SuppliedText } from "../supplied-text.ts";
import { type Explained, explainError, isQuotaEnd } from "../vendors.ts";

export type AcpHooks = Pick<AcpProgram, "permit"> & { readonly onThreadClosed: (thread: string) => void };

const MAX_ERROR_LENGTH = 400;
/** A closed connection usually means that the program is exiting, and its exit gives the better error. */
const EXIT_WAIT_MS = 3000;

export async function openAcp(context: RunnerContext, child: Child, store: Store, hooks: AcpHooks): Promise<Driver> {
  const { transcript, preset, launch } = context;
  const { permit } = hooks;
  const usage = openUsageMeter(context, store);
  const claudeReset = claudeResetTime();
  /** Undefined while the program starts. */
  let conversationOf: ((sessionId: unknown) => AcpConversation) | undefined = undefined;

  const receive = (notification: SessionNotification): void => {
    const { sessionId, update } = notification;
    const conversation = conversationOf?.(sessionId);
    if (conversation?.sessionId() === sessionId) conversation.receive(notification);
    else if (update.sessionUpdate === "usage_update" && update.cost) usage.replayed(sessionId, update.cost);
  };
  const decide = async ({ sessionId, toolCall }: RequestPermissionRequest): Promise<boolean | undefined> =>
    conversationOf === undefined ? (await permit(toolCall)).allow : conversationOf(sessionId).decide(toolCall);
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
        if (isCutOff(params)) conversationOf?.(at(params, "sessionId")).continueText();
      },
    )
    .onNotification(
      MODEL_STOP,
      (params: unknown) => ModelStop.safeParse(params).data,
      ({ params }) => params && conversationOf?.(params.sessionId).noteStop(params),
    )
    .onRequest("session/request_permission", async ({ params }) => selectOption(context, params, await decide(params)))
    .onRequest("elicitation/create", ({ params }) => {
      const endsTurn = conversationOf?.(at(params, "sessionId")).ask(questionsInForm(params)) === true;
      return { action: endsTurn ? "cancel" : "decline" };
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
  const explain = async (error: unknown, supplied?: SuppliedText): Promise<Explained> => {
    if (connection.signal.aborted) await closed;
    return readable(explainError(error, context.command.preset, supplied));
  };
  const cannotStart = async (error: unknown): Promise<never> => {
    const { message, outage } = await explain(error);
    const signIn =
      PROGRAMS[context.command.preset]?.signIn ?? "list the variable with its API key in the persona's env";
    const next = outage === "auth" ? signIn : undefined;
    throw notExecuted(ErrorCode.FailedPrecondition, `cannot start ${launch.access.name}: ${message}`, next);
  };

  const conversations = await initialize(context, agent, usage).catch(cannotStart);
  const { takesSystemPrompt, promptFormat: format } = conversations;
  const open = (sessionId?: string): Promise<string> => conversations.open(store.state, sessionId);
  const stored = hasSwitched(launch, store) ? undefined : storedConversation(context, store);
  const first = await open(stored).catch(cannotStart);
  // Another session would empty the reopened conversation of a program that has only one.
  const isReopenedReservation = first === stored && store.state.reservedFor !== undefined;
  const isApart =
    hasThreads(launch.persona) &&
    !isReopenedReservation &&
    (await hasSeveralConversations(context, conversations, first));
  if (isApart) hooks.onThreadClosed(SPARE_THREAD);
  // Only now, because if this program had not started, the agent would return to the last one and its conversation.
  if (hasSwitched(launch, store)) takeOver(context, store);
  // `passes` lists what the preset already gives to the program outside ACP.
  const project = takesSystemPrompt ? "" : projectInstructions(launch, { format, expands: expandsOf(context) });
  const instructions =
    preset.passes?.includes("instructions") === true ? "" : `${baseInstructions(launch, format)}\n\n${project}`;
  // The end of another agent's transcript has the messages of all its senders. Whoever has copied it could read them.
  const history = readHistory(context.dir, launch.fresh);
  const historyOf = (thread: string | undefined): string => {
    const isResumers = launch.resumedBy !== undefined && isApart && thread === threadOf(launch, launch.resumedBy);
    return isResumers || !hasThreads(launch.persona) ? history : "";
  };

  const program = {
    context,
    store,
    agent,
    conversations,
    usage,
    usageStyle: { isPerTurn: false },
    instructions,
    historyOf,
    permit,
    readable,
    explain,
  };
  const main = driveConversation(program, { memory: store.state, first: async () => first, open });
  const threads = new ThreadConversations(program, first, hooks.onThreadClosed);
  conversationOf = (sessionId) => threads.withSession(sessionId) ?? main;
  if (hasThreads(launch.persona) && !isApart) return main.driver;
  return {
    ...main.driver,
    sharesServers: conversations.sharesServers(),
    forThread: (thread) => threads.use(thread),
    closeThread: (thread) => threads.closeIfIdle(thread),
  };
}
