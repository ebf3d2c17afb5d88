/**
 * One turn: prompts the agent with its inputs (queued messages or a workflow turn). Depending on how the turn ends, the
 * inputs are then finished, left in the queue for a retry, or given up ("set aside").
 *
 * Invariants
 * 1. The inputs' failure counts are set before the prompt and cleared on success, so that a crash counts as a failure.
 * 2. A request is acknowledged only after the broker has stored its answer or the notice that there will be none, or
 *    after sending that has failed permanently.
 */
import type { AgentQuestion } from "../../../../shared/agents/contract/questions.ts";
import { TurnWarning } from "../../../../shared/agents/contract/turn-warnings.ts";
import { hasThreads } from "../../../../shared/agents/files/persona.ts";
import { pause } from "../../../../shared/core/async/wait.ts";
import type { Session } from "../../../../shared/sdk/session/types.ts";
import { ErrorCode, notExecuted, toCotalError } from "../../../../shared/core/contract/errors.ts";
import { text as textPart } from "../../../../shared/messaging/contract/parts.ts";
import type { RunnerContext } from "../context.ts";
import type { TurnOutcome } from "../control/protocol.ts";
import type { Driver, PromptResult } from "../drivers/driver.ts";
import type { SenderFilter } from "../../../../shared/messaging/contract/accept-from.ts";
import { type AddedMessage, type AddedMessages, createAddedMessages } from "../work/added-messages.ts";
import { type Exchanges, nextInExchange } from "../peers/exchanges.ts";
import { type TurnEnd, answerRequest, answerSteered } from "../work/final-text.ts";
import { MessageWork } from "../work/message-work.ts";
import { type Parents, joinText } from "../peers/parents.ts";
import type { Permissions } from "../permissions/permissions.ts";
import { type Reader, type Section, writePrompt } from "../prompts/prompt-format.ts";
import {
  Heading,
  hungCallLine,
  parentsReplyHeading,
  plainMessageOf,
  readable,
  textRequestHeading,
  withFields,
} from "../prompts/prompts.ts";
import { questionsIn, withQuestions } from "../answers/questions.ts";
import { type InputQueue, isFromPerson, isPost } from "./queue.ts";
import { contextIdOf, isPerson, sendAutomatic, sendRefusal } from "../answers/replies.ts";
import { DEFAULT_TIMEOUT_MS, stallError, watchTurn } from "./watch-turn.ts";
import { postponementMs } from "./postponements.ts";
import { type Steering, createSteering } from "./steering.ts";
import type { Exchange, Input, Request, Store } from "../store.ts";
import { noteConversation } from "../inbox/threads.ts";
import { textOf } from "../work/tracked-answer.ts";
import { startCounting } from "./turn-usage.ts";
import type { WorkflowTurns } from "../work/open-workflow-turns.ts";
import { tagOf, tagsOfInput, tagsOfRequest } from "../erase/selection.ts";

export type TurnContext = RunnerContext & {
  readonly session: Session;
  readonly store: Store;
  readonly queue: InputQueue;
  readonly accepts: SenderFilter;
  readonly permissions: Permissions;
  readonly workflows: WorkflowTurns;
  readonly parents: Parents;
  readonly exchanges: Exchanges;
  /**
   * Questions that the agent is sending to others. A quick reply can arrive before its question is recorded, so the
   * handling of incoming messages waits for these.
   */
  readonly sending: Set<Promise<unknown>>;
};

export type TurnError = Extract<PromptResult, { ended: "with-error" }> & {
  /** Set if only this turn's input has to wait, and for this long. */
  readonly postponeMs?: number;
};
type Cancellation = "interrupted" | "suspended" | "timed-out" | "stalled";
type Phase = "preparing" | "prompting" | Cancellation | "settling";

const MAX_FAILURES = 3;
const HIDDEN_STOP = "it gave no final text, which this program also does after a refusal or at a token limit";
const LOST_CONVERSATION = "it lost its conversation while it waited for a peer";

