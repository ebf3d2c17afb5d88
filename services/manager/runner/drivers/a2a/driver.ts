/** Drives an agent that is an A2A server. Each of its conversations is one of that server's contexts. */
import type { AgentQuestion } from "../../../../../shared/agents/contract/questions.ts";
import type { A2aServer } from "../../../../../shared/agents/programs/a2a-server.ts";
import { pause } from "../../../../../shared/core/async/wait.ts";
import type { RunnerContext } from "../../context.ts";
import { fitAnswer, isTooLong } from "../../long-text.ts";
import type { Permissions } from "../../permissions/permissions.ts";
import type { ConversationState, SentMessage, Store } from "../../store.ts";
import { recallThread } from "../../inbox/threads.ts";
import type { Driver, OutputListener, PlainMessage, PromptResult } from "../driver.ts";
import { cancelAbandonedTasks, cancelTask } from "./cancellations.ts";
import { type Confirmation, toolCallOf } from "./confirmations.ts";
import { ServerConnection } from "./connection.ts";
import { ServerOutage } from "./http.ts";
import { assertNotFailed, resultOf } from "./answer/result.ts";
import { RemoteTask } from "./task.ts";
import { tokenSourceOf } from "./tokens.ts";

type Shared = {
  readonly context: RunnerContext;
  readonly store: Store;
  readonly connection: ServerConnection;
  readonly describe: (error: unknown) => string;
  readonly permit: Permissions["request"];
  /** The messages whose tasks have ended in this runner. They stay stored, in case it dies before it has replied. */
  readonly ended: WeakSet<SentMessage>;
  readonly followed: WeakSet<SentMessage>;
};

const MAX_ERROR_LENGTH = 400;
const START_POLL_MS = 200;

/** Waits only for a server that the runner has started. Any other may be down for long, and requests then wait. */
export async function openA2a(
  context: RunnerContext,
  server: A2aServer,
  store: Store,
  permit: Permissions["request"],
): Promise<Driver> {
  const { launch, stopping, transcript } = context;
  const describe = (error: unknown): string =>
    transcript.clean(error instanceof Error ? error.message : String(error), MAX_ERROR_LENGTH).replace(/\s+/g, " ");
  const connection = new ServerConnection(server, describe, tokenSourceOf(server, transcript.addSecret));
  await connection.check();
  while (launch.persona.command !== undefined && connection.connected === undefined && !stopping.aborted) {
    await pause(START_POLL_MS, stopping);
    await connection.check();
  }
  if (launch.fresh === true) store.state.remote = store.state.threads = undefined;

  const shared: Shared = {
    context,
    store,
    connection,
    describe,
    permit,
    ended: new WeakSet(),
    followed: new WeakSet(),
  };
  return {
    ...driveConversation(shared, store.state),
    // A server that the runner has started would lose its conversations.
    canReopen: () => launch.persona.command === undefined,
    forThread: (thread) => ({
      driver: driveConversation(shared, recallThread(store, thread), thread),
      release: () => undefined,
    }),
    watchRequests: (hasEnded) => cancelAbandonedTasks(shared, hasEnded),
    watchHealth: (listener) => {
      connection.onChange = () => listener(connection.health);
      connection.onChange();
    },
  };
}

