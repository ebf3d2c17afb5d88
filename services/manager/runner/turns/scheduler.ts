/**
 * Decides when the agent takes a turn, and reports its state.
 *
 * Invariants
 * 1. One turn runs at a time.
 * 2. Role requests are fetched only while the agent is idle. A paused agent returns the one it holds.
 */
import { backoffDelay } from "../../../../shared/core/async/backoff.ts";
import { timerDelay } from "../../../../shared/core/async/wait.ts";
import { toCotalError } from "../../../../shared/core/contract/errors.ts";
import type { ConditionCode, Driver } from "../drivers/driver.ts";
import { isQuotaEnd } from "../drivers/vendors.ts";
import { reachedLimit } from "./limits.ts";
import { Turn, type TurnContext, type TurnError } from "./turn.ts";

/** Why no turn may start, and until when. */
type Delay = { readonly reason: string; readonly until: number; readonly code?: ConditionCode };

const MAX_RETRY_MS = 5 * 60_000;
const MAX_NAMED = 5;
/** A rate limit that does not say that the quota has ended is taken to mean that after this many turns in a row. */
const MAX_RATE_LIMITS = 3;

export class Scheduler {
  readonly #context: TurnContext;
  readonly #driver: Driver;
  #turn: Turn | undefined;
  /** The last turn, if it failed and its inputs will be tried again. `count` is the number of failures in a row. */
  #retry: (Delay & { readonly turn: Turn; readonly count: number }) | undefined;
  /** The latest turn that someone waited for. Text that the agent writes between turns is for that person. */
  #lastRequested: Turn | undefined;
  #rateLimits = 0;
  #worksInBackground = false;
  #timer: NodeJS.Timeout | undefined;
  #fetchesRole = false;
  #roleChange: Promise<void> = Promise.resolve();