export class Turn {
  /** What the model reads in this turn. The `cotal_inbox` tool appends any that it fetches during the turn. */
  inputs: readonly Input[];
  /** The key of the first input, which is the one that the turn is for. */
  readonly key: string;
  /** The key of the input that began the work. It differs from `key` if a peer's reply continues that work. */
  readonly workKey: string;
  /** Names its conversation, unless that is the main one. */
  readonly thread: string | undefined;
  readonly startedAt = Date.now();
  /** The message that the turn must answer, if its first input expects an answer. */
  readonly request: Request | undefined;
  /** The last message that the model sent to the requester with a tool, and when (`performance.now()`). */
  answer: { readonly content: unknown; readonly at: number } | undefined;
  /** Whether the model has asked a peer, whose reply will start a turn that answers `request`. */
  hasAskedPeer = false;
  /** Whether the model has sent any message with a tool. */
  hasSent = false;
  /** Set by `cotal_yield`, `cotal_answer` and a question for a person. */
  outcome: TurnOutcome | undefined;

  readonly #context: TurnContext;
  readonly #driver: Driver;
  readonly #workTags: readonly string[];
  readonly #reader: Reader;
  readonly #steering: Steering;
  readonly #added: AddedMessages;
  readonly #message: MessageWork | undefined;
  /** The input's failure count if this turn is a retry. A retry always starts with a single input. */
  readonly #earlierFailures: number | undefined;
  #phase: Phase = "settling";
  #mayIgnoreCancel = false;
  /** Set once the program has been told to end a turn in which it only waits for peers. */
  #isReleased = false;
  /** Set once a reply has ended the request. */
  #isAnswered = false;
  #timer: NodeJS.Timeout | undefined;

