/**
 * One turn: prompts the agent with its inputs (queued messages or a workflow turn). Depending on how the turn ends, the
 * inputs are then finished, left in the queue for a retry, or given up ("set aside").
 *
 * Invariants
 * 1. The inputs' failure counts are set before the prompt and cleared on success, so that a crash counts as a failure.
 * 2. A request is acknowledged only after the broker has stored its answer or the notice that there will be none, or
 *    after sending that has failed permanently.
 */
import { pause } from "../../../../shared/async/wait.ts";
import type { Session } from "../../../../shared/client/session/types.ts";
import { ErrorCode, notExecuted, toCotalError } from "../../../../shared/protocol/base/errors.ts";
import type { RunnerContext } from "../context.ts";
import type { TurnOutcome } from "../control/protocol.ts";
import type { Driver, PromptResult } from "../drivers/driver.ts";
import type { SenderFilter } from "./accept.ts";
import { countTurn } from "./limits.ts";
import type { Permissions } from "./permissions.ts";
import { Heading } from "./prompts.ts";
import { type InputQueue, isPost } from "./queue.ts";
import { sendAutomatic, sendRefusal } from "./replies.ts";
import type { Input, Request, Store } from "./store.ts";
import type { WorkflowTurns } from "./workflow.ts";

export type TurnContext = RunnerContext & {
  readonly session: Session;
  readonly store: Store;
  readonly queue: InputQueue;
  readonly accepts: SenderFilter;
  readonly permissions: Permissions;
  readonly workflows: WorkflowTurns;
  /**
   * Questions that the agent is sending to others. A quick reply can arrive before its question is recorded, so the
   * handling of incoming messages waits for these.
   */
  readonly sending: Set<Promise<unknown>>;
};

export type TurnError = Extract<PromptResult, { ended: "with-error" }>;

const MAX_FAILURES = 3;
const DEFAULT_TIMEOUT_MS = 30 * 60_000;
const TIMEOUT_CHECK_MS = 1000;

export class Turn {
  /** What the model reads in this turn. The `cotal_inbox` tool appends any that it fetches during the turn. */
  inputs: readonly Input[];
  /** The key of the first input, which is the one that the turn is for. */
  readonly key: string;
  /** The message that the turn must answer, if its first input expects an answer. */
  readonly request: Request | undefined;
  /** Whether the model has answered `request` with a tool. */
  answered = false;
  /** Set by `cotal_yield` and `cotal_answer`. */
  outcome: TurnOutcome | undefined;

  readonly #context: TurnContext;
  readonly #driver: Driver;
  /** The input's failure count if this turn is a retry. A retry always starts with a single input. */
  readonly #earlierFailures: number | undefined;
  #phase: "prompting" | "interrupted" | "timed-out" | "settling" = "settling";
  #timer: NodeJS.Timeout | undefined;

  constructor(context: TurnContext, driver: Driver, inputs: Input[]) {
    const [first] = inputs;
    this.inputs = inputs;
    this.key = first?.key ?? "";
    this.request = first?.request;
    this.#context = context;
    this.#driver = driver;
    this.#earlierFailures = first && context.queue.failures(first);
  }

