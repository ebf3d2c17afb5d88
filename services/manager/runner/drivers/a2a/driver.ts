/** Drives an agent that is an A2A server. Each of its conversations is one of that server's contexts. */
import { TaskState } from "@a2a-js/sdk";
import { type AgentQuestion, QUESTION_LIMITS } from "../../../../../shared/agents/contract/questions.ts";
import type { A2aServer } from "../../../../../shared/agents/programs/a2a-server.ts";
import { pause } from "../../../../../shared/core/async/wait.ts";
import { keepEnd } from "../../../../../shared/core/contract/shorten.ts";
import type { RunnerContext } from "../../context.ts";
import { fitAnswer, isTooLong } from "../../long-text.ts";
import type { ConversationState, SentMessage, Store } from "../../turns/store.ts";
import { recallThread } from "../../turns/threads.ts";
import type { Driver, OutputListener, PlainMessage, PromptResult } from "../driver.ts";
import { cancelAbandonedTasks, cancelTask } from "./cancellations.ts";
import { ServerConnection } from "./connection.ts";
import { ServerOutage } from "./http.ts";
import { answerText, deliverFiles } from "./parts.ts";
import { textIn } from "./task-view.ts";
import { RemoteTask } from "./task.ts";

type Shared = {
  readonly context: RunnerContext;
  readonly store: Store;
  readonly connection: ServerConnection;
  readonly describe: (error: unknown) => string;
  /** The messages whose tasks have ended in this runner. They stay stored, in case it dies before it has replied. */
  readonly ended: WeakSet<SentMessage>;
  readonly followed: WeakSet<SentMessage>;
};

const MAX_ERROR_LENGTH = 400;
const START_POLL_MS = 200;
const FAILURES: Partial<Record<TaskState, string>> = {
  [TaskState.TASK_STATE_FAILED]: "its task failed",
  [TaskState.TASK_STATE_REJECTED]: "it rejected the task",
  [TaskState.TASK_STATE_CANCELED]: "its task was cancelled",
  [TaskState.TASK_STATE_AUTH_REQUIRED]: "its task needs an authorisation, which Cotal cannot give",
  [TaskState.UNRECOGNIZED]: "its task has an unknown state",
};

/** Waits only for a server that the runner has started. Any other may be down for long, and requests then wait. */
export async function openA2a(context: RunnerContext, server: A2aServer, store: Store): Promise<Driver> {
  const { launch, stopping, transcript } = context;
  const describe = (error: unknown): string =>
    transcript.clean(error instanceof Error ? error.message : String(error), MAX_ERROR_LENGTH).replace(/\s+/g, " ");
  const connection = new ServerConnection(server, describe);
  await connection.check();
  while (launch.persona.command !== undefined && connection.connected === undefined && !stopping.aborted) {
    await pause(START_POLL_MS, stopping);
    await connection.check();
  }
  if (launch.fresh === true) store.state.remote = store.state.threads = undefined;

  const shared: Shared = { context, store, connection, describe, ended: new WeakSet(), followed: new WeakSet() };
  return {
    ...driveConversation(shared, store.state),
    // A server that the runner has started would lose its conversations.
    canReopen: () => launch.persona.command === undefined,
    forThread: (thread) => ({
      driver: driveConversation(shared, recallThread(store, thread)),
      release: () => undefined,
    }),
    watchRequests: (hasEnded) => cancelAbandonedTasks(shared, hasEnded),
    watchHealth: (listener) => {
      connection.onChange = () => listener(connection.health);
      connection.onChange();
    },
  };
}

function driveConversation(shared: Shared, memory: ConversationState): Driver {
  const { context, store, connection, describe, ended, followed } = shared;
  const { transcript } = context;
  let running = new AbortController();
  let updates = 0;
  let takeQuestions: (questions: readonly AgentQuestion[]) => boolean = () => false;

  const resultOf = async (
    { view, sent }: RemoteTask,
    message: PlainMessage,
    listener?: OutputListener,
  ): Promise<PromptResult> => {
    const failure = FAILURES[view.state];
    const remark = textIn(view.statusMessage?.parts);
    if (failure !== undefined) throw new Error(remark === "" ? failure : `${failure}: ${remark}`);
    memory.remote = { contextId: view.contextId, taskId: sent.taskId };

    const omissions = await deliverFiles(connection, view.answer.flat(), listener?.file, running.signal);
    let text = [answerText(view.answer, message.schema !== undefined), ...omissions].join("\n").trim();
    if (view.state === TaskState.TASK_STATE_INPUT_REQUIRED) {
      text = (text.includes(remark.trim()) ? text : `${text}\n\n${remark}`) || "The agent needs more input.";
      takeQuestions([{ text: keepEnd(text, QUESTION_LIMITS.text - 1, "…"), choices: [] }]);
    }
    transcript.add("text", fitAnswer(text));
    return {
      ended: "normally",
      text: fitAnswer(text),
      isTruncated: isTooLong(text),
      isNewConversation: sent.isNewConversation === true,
    };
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
      store,
      memory,
      message,
      listener,
      signal,
      onUpdate: () => (updates += 1),
    });
    followed.add(task.sent);
    try {
      await task.run();
      task.sent.task = undefined;
      ended.add(task.sent);
      return await resultOf(task, message, listener);
    } catch (error) {
      const failure = { ended: "with-error", message: `the A2A server gave no answer: ${describe(error)}` } as const;
      if (error instanceof ServerOutage && !signal.aborted) {
        void connection.check();
        return { ...failure, outage: error.condition };
      }
      ended.add(task.sent);
      if (task.view.isOpen) await cancelTask(shared, task.sent);
      return failure;
    } finally {
      followed.delete(task.sent);
      // Closes a stream that the server has left open.
      running.abort();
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