function driveConversation(shared: Shared, memory: ConversationState, thread?: string): Driver {
  const { context, store, connection, describe, permit, ended, followed } = shared;
  const transcript = context.transcript.ofThread(thread);
  let running = new AbortController();
  let updates = 0;
  let takeQuestions: (questions: readonly AgentQuestion[]) => boolean = () => false;

  // A persona can have `permissions: allow` for other reasons, so that alone must not approve a call.
  const needsPerson = connection.server.confirmations !== "permissions";
  const askOwner = async (confirmation: Confirmation): Promise<boolean> =>
    (await permit(toolCallOf(confirmation), thread, { needsPerson })).allow === true;
  const conclude = async (
    task: RemoteTask,
    message: PlainMessage,
    listener?: OutputListener,
  ): Promise<PromptResult> => {
    assertNotFailed(task);
    const { contextId, interruption } = task.view;
    const shownCalls = interruption?.kind === "confirmation" ? interruption.calls.map(({ id }) => id) : undefined;
    memory.remote = { contextId, taskId: task.sent.taskId, shownCalls };
    const { text, question } = await resultOf(task, connection, { message, listener, signal: running.signal });
    if (question !== undefined) takeQuestions([question]);
    transcript.add("text", fitAnswer(text));
    return {
      ended: "normally",
      text: fitAnswer(text),
      isTruncated: isTooLong(text),
      isNewConversation: task.sent.isNewConversation === true,
    };
  };
  /** For a turn that has failed or was cancelled. A task whose continuation was refused can still be answered. */
  const abandon = async ({ view, sent }: RemoteTask, isCancelled: boolean): Promise<void> => {
    const mayBeRunning = (view.isOpen || view.needsInput) && (isCancelled || sent.taskId !== undefined);
    if (mayBeRunning && sent.task !== undefined) await cancelTask(shared, sent);
    else sent.task = undefined;
  };
  const cancelOnceKnown = async (task: RemoteTask, work: Promise<void>): Promise<void> => {
    transcript.add("runner", "Its task will be cancelled as soon as the server names it");
    await work.catch(() => undefined);
    if (task.view.isOpen && task.sent.taskId === undefined)
      transcript.add("runner", "Its task may still be running: the server never named it");
    await abandon(task, true);
    followed.delete(task.sent);
  };
  const send = async (message: PlainMessage, listener?: OutputListener): Promise<PromptResult> => {
    const { connected } = connection;
    if (connected === undefined)
      return { ended: "with-error", outage: "server", message: connection.health.outage ?? "" };
    // Another turn for the same input, as after an answer of the wrong form, needs a new task.
    store.state.sentMessages = store.state.sentMessages?.filter((sent) => sent.key !== message.key || !ended.has(sent));
    running = new AbortController();
    const { signal } = running;
    const task = new RemoteTask({
      ...connected,
      server: connection.server,
      store,
      memory,
      message,
      listener: {
        text: (text) => {
          if (!signal.aborted) {
            listener?.text(text);
          }
        },
        endPassage: () => listener?.endPassage(),
      },
      signal,
      onUpdate: () => (updates += 1),
      log: (line) => transcript.add("runner", line),
      confirm: connection.server.confirmations === "sender" ? undefined : askOwner,
    });
    followed.add(task.sent);
    const work = task.run();
    // A cancelled turn does not wait for a server that has yet to name its task.
    const isUnnamed = new Promise<true>((resolve) => {
      signal.addEventListener("abort", () => {
        if (task.awaitsId) resolve(true);
      });
    });
    let isLeftRunning = false;
    try {
      isLeftRunning = await Promise.race([work.then(() => false), isUnnamed]);
      ended.add(task.sent);
      if (isLeftRunning) {
        void cancelOnceKnown(task, work);
        return { ended: "with-error", message: "the turn was cancelled before the A2A server replied" };
      }
      task.sent.task = undefined;
      return await conclude(task, message, listener);
    } catch (error) {
      const failure = { ended: "with-error", message: `the A2A server gave no answer: ${describe(error)}` } as const;
      if (error instanceof ServerOutage && !signal.aborted) {
        void connection.check();
        return { ...failure, outage: error.condition };
      }
      ended.add(task.sent);
      await abandon(task, signal.aborted);
      return failure;
    } finally {
      if (!isLeftRunning) followed.delete(task.sent);
    }
  };
  return {
    isFailureFinal: true,
    prompt: (_text, message, listener) => send(message, listener),
    cancel: () => running.abort(),
    activity: () => ({ updates, outputs: updates, isInTool: false }),
    onQuestions: (given) => void (takeQuestions = given),
  };
}
