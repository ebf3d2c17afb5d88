/**
 * One attempt at accepted work: claim it, run the handler, commit the outcome and acknowledge (§13.6).
 *
 * Invariants
 * 1. The delivery is acknowledged only after the provisioner reports a stored result.
 * 2. An attempt that was released or replaced commits nothing.
 * 3. Calls of `check` run one at a time and send the latest state, so an old report never overwrites a newer one.
 */
import { timerDelay } from "../../core/async/wait.ts";
import { AckBody, nakBody } from "../../core/contract/broker-subjects.ts";
import { isBounded } from "../../core/contract/canonical.ts";
import { CotalError, ErrorCode, badRequest, isErrorCode, toCotalError } from "../../core/contract/errors.ts";
import { assertExactJson } from "../../core/contract/exact-json.ts";
import { keepStart } from "../../core/contract/shorten.ts";
import {
  type BodyTarget,
  ENVELOPE_VERSION,
  type TraceContext,
  copyCorrelation,
  traceOf,
} from "../../endpoints/contract/wire/envelope.ts";
import { writeToken } from "../../endpoints/contract/wire/forms.ts";
import { dataSubject } from "../../endpoints/contract/wire/data-subjects.ts";
import { callerOf } from "../../endpoints/contract/wire/rails.ts";
import { type Instruction, MAX_PROMPT_LENGTH, type Work } from "../contract/executor.ts";
import type { AcceptanceFact } from "../contract/facts.ts";
import { type GoalOutcome, MAX_PROGRESS_BYTES, refusedBeforeHandler } from "../contract/goal.ts";
import { type Executor, progressTopic } from "../contract/subjects.ts";
import { parseArgs, parseResult } from "../../endpoints/server/payloads.ts";
import type { ServedCommand } from "../../endpoints/server/command-table.ts";
import type { CallerErrorOf } from "../../endpoints/server/exceptions.ts";
import type { ActionContext, Guard, WaitReason } from "../../endpoints/server/handlers.ts";
import { type CheckpointClient, awaitCheckpoint } from "./checkpoint.ts";
import type { Link } from "./link.ts";
import { ENVELOPE_DEPTH, failed, succeeded } from "./outcome.ts";
import type { Caller } from "../../core/contract/principals.ts";
import { retry } from "../../core/async/retry.ts";
import type { Requester } from "../../endpoints/contract/wire/made-for.ts";
import { type ConfirmRequester, findRequester } from "../../endpoints/server/requester.ts";

export type AttemptDeps = Executor & {
  readonly space: string;
  readonly link: Link;
  readonly checkpoints: CheckpointClient;
  readonly checkTarget?: ((target: BodyTarget, caller: Caller) => Promise<void>) | undefined;
  readonly guard?: Guard | undefined;
  readonly confirmRequester?: ConfirmRequester | undefined;
  /** By default the caller gets the text of any exception. */
  readonly callerErrorOf?: CallerErrorOf | undefined;
  readonly signReceipt?: ((fact: AcceptanceFact, outcome: GoalOutcome) => string) | undefined;
  readonly isStopping: () => boolean;
  /** Called when the provisioner refuses to let this process start work. */
  readonly onRefused: () => void;
  /** Called when an attempt starts or stops waiting, and when it ends. */
  readonly onChange: (attempt: Attempt) => void;
};

/** An accepted submission as JetStream delivered it. `work` identifies it, and `fact` contains its request. */
export type Delivery = {
  readonly work: Work;
  readonly fact: AcceptanceFact;
  readonly command: ServedCommand;
  readonly ackSubject: string;
  readonly deliveryCount: number;
};

/** A handler that does not await `progress` loses the events beyond this many unconfirmed ones. */
const MAX_PENDING_EVENTS = 1024;
/** Timers can fire slightly early. */
const TIMER_MARGIN_MS = 5;
const REQUESTER_RETRY_MS = 1000;

export class Attempt {
  readonly delivery: Delivery;
  /** Resolves when the handler has returned and its outcome is committed or discarded. Never rejects. */
  readonly settled: Promise<void>;
  readonly #deps: AttemptDeps;
  readonly #abort = new AbortController();
  readonly #waits = new Set<WaitReason>();
  readonly #events = new Set<Promise<void>>();
  #phase: "starting" | "running" | "committing" | "ended" = "starting";
  #lastRequest: Promise<unknown>;
  #queuedCheck: Promise<void> | undefined;
  #timer: NodeJS.Timeout | undefined;