  /** Returns the error if the inputs are to be tried again. */
  async run(): Promise<TurnError | undefined> {
    const { queue, stopping } = this.#context;
    // If a turn with several inputs fails, the cause is unknown, so each gets a count of 0. The queue retries every
    // input that has a count, even 0, in a turn of its own.
    const failures = this.inputs.length === 1 ? (this.#earlierFailures ?? 0) + 1 : 0;
    if (failures > MAX_FAILURES) return this.setAside("failed", `its turn failed or crashed ${MAX_FAILURES} times`);
    for (const input of this.inputs) queue.setFailures(input, failures);

    const result = await this.#prompt();
    if (stopping.aborted) return undefined;
    const phase = this.#phase;
    this.#phase = "settling";
    const timedOut: TurnError = { ended: "with-error", message: "the turn took longer than turnTimeout" };
    const ending = phase === "timed-out" ? timedOut : result;
    const how = ending.ended === "normally" ? "ended" : `failed: ${ending.message}`;
    this.#count(phase === "interrupted" ? "was interrupted" : how, result);

    if (phase === "interrupted") return this.setAside("cancelled", "its turn was interrupted");
    if (ending.ended === "normally") return this.#complete(ending.text);
    // An outage is the fault of the model's provider, not of the inputs.
    if (ending.outage !== undefined) this.excuse();
    else if (failures === MAX_FAILURES)
      return this.setAside("failed", `its turn failed ${MAX_FAILURES} times (${ending.message})`);
    return ending;
  }

  cancel(why: "interrupted" | "timed-out"): void {
    if (this.#phase !== "prompting") return;
    this.#phase = why;
    this.#driver.cancel();
    this.#context.permissions.withdrawAll();
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => void this.#abandon(), this.#context.timings.cancelMs);
  }

  /** Restores the inputs' failure counts, for a turn that ended through no fault of theirs. */
  excuse(): void {
    for (const input of this.inputs) {
      this.#context.queue.setFailures(input, input.key === this.key ? this.#earlierFailures : undefined);
    }
  }

  /** Gives up on the inputs, and tells whoever waits for them. */
  async setAside(status: "failed" | "cancelled", why: string): Promise<undefined> {
    const { session, queue, workflows, transcript } = this.#context;
    transcript.add("runner", `Set aside the message from ${this.inputs[0]?.from}: ${why}`);
    if (!(await this.#reply((request) => sendRefusal(session, request, why)))) return;
    workflows.settle(this.key, { status, note: why });
    queue.finish(this.inputs);
  }

  async #prompt(): Promise<PromptResult> {
    const { transcript, launch, status, permissions } = this.#context;
    const posts = this.inputs.filter(isPost).flatMap(({ lines }) => lines);
    const text = [
      ...(this.#earlierFailures === undefined ? [] : [Heading.Retry]),
      ...(posts.length === 0 ? [] : [Heading.Posts, ...posts]),
      ...this.inputs.flatMap((input) => (isPost(input) ? [] : [input.heading, ...input.lines])),
    ].join("\n");
    this.#phase = "prompting";
    const result = this.#driver.prompt(text);
    for (const { lines } of this.inputs) for (const line of lines) transcript.add("prompt", readable(line));

    // Time spent waiting for a person's approval does not count.
    let remainingMs = launch.persona.turnTimeout ?? DEFAULT_TIMEOUT_MS;
    const stepMs = Math.min(remainingMs, TIMEOUT_CHECK_MS);
    this.#timer = setInterval(() => {
      if (status.get().permissions.length === 0 && (remainingMs -= stepMs) <= 0) this.cancel("timed-out");
    }, stepMs);
    return result.finally(() => {
      clearTimeout(this.#timer);
      permissions.withdrawAll();
    });
  }

  /** Stops the runner, which is the only way to end a turn that the agent will not cancel. */
  async #abandon(): Promise<void> {
    if (this.#phase === "interrupted") await this.setAside("cancelled", "its turn was interrupted");
    this.#context.fail(notExecuted(ErrorCode.DeadlineExceeded, "the agent did not end a cancelled turn"));
  }

  #count(how: string, result: PromptResult): void {
    const { status, store, transcript } = this.#context;
    const { turns, tokens: total } = status.get();
    const { tokens } = result;
    // A provider outage with no reported token usage does not count against the agent's limits.
    if (result.ended === "normally" || result.outage === undefined || tokens !== undefined) {
      countTurn(store.state, tokens ?? 0, Date.now());
    }
    transcript.add("turn", `Turn ${turns + 1} ${how}`, tokens);
    status.save({ turns: turns + 1, tokens: tokens === undefined ? total : (total ?? 0) + tokens });
  }

  async #complete(text: string): Promise<undefined> {
    const { session, queue, workflows } = this.#context;
    if (!this.answered && text !== "" && !(await this.#reply((request) => sendAutomatic(session, request, text))))
      return;
    for (const input of this.inputs) queue.setFailures(input, undefined);
    queue.finish(this.inputs.filter(({ kind }) => kind !== "workflow"));
    if (this.outcome === undefined) workflows.settleWithText(this.key, text);
    else workflows.settle(this.key, this.outcome);
  }

  /** Retries through a broker outage, which is cheaper than repeating the turn. Returns false if the runner stops. */
  async #reply(send: (request: Request) => Promise<void>): Promise<boolean> {
    const { stopping, transcript, timings } = this.#context;
    while (!stopping.aborted) {
      try {
        if (this.request !== undefined) await send(this.request);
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

/** Rewrites one of a prompt's JSON lines for the people who read the transcript. */
function readable(line: string): string {
  const { kind, from, name, channel, run, text } = JSON.parse(line) as Record<string, string | undefined>;
  return `${channel === undefined ? kind : `#${channel}`} from ${name ?? (run === undefined ? from : `run ${run}`)}: ${text ?? "(no text)"}`;
}