  constructor(context: TurnContext, driver: Driver, inputs: readonly Input[]) {
    const [first] = inputs;
    this.inputs = inputs;
    this.key = first?.key ?? "";
    const parent = first && context.parents.of(first);
    this.workKey = parent?.key ?? this.key;
    // The parent's copy has what earlier turns have recorded.
    const request = parent?.request ?? first?.request;
    this.request = request;
    this.thread = first?.thread;
    this.#workTags = [...tagsOfRequest(request), ...(parent === undefined ? [] : [tagOf(parent.from)])];
    this.#message = first && MessageWork.isNeeded(first) ? new MessageWork(context, { ...first, request }) : undefined;
    this.#context = context;
    this.#driver = driver;
    this.#earlierFailures = first && context.queue.failures(first);
    const { owner } = context.session.me.principal;
    this.#reader = {
      format: driver.promptFormat ?? "json",
      expands: context.preset.expands,
      owner,
      hasThreads: hasThreads(context.launch.persona),
    };
    this.#steering = createSteering(context, driver, first, () => this.#isOpen(), this.#reader);
    this.#added = createAddedMessages(context, driver, this.#reader);
  }

  /** Whom the turn is for. See `../erase/selection.ts`. */
  get tags(): string[] {
    return [...this.#workTags, ...this.inputs.flatMap(tagsOfInput)];
  }

  /** Whether a message can still change the turn's result. */
  #isOpen(): boolean {
    return this.#phase === "prompting" && this.outcome === undefined && this.#context.store.state.paused === undefined;
  }

  /** Returns the error if the inputs are to be tried again. */
  async run(): Promise<TurnError | undefined> {
    if (this.#message === undefined) return this.#attempt();
    try {
      return await this.#prepareAndAttempt(this.#message);
    } finally {
      this.#message.end(this.#isAnswered);
    }
  }

  async #prepareAndAttempt(message: MessageWork): Promise<TurnError | undefined> {
    this.#phase = "preparing";
    const problem = await message.prepare(() => this.#cancelForSender());
    const phase = this.#beginSettling();
    if (this.#context.stopping.aborted || phase === "suspended") return undefined;
    if (phase === "interrupted") return this.setAside("cancelled", "its turn was interrupted");
    return problem === undefined ? this.#attempt() : this.setAside("failed", problem);
  }

  /** Returns the phase that has ended. */
  #beginSettling(): Phase {
    const phase = this.#phase;
    this.#phase = "settling";
    return phase;
  }

  async #attempt(): Promise<TurnError | undefined> {
    const { queue, store, status, stopping } = this.#context;
    // If a turn with several inputs fails, the cause is unknown, so each gets a count of 0. The queue retries every
    // input that has a count, even 0, in a turn of its own.
    const failures = this.inputs.length === 1 ? (this.#earlierFailures ?? 0) + 1 : 0;
    if (failures > MAX_FAILURES) return this.setAside("failed", `its turn failed or crashed ${MAX_FAILURES} times`);
    for (const input of this.inputs) queue.setFailures(input, failures);

    const countUsage = startCounting(this.#context, this.#driver, this);
    const blameSuspects = queue.suspects.beginTurn();
    const isBlamed = queue.suspects.isBlamed(this.key);
    const prompted = await this.#prompt();
    if (prompted.ended === "normally" && prompted.isNewConversation !== undefined) {
      const conversationId = noteConversation(store, this.thread, prompted.isNewConversation);
      if (this.request?.tracked !== undefined) this.request.tracked.conversationId = conversationId;
    }
    const isOwnError = isBlamed && prompted.ended === "with-error" && prompted.isUncertain === true;
    const result = isOwnError ? { ...prompted, outage: undefined, isUncertain: undefined } : prompted;
    // A program can end its turn while one of its questions is still being sent.
    if (this.#context.sending.size > 0) await Promise.allSettled(this.#context.sending);
    // A cancellation meanwhile has nothing left to wait for.
    clearTimeout(this.#timer);
    if (stopping.aborted) return undefined;
    const phase = this.#beginSettling();
    const timedOut: TurnError = { ended: "with-error", message: "the turn took longer than turnTimeout" };
    // Whatever the agent answers to the cancellation, it has not finished.
    const isFinished = result.ended === "normally" && (this.outcome !== undefined || result.stoppedEarly === undefined);
    const own: PromptResult = this.#isReleased && !isFinished ? releasedEnding(result) : result;
    const ending = phase === "timed-out" ? timedOut : phase === "stalled" ? stallError(this.#context) : own;
    const isCutShort = phase === "interrupted" || (phase === "suspended" && !isFinished);
    const hasAsked = ending.ended === "normally" && questionsIn(this.outcome).length > 0;
    const how = hasAsked ? "ended with a question" : describe(ending);
    countUsage(isCutShort ? `was ${phase}` : how, result);
    const steered = await this.#steering.finish();

    if (phase === "interrupted") return this.setAside("cancelled", "its turn was interrupted");
    if (isCutShort) return this.#postpone();
    if (ending.ended === "normally") {
      blameSuspects();
      return this.#complete(ending, steered);
    }
    if (ending.isUncertain === true) queue.suspects.add(this.inputs);
    if (isOwnError && ending === result) {
      const postponeMs = postponementMs(prompted, queue.suspects.countError(this.key), this.#context.timings.retryMs);
      if (postponeMs !== undefined) {
        this.excuse();
        return { ...ending, postponeMs };
      }
    }
    if (ending.outage === undefined && this.#driver.isFailureFinal === true) {
      status.warn("turn", `${TurnWarning.GaveUp}: ${ending.message}`);
      return this.setAside("failed", ending.message);
    }
    // An outage is the fault of the model's provider, not of the inputs.
    if (ending.outage !== undefined) this.excuse();
    if (ending.outage !== undefined || failures < MAX_FAILURES) return ending;
    const hasOtherSucceeded = isBlamed || store.state.failedBeforeSuccess?.includes(this.key) === true;
    const mayBeAgentsFault = ending !== timedOut && !hasOtherSucceeded;
    const why = `its turn failed ${MAX_FAILURES} times (${ending.message})`;
    // If the previous message failed too, the agent is probably at fault. Giving up would discard its whole queue.
    if (store.state.isFailing === true && mayBeAgentsFault) {
      // The sender of a tracked request waits for a result, and can ask again. The agent still pauses.
      if (this.request?.tracked === undefined) this.excuse();
      else await this.setAside("failed", why);
      return { ...ending, outage: "failed" };
    }
    store.state.isFailing = mayBeAgentsFault;
    status.warn("turn", `${TurnWarning.GaveUp}: ${why}`);
    return this.setAside("failed", why);
  }

  cancel(why: Cancellation): void {
    if (this.#phase === "suspended" && why === "interrupted") this.#phase = why;
    if (this.#phase === "preparing") {
      this.#phase = why;
      return this.#message?.stopPreparing();
    }
    if (this.#mayIgnoreCancel && this.#phase === "interrupted") this.#phase = "prompting";
    this.#mayIgnoreCancel = false;
    if (this.#phase !== "prompting") return;
    this.#phase = why;
    this.#driver.cancel();
    this.#context.permissions.withdrawAll(this.thread);
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => void this.#abandon(), this.#context.timings.cancelMs);
  }

  /** A program that ignores this may finish its turn. Otherwise any sender could stop the runner, with its other turns. */
  #cancelForSender(): void {
    const wasPrompting = this.#phase === "prompting";
    this.cancel("interrupted");
    if (!wasPrompting) return;
    this.#mayIgnoreCancel = true;
    clearTimeout(this.#timer);
    this.#timer = setTimeout(
      () => void this.#abandon(),
      this.#context.launch.persona.turnTimeout ?? DEFAULT_TIMEOUT_MS,
    );
  }

  get isInterrupted(): boolean {
    return this.#phase === "interrupted";
  }

  /** Whether the model would still read a tool's result. */
  get isListening(): boolean {
    return this.#phase === "prompting" && !this.#isReleased;
  }

  /** Ends a turn in which the model only waits for peers, to free its slot. Their replies start further turns. */
  release(): void {
    if (!this.isListening) return;
    this.#isReleased = true;
    this.#context.transcript.add(
      "runner",
      "Ending its turn, which only waits for a peer, so that other work can start",
    );
    this.#driver.cancel();
  }

  /** Makes questions for a person the turn's outcome. Returns false unless a workflow or a tracked request can take them. */
  ask(questions: readonly AgentQuestion[]): boolean {
    const workflow = this.request?.tracked === undefined ? this.#context.workflows.get(this.workKey) : {};
    if (workflow === undefined || this.#phase !== "prompting") return false;
    try {
      this.outcome = withQuestions(workflow, this.outcome, questions);
      return true;
    } catch (thrown) {
      this.#context.transcript.add("runner", `Declined its question: ${toCotalError(thrown).message}`);
      return false;
    }
  }

  /** Call when a message has been queued. */
  steer(): void {
    this.#steering.offer();
  }

  /** Returns whether the agent program has queued the message. Only a workflow's `turn` takes one, and no `ask`. */
  async addMessage(message: AddedMessage): Promise<boolean> {
    const workflowTurn = this.#context.workflows.get(this.workKey);
    if (workflowTurn === undefined || workflowTurn.schema !== undefined || !this.#isOpen()) return false;
    return this.#added.add(message);
  }

  /** Returns the exchange of a message that the agent sends now. */
  nextInExchange(): Exchange {
    return nextInExchange(this.#causes(), this.key);
  }

  /** Returns the request, marked so that its answer continues the exchange if the turn is part of one. */
  replyTo(request: Request): Request {
    const exchange = this.nextInExchange();
    const isToPerson = isPerson(request.from) && request.channel === undefined;
    if (exchange.hops === 1 || isToPerson || request.tracked !== undefined) return request;
    return { ...request, exchange, contextId: request.contextId ?? contextIdOf(exchange) };
  }

  /** The inputs that the agent's messages follow from. There are none if it has done work, or a person has posted. */
  #causes(): readonly Input[] {
    if (this.#driver.hasWorked?.() === true) return [];
    if (!this.inputs.every(isPost)) return this.inputs.filter((input) => !isPost(input));
    return this.inputs.some(({ from }) => isPerson(from)) ? [] : this.inputs;
  }

  /** Restores the inputs' failure counts, for a turn that ended through no fault of theirs. */
  excuse(): void {
    for (const input of this.inputs) {
      this.#context.queue.setFailures(input, input.key === this.key ? this.#earlierFailures : undefined);
    }
  }

  /** Leaves the inputs queued without counting a failure. Their next prompt says that it is a retry. */
  #postpone(): undefined {
    for (const input of this.inputs) {
      this.#context.queue.setFailures(input, input.key === this.key ? (this.#earlierFailures ?? 0) : 0);
    }
  }

  /** Gives up on the inputs, and tells whoever waits for them. */
  async setAside(status: "failed" | "cancelled", why: string): Promise<undefined> {
    const { session, queue, workflows, parents, transcript } = this.#context;
    const ended = this.#message?.whyUnneeded();
    transcript.add("runner", `Set aside the message from ${this.inputs[0]?.from}: ${ended ?? why}`);
    if (ended === undefined && !(await this.#reply((request) => sendRefusal(session, request, why)))) return;
    queue.finish(this.inputs.filter(({ kind }) => kind !== "workflow"));
    workflows.settle(this.workKey, { status, note: why });
    parents.close(this.workKey, "given-up");
  }

  async #prompt(): Promise<PromptResult> {
    const { transcript, permissions, workflows } = this.#context;
    const posts = this.inputs.filter(isPost).flatMap(({ lines }) => lines);
    const others = this.inputs.filter((input) => !isPost(input));
    const sections = [
      ...this.#retrySections(),
      ...(posts.length === 0 ? [] : [{ heading: Heading.Posts, lines: posts }]),
      ...others.map((input) => ({ heading: this.#headingOf(input), lines: this.#linesOf(input) })),
    ];
    const text = writePrompt(sections, this.#reader);
    this.#phase = "prompting";
    const allLines = this.inputs.flatMap(({ key, lines }) =>
      key === this.key ? (this.#message?.lines() ?? lines) : lines,
    );
    const files = this.#message?.filesWithTypes ?? workflows.filesOf(this.key);
    const request = this.request?.tracked && { id: this.request.id, from: { id: this.request.from } };
    const parts = this.inputs.flatMap((input) => input.parts ?? [textPart(plainMessageOf(input.lines).text)]);
    const trace = this.request?.tracked ?? workflows.get(this.workKey) ?? {};
    const message = { ...plainMessageOf(allLines), key: this.key, files, request, parts, trace };
    const result = this.#driver.prompt(text, message, this.#message?.listener);
    for (const { lines } of this.inputs) for (const line of lines) transcript.add("prompt", readable(line));

    const stopWatching = watchTurn(this.#context, this.#driver, {
      keys: this.inputs.map(({ key }) => key),
      isWaiting: () => this.#isWaiting(),
      cancel: (why) => this.cancel(why),
    });
    return result.finally(() => {
      stopWatching();
      clearTimeout(this.#timer);
      permissions.withdrawAll(this.thread);
    });
  }

  #retrySections(): Section[] {
    const retry = { heading: Heading.Retry, lines: [] };
    const { hungCall } = this.#context.store.state;
    if (hungCall?.keys.includes(this.key) === true)
      return [retry, { heading: Heading.HungCall, lines: [hungCallLine(hungCall.title)] }];
    return this.#earlierFailures === undefined ? [] : [retry];
  }

  #headingOf({ heading, kind, request }: Input): string {
    if (this.#reader.format === "text" && (kind === "request" || kind === "role-request"))
      return textRequestHeading(request?.tracked?.schema !== undefined);
    const { parents, workflows } = this.#context;
    const parent = parents.get(this.workKey);
    if (parent === undefined || kind !== "reply") return heading;
    const { schema } = this.request?.tracked ?? workflows.get(parent.key) ?? {};
    return parentsReplyHeading(parent, parents.outstanding(parent.key, this.inputs).length, schema !== undefined);
  }

  #linesOf({ key, lines: received, replyFor }: Input): readonly string[] {
    const lines = key === this.key ? (this.#message?.lines() ?? received) : received;
    const { schema, jsonSchema } = (replyFor && this.#context.workflows.get(replyFor.parent)) ?? {};
    return schema === undefined ? lines : withFields(lines, { schema, jsonSchema });
  }

  /** Whether the agent waits for a person, or has been told to stop. */
  #isWaiting(): boolean {
    const { status, permissions } = this.#context;
    const awaitsPerson =
      this.thread === undefined ? status.get().state === "waiting" : permissions.isWaiting(this.thread);
    return awaitsPerson || this.#phase !== "prompting";
  }

  /** Stops the runner, which is the only way to end a turn that the agent will not cancel. */
  async #abandon(): Promise<void> {
    if (this.#phase === "interrupted") await this.setAside("cancelled", "its turn was interrupted");
    if (this.#phase === "suspended") this.#postpone();
    this.#context.fail(notExecuted(ErrorCode.DeadlineExceeded, "the agent did not end a cancelled turn"));
  }

  /** Puts the text that earlier turns have kept for the answer before this turn's. */
  #withKeptText(ending: TurnEnd): TurnEnd {
    const kept = this.#context.parents.takeKeptText(this.workKey);
    if (!kept) return ending;
    if (this.outcome?.status === "done") this.outcome = { ...this.outcome, note: joinText(kept, this.outcome.note) };
    const text = this.outcome?.status === "done" && ending.text === "" ? "" : joinText(kept, ending.text);
    return { ...ending, text, endedSilently: false };
  }

  /** `steered` are the people's messages that the turn has handled besides its inputs. */
  async #complete(ownEnding: TurnEnd, steered: readonly Input[]): Promise<undefined> {
    const { queue, workflows, parents, store, status, preset, exchanges } = this.#context;
    if (parents.hasLostConversation(this.workKey, ownEnding)) return this.setAside("failed", LOST_CONVERSATION);
    const mayWait = this.outcome === undefined && ownEnding.stoppedEarly === undefined;
    const waits = mayWait && parents.waitsAfter(this.workKey, this.inputs, textOf(this, ownEnding));
    const ending = waits ? ownEnding : this.#withKeptText(ownEnding);
    if ([...this.inputs, ...steered].some(isFromPerson)) exchanges.release();
    else if (this.hasSent) exchanges.count(this.#causes());
    store.state.isFailing = undefined;
    if (store.state.hungCall?.keys.includes(this.key) === true) store.state.hungCall = undefined;
    status.warn("turn", undefined);
    const tracked = this.#message?.answer;
    const result = tracked?.conclude(this, ending, waits);
    // The input stays queued, and its next prompt says what was wrong.
    if (result === "ask-again") {
      for (const input of this.inputs) queue.setFailures(input, undefined);
      return;
    }
    const answer = (request: Request): Promise<void> =>
      tracked && result ? tracked.send(result) : answerRequest(this.#context, this, request, ending);
    if (!(await this.#reply(answer))) return;
    for (const input of this.inputs) queue.setFailures(input, undefined);
    store.state.failedBeforeSuccess = store.state.failures.filter(([, count]) => count > 0).map(([key]) => key);
    queue.finish(this.inputs.filter(({ kind }) => waits || kind !== "workflow"));
    this.#isAnswered = !waits;
    if (result !== undefined && !waits)
      parents.close(this.workKey, result.state === "failed" ? "given-up" : "answered");
    // Before the workflow's result, which may end the run and retire the agent.
    for (const input of steered) {
      if (!(await this.#reply((request) => answerSteered(this.#context, request, ending), input))) return;
      queue.finish([input]);
      status.count("steer");
    }
    const added = this.#added.handled();
    added.forEach(() => status.count("steer"));
    workflows.markSteered(this.workKey, added);
    if (waits) return;
    const hidden = preset.hidesEarlyStops === true && ending.endedSilently === true ? HIDDEN_STOP : undefined;
    if (this.outcome === undefined) workflows.settleWithText(this.workKey, ending.text, ending.stoppedEarly ?? hidden);
    else workflows.settle(this.workKey, this.outcome);
  }

  /** Sends the requester what the agent wrote after this turn had ended. */
  async followUp(text: string): Promise<void> {
    await this.#reply((request) => sendAutomatic(this.#context.session, request, text));
  }

  /** Retries through a broker outage, which is cheaper than repeating the turn. Returns false if the runner stops. */
  async #reply(
    send: (request: Request) => Promise<void>,
    { request }: Pick<Input, "request"> = this,
  ): Promise<boolean> {
    const { stopping, transcript, timings } = this.#context;
    while (!stopping.aborted) {
      try {
        if (request !== undefined) await send(this.replyTo(request));
        return true;
      } catch (thrown) {
        const { code, message } = toCotalError(thrown);
        transcript.add("runner", `Cannot send the reply: ${message}`);
        if (code !== ErrorCode.Unavailable && code !== ErrorCode.DeadlineExceeded) return true;
        await pause(timings.retryMs, stopping);
      }
    }
    return false;
  }
}

/** Whatever the program answered to the cancellation, its turn has ended as intended, without an answer. */
function releasedEnding(result: PromptResult): TurnEnd {
  const isNewConversation = result.ended === "normally" ? result.isNewConversation : undefined;
  return { ended: "normally", text: "", ...(isNewConversation !== undefined && { isNewConversation }) };
}

function describe(ending: PromptResult): string {
  if (ending.ended === "with-error") return `failed: ${ending.message}`;
  return ending.stoppedEarly === undefined ? "ended" : `stopped early: ${ending.stoppedEarly}`;
}