  constructor(deps: AttemptDeps, delivery: Delivery) {
    this.#deps = deps;
    this.delivery = delivery;
    const started = deps.link.ask({ op: "start", work: delivery.work });
    this.#lastRequest = started;
    this.settled = started.then((instruction) => this.#run(instruction));
  }

  get state(): "running" | "waiting" | "ended" {
    if (this.#phase === "ended") return "ended";
    return this.#phase === "running" && this.#waits.size > 0 ? "waiting" : "running";
  }

  /** Reports the state to the provisioner and follows its answer. */
  check(): Promise<void> {
    this.#queuedCheck ??= this.#lastRequest.then(async () => {
      this.#queuedCheck = undefined;
      if (this.#phase !== "running") return;
      const waits = [...this.#waits];
      const { checkpoint, prompt: text } = waits.find((wait) => wait.checkpoint !== undefined) ?? waits[0] ?? {};
      const prompt = text && keepStart(text, MAX_PROMPT_LENGTH);
      const state = this.#waits.size > 0 ? "waiting" : "running";
      this.#follow(await this.#deps.link.ask({ op: "check", work: this.delivery.work, state, checkpoint, prompt }));
    });
    return (this.#lastRequest = this.#queuedCheck);
  }

  /** Stops the handler and offers the work to other instances once `stopped` resolves. */
  async release(stopped: Promise<unknown>): Promise<void> {
    this.#end({ code: ErrorCode.Unavailable, message: "this instance is stopping; the goal will be started again" });
    await stopped;
    this.#deps.link.ack(this.delivery.ackSubject, nakBody(0));
  }

  async #run(instruction: Instruction): Promise<void> {
    if (instruction.next === "drop") this.#deps.onRefused();
    this.#follow(instruction);
    if (!this.#enter("running")) return;
    const outcome = await this.#invoke(instruction.attempt ?? this.delivery.deliveryCount);
    // During shutdown, an error is probably caused by the shutdown. Do not commit it, so that the goal is run again.
    if ((outcome.state !== "succeeded" && this.#deps.isStopping()) || !this.#enter("committing")) return;
    if (this.#events.size > 0) await Promise.all(this.#events);
    const receipt = this.#deps.signReceipt?.(this.delivery.fact, outcome);
    this.#follow(await this.#deps.link.ask({ op: "finish", work: this.delivery.work, outcome, receipt }));
  }

  #enter(phase: "running" | "committing"): boolean {
    if (this.#phase === "ended") return false;
    this.#phase = phase;
    return true;
  }

  #follow({ next, error, checkInMs }: Instruction): void {
    if (this.#phase === "ended") return;
    if (next === "drop")
      return this.#end({ code: ErrorCode.Unavailable, message: "another process took over the goal" });
    if (next === "done") {
      this.#deps.link.ack(this.delivery.ackSubject, AckBody.Ack);
      return this.#end(error ?? { code: ErrorCode.Cancelled, message: "the goal has finished" });
    }
    if (next === "cancel") this.#abort.abort(new CotalError(ErrorCode.Cancelled, "the goal was cancelled"));
    if (checkInMs === undefined) return;
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => void this.check(), timerDelay(checkInMs + TIMER_MARGIN_MS));
  }

  #end({ code, message }: { readonly code: string; readonly message: string }): void {
    const wasRunning = this.#phase === "running";
    this.#phase = "ended";
    clearTimeout(this.#timer);
    if (wasRunning) this.#abort.abort(new CotalError(isErrorCode(code) ? code : ErrorCode.Internal, message));
    this.#deps.onChange(this);
  }

  async #invoke(attempt: number): Promise<GoalOutcome> {
    const { fact, command } = this.delivery;
    const { name } = command.compiled.declaration;
    const context = this.#context(attempt);
    let hasStarted = false;
    try {
      if (fact.target !== undefined) await this.#deps.checkTarget?.(fact.target, context.caller);
      const args = await parseArgs(command.compiled, fact.request.args);
      await this.#deps.guard?.(name, args, context);
      hasStarted = true;
      const data = await command.handle(args as never, context);
      return succeeded(await parseResult(command.compiled, data));
    } catch (thrown) {
      const errorOf: CallerErrorOf = this.#deps.callerErrorOf ?? toCotalError;
      return failed(thrown, context.signal, (cause) => {
        const error = errorOf(cause, name, fact.id);
        return hasStarted ? error : refusedBeforeHandler(error, attempt);
      });
    }
  }

  #context(attempt: number): ActionContext {
    const { work, fact } = this.delivery;
    let requester: Promise<Requester> | undefined;
    const context: ActionContext = {
      caller: callerOf(work),
      from: fact.caller.id,
      requester: () => (requester ??= this.#findRequester()),
      requestId: fact.id,
      goalId: fact.request.goalId ?? fact.id,
      seq: fact.sourceSeq,
      auth: fact.request.auth,
      acceptedAt: fact.ts,
      attempt,
      target: fact.target,
      traceparent: undefined,
      ...traceOf(fact.request.correlation),
      signal: this.#abort.signal,
      progress: (data) => this.#progress(data),
      waitFor: (promise, options) => this.#waitFor(promise, { ...options }),
      checkpoint: (name, options) => awaitCheckpoint(this.#deps.checkpoints, context, name, options),
    };
    return context;
  }

  /** An accepted goal must not fail because the delivery service is restarting. */
  #findRequester(): Promise<Requester> {
    const { work, fact } = this.delivery;
    const call = { caller: callerOf(work), acceptedAt: fact.ts };
    const { signal } = this.#abort;
    const retryIf = (error: CotalError): boolean => error.code === ErrorCode.Unavailable;
    return retry({ retryIf, delay: REQUESTER_RETRY_MS, signal }, () =>
      findRequester(this.#deps.confirmRequester, fact.request["madeFor"], call),
    );
  }

  #progress(data: unknown = null): Promise<void> {
    const { space, endpoint, instanceId, epoch, link } = this.#deps;
    const { goalId, correlation } = this.delivery.fact.request;
    if (goalId === undefined || this.#phase !== "running" || this.#events.size >= MAX_PENDING_EVENTS) {
      return Promise.resolve();
    }
    assertExactJson(data, "progress");
    const topic = progressTopic({ ...this.delivery.work, endpoint, goalId });
    const trace = copyCorrelation(correlation);
    const encode = (fields: TraceContext | undefined): Buffer =>
      Buffer.from(JSON.stringify({ v: ENVELOPE_VERSION, topic, ts: Date.now(), data, correlation: fields }));
    let bytes = encode(trace);
    // A caller's baggage can take half of the limit, and must not make the action fail.
    if (bytes.length > MAX_PROGRESS_BYTES) bytes = encode(traceOf({ ...trace, baggage: undefined }));
    if (bytes.length > MAX_PROGRESS_BYTES || !isBounded(JSON.parse(bytes.toString()), ENVELOPE_DEPTH)) {
      throw badRequest(
        `a progress event exceeds ${MAX_PROGRESS_BYTES} bytes or is nested too deeply`,
        "send less data",
      );
    }
    // `epe` selects the subjects of the events stream.
    const subject = dataSubject(space, { category: "epe", endpoint, instanceId, epoch, topic });
    const stored = link.append(subject, bytes).finally(() => this.#events.delete(stored));
    this.#events.add(stored);
    return stored;
  }

  async #waitFor<T>(promise: Promise<T>, wait: WaitReason): Promise<T> {
    const report = (): Promise<void> => {
      if (this.#phase === "running") this.#deps.onChange(this);
      return this.check();
    };
    // Throws if the token is not valid in a subject.
    if (wait.checkpoint !== undefined) writeToken("token", wait.checkpoint);
    this.#waits.add(wait);
    void report();
    await Promise.allSettled([promise]);
    this.#waits.delete(wait);
    await report();
    // The report above may have ended the goal, for example if the caller lost its permission during the wait.
    if (this.#phase === "ended") this.#abort.signal.throwIfAborted();
    return promise;
  }
}