  constructor(context: TurnContext, driver: Driver) {
    this.#context = context;
    this.#driver = driver;
    context.queue.on("added", () => (this.#turn === undefined ? this.#advance() : this.#turn.steer()));
    driver.onBackground?.({
      text: (text) => void this.#lastRequested?.followUp(text),
      busy: (isBusy) => {
        this.#worksInBackground = isBusy;
        this.#advance();
      },
    });
    this.#advance();
  }

  get turn(): Turn | undefined {
    return this.#turn;
  }

  /** False if a role request that still arrives must go back to the broker. */
  get fetchesRole(): boolean {
    return this.#fetchesRole;
  }

  /** What is holding the agent up, for its presence. */
  get condition(): ConditionCode | undefined {
    return this.#turn === undefined ? this.#delay()?.code : undefined;
  }

  pause(reason: string): void {
    this.#context.store.state.paused = reason;
    this.#context.store.save();
    this.#advance();
  }

  /** Also retries a failed turn at once, releases held exchanges, and resets the usage if it has reached a limit. */
  resume(): void {
    const { store, launch, exchanges } = this.#context;
    exchanges.release();
    if (reachedLimit(launch.persona, store.state, Date.now())) Object.assign(store.state, { turns: [], tokens: [] });
    store.state.paused = undefined;
    store.save();
    this.#retry = undefined;
    this.#advance();
  }

  /** Pauses the agent, and cancels its running turn so that it is repeated afterwards. Safe to repeat. */
  suspend(reason: string): void {
    if (this.#context.store.state.paused === undefined) this.pause(reason);
    if (this.#turn !== undefined) this.#turn.cancel("suspended");
    else if (this.#worksInBackground) this.#driver.cancel();
  }

  /** Ends a pause only if it has this reason. */
  lift(reason: string): void {
    const { store } = this.#context;
    if (store.state.paused !== reason) return;
    store.state.paused = undefined;
    store.save();
    this.#advance();
  }

  /** Cancels the running turn, or the one that waits to be retried. */
  interrupt(): void {
    if (this.#turn !== undefined) return this.#turn.cancel("interrupted");
    if (this.#worksInBackground) this.#driver.cancel();
    const turn = this.#retry?.turn;
    if (turn === undefined || !this.#context.queue.all().some(({ key }) => key === turn.key)) return;
    this.#start(turn, () => turn.setAside("cancelled", "its turn was interrupted"));
  }

  #delay(): Delay | undefined {
    const { store, launch } = this.#context;
    if (store.state.paused !== undefined) return { reason: store.state.paused, until: Infinity };
    const limit = reachedLimit(launch.persona, store.state, Date.now());
    if (limit !== undefined) return { ...limit, code: "budget" };
    return this.#retry !== undefined && this.#retry.until > Date.now() ? this.#retry : undefined;
  }

  #advance(): void {
    const { queue, status, timings, stopping, exchanges } = this.#context;
    if (this.#turn !== undefined || stopping.aborted) return;
    const hold = this.#hold();
    clearTimeout(this.#timer);
    const delay = this.#delay();
    // A prompt would mix the answer of the work in the background with its own.
    const next = this.#worksInBackground
      ? undefined
      : queue.next(timings.batchMs, (input) => exchanges.holdOf(input) !== undefined);
    if (delay === undefined && next !== undefined && next.dueAt <= Date.now()) {
      const turn = new Turn(this.#context, this.#driver, next.inputs);
      return this.#start(turn, () => turn.run());
    }
    const wakeAt = delay?.until ?? Math.min(next?.dueAt ?? Infinity, hold?.until ?? Infinity);
    if (wakeAt !== Infinity)
      this.#timer = setTimeout(() => this.#advance(), timerDelay(Math.max(0, wakeAt - Date.now())));
    const isPaused = delay !== undefined && delay.code !== "retrying";
    if (isPaused) queue.release(queue.all().filter(({ kind }) => kind === "role-request"));
    const isIdle = delay === undefined && !this.#worksInBackground;
    // An agent that only holds an exchange shows as paused, so that a person looks at it, but still takes other work.
    if (isIdle && hold !== undefined) status.set({ state: "paused", reason: hold.reason });
    else status.set({ state: isPaused ? "paused" : isIdle ? "idle" : "working", reason: delay?.reason });
    this.#updateRole(isIdle);
  }

  /** Reports the inputs that wait because their exchange looks like a loop, and returns when the first may go on. */
  #hold(): Delay | undefined {
    const { queue, exchanges, status, store, transcript, session } = this.#context;
    const held = queue.all().flatMap((input) => {
      const count = input.kind === "quiet-post" ? undefined : exchanges.holdOf(input);
      return count === undefined ? [] : [{ input, count }];
    });
    if (held.length === 0) return undefined;
    const until = Math.min(...held.map(({ count }) => count.until));
    const senders = [...new Set(held.map(({ input }) => input.from.replace(`${session.me.principal.owner}.`, "")))];
    const reason =
      `possible loop: after ${exchanges.maxTurns} turns of messages without work (maxExchangeTurns), ` +
      `those from ${senders.slice(0, MAX_NAMED).join(", ")} wait until ${new Date(until).toISOString().slice(0, 16)}Z, ` +
      `a person's message, or cotal agent resume ${session.me.name}`;
    for (const { input, count } of held) {
      if (input.kind === "role-request") queue.adopt(input);
      if (count.isReported === true) continue;
      count.isReported = true;
      store.saveSoon();
      status.count("loop");
      transcript.add("runner", `Paused an exchange, as a ${reason}`);
    }
    return { reason, until };
  }

  #start(turn: Turn, run: Turn["run"]): void {
    const { status, timings, fail } = this.#context;
    this.#turn = turn;
    if (turn.inputs.some(({ kind, request }) => kind === "workflow" || request)) this.#lastRequested = turn;
    run().then((error) => {
      const count = (this.#retry?.count ?? 0) + 1;
      this.#turn = undefined;
      this.#retry = error && {
        turn,
        count,
        code: error.outage ?? "retrying",
        reason: `${causeOf(error)}: ${error.message}`,
        until: Date.now() + backoffDelay({ baseMs: timings.retryMs, capMs: MAX_RETRY_MS, jitter: 0.25 }, count - 1),
      };
      this.#rateLimits = error?.outage === "rate_limit" ? this.#rateLimits + 1 : 0;
      if (error && (isQuotaEnd(error) || this.#rateLimits >= MAX_RATE_LIMITS)) this.#awaitFallback(error);
      this.#advance();
    }, fail);
    // An outage is not over until a turn has succeeded.
    const isOutage = this.#retry !== undefined && this.#retry.code !== "retrying";
    const reason = isOutage ? `retrying after ${this.#retry?.reason}` : undefined;
    status.set({ state: "working", reason, needsFallback: undefined });
    this.#updateRole(false);
  }

  /** Asks the manager to replace this runner, if another persona can take over. The turn is retried if it does not. */
  #awaitFallback({ message }: TurnError): void {
    const { launch, status } = this.#context;
    if (this.#retry === undefined || (launch.fallback?.nextAt ?? Infinity) > Date.now()) return;
    const reason = `switching to a fallback, because its quota ended: ${message}`;
    this.#retry = { ...this.#retry, code: "retrying", reason, until: Date.now() + MAX_RETRY_MS };
    status.set({ needsFallback: true });
  }

  #updateRole(isIdle: boolean): void {
    const { session, queue, transcript } = this.#context;
    // Keep listening while a role request is queued: pausing would give it back, and the session fetches no other.
    const wanted = isIdle || queue.all().some(({ kind }) => kind === "role-request");
    if (session.me.role === undefined || wanted === this.#fetchesRole) return;
    this.#fetchesRole = wanted;
    this.#roleChange = this.#roleChange
      .then(() => (this.#fetchesRole ? session.listen() : session.pauseRole()))
      .catch((thrown: unknown) =>
        transcript.add("runner", `Cannot fetch role requests: ${toCotalError(thrown).message}`),
      );
  }
}

function causeOf({ outage }: TurnError): string {
  if (outage === undefined) return "retrying";
  return outage === "failed" ? "every turn fails" : `provider error (${outage})`;
}
