/**
 * Decides when the agent takes a turn, and reports its state.
 *
 * Invariants
 * 1. One turn runs at a time in each conversation. `running-turns.ts` decides how many can run together.
 * 2. Role requests are fetched only while the agent could start a turn, or needs one to try. A paused agent returns the one it holds.
 * 3. No turn starts before the reset time of a usage limit, unless a person lifts it or a fallback is due.
 */
import { backoffDelay } from "../../../../shared/core/async/backoff.ts";
import { describeUsageLimit } from "./usage-limit-text.ts";
import { toCotalError } from "../../../../shared/core/contract/errors.ts";
import type { UsageLimit } from "../control/protocol.ts";
import type { ConditionCode, Driver } from "../drivers/driver.ts";
import { isQuotaEnd } from "../drivers/vendors.ts";
import { FallbackOffer } from "./fallback-offer.ts";
import { reachedLimit } from "./limits.ts";
import { Postponements } from "./postponements.ts";
import { type InputQueue, isPost } from "./queue.ts";
import type { Input } from "../store.ts";
import { RunningTurns } from "./running-turns.ts";
import { takesRoleRequests } from "../inbox/threads.ts";
import type { Turn, TurnContext, TurnError } from "./turn.ts";

/** Why no turn may start, and until when. */
type Delay = { readonly reason: string; readonly until: number; readonly code?: ConditionCode };

const MAX_RETRY_MS = 5 * 60_000;
/** Timers stand still while the machine sleeps, so a long wait is compared with the clock this often. */
const CLOCK_CHECK_MS = 60_000;
const PROGRESS_CHECK_MS = 1000;
const MAX_NAMED = 5;
/** A rate limit that does not say that the quota has ended is taken to mean that after this many turns in a row. */
const MAX_RATE_LIMITS = 3;
/** How long an agent whose every turn fails looks for a new role request, before it repeats a failed turn. */
const ROLE_SEARCH_MS = 3000;
/** After an uncertain outage, a sender's plain messages keep their order for this many turns. */
const ORDERED_RETRIES = 3;

type Retry = Delay & {
  readonly turn: Turn;
  /** The number of failures in a row. */
  readonly count: number;
  /** Set if the error may be no outage: for how many different turns in a row that has been so. */
  readonly suspectTurns: number | undefined;
};

export class Scheduler {
  readonly #context: TurnContext;
  readonly running: RunningTurns;
  /** The last turn, if it failed and its inputs will be tried again. */
  #retry: Retry | undefined;
  /** Why the agent's server cannot be reached. */
  #serverOutage: string | undefined;
  #rateLimits = 0;
  /** From the last turn's error, or from another agent of the same account. */
  #usageLimit: UsageLimit | undefined;
  readonly #offer: FallbackOffer;
  readonly #postponed: Postponements;
  #timer: NodeJS.Timeout | undefined;
  /** Set while no turn may start, because the manager is about to stop the runner. */
  #stopExpected: NodeJS.Timeout | undefined;
  /** Set while the agent is drained. It selects the inputs that may go to another holder, and so must not start. */
  #mayMove: ((input: Input) => boolean) | undefined;
  #fetchesRole = false;
  #roleChange: Promise<void> = Promise.resolve();

  constructor(context: TurnContext, driver: Driver) {
    this.#context = context;
    this.running = new RunningTurns(context, driver, () => this.#advance());
    this.#offer = new FallbackOffer(context);
    this.#postponed = new Postponements(context, () => this.#advance());
    context.queue.on("added", () => {
      for (const turn of this.running.all()) turn.steer();
      this.#advance();
    });
    // A program can be busy before its first turn, as when a terminal opens with a question.
    this.running.watchBackground(driver);
    driver.watchHealth?.(({ outage, skills }) => {
      if (this.#serverOutage !== undefined && outage === undefined) this.#retry = undefined;
      this.#serverOutage = outage;
      context.session.setPresence({ skills });
      context.status.warn("server", outage && "requests wait until its A2A server is available");
      this.#advance();
    });
    this.#advance();
  }

  /** False if a role request that still arrives must go back to the broker. */
  get fetchesRole(): boolean {
    return this.#fetchesRole;
  }

  /** What is holding the agent up, for its presence. */
  get condition(): ConditionCode | undefined {
    return this.running.isEmpty ? this.#delay()?.code : undefined;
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
    this.#postponed.clear();
    this.#endUsageLimit();
    this.#advance();
  }

  /** Takes a usage limit that another agent of the same account has reached, or without `limit` its end. */
  shareUsageLimit(limit: UsageLimit | undefined): void {
    if (limit === undefined) {
      if (this.#usageLimit !== undefined) this.#retry = undefined;
      this.#endUsageLimit();
    } else if (this.#automaticFallbackAt() > Date.now()) {
      // Otherwise its next turn fails and switches it to its fallback, which is better than waiting.
      this.#usageLimit = limit;
    }
    this.#advance();
  }

  /** Returns false if `id` is not that of the offer to continue with a fallback. */
  answerOffer(id: string, isApproved: boolean): boolean {
    if (!this.#offer.answer(id, isApproved)) return false;
    // A retry may be running, and its result then decides.
    if (isApproved && this.running.isEmpty) this.#context.status.set({ needsFallback: true });
    return true;
  }

  /** Pauses the agent, and cancels its running turn so that it is repeated afterwards. Safe to repeat. */
  suspend(reason: string): void {
    if (this.#context.store.state.paused === undefined) this.pause(reason);
    this.running.cancelAll("suspended");
  }

  /** Starts no turn for this long. If the runner is still there afterwards, its manager has changed its mind or died. */
  expectStop(withinMs: number): void {
    clearTimeout(this.#stopExpected);
    this.#stopExpected = setTimeout(() => {
      this.#stopExpected = undefined;
      this.#advance();
    }, withinMs);
  }

  /** Leaves the role's queue to `drain.ts`. Call `reconsider` when the result of `mayMove` changes. */
  beginDrain(mayMove: (input: Input) => boolean): void {
    this.#mayMove = mayMove;
    this.#fetchesRole = false;
  }

  reconsider(): void {
    this.#advance();
  }

  /** Whether there is work that someone waits for, and that the agent can finish. A paused agent cannot. */
  canFinishMore(): boolean {
    const { queue, parents } = this.#context;
    if (!this.running.isEmpty) return true;
    const delay = this.#delay();
    if (delay !== undefined && delay.code !== "retrying") return false;
    const hasInput = queue.all().some((input) => !isPost(input) && !this.#isHeld(input));
    return hasInput || parents.all().length > 0 || this.running.hasUnfinishedWork;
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
    this.running.cancelAll("interrupted");
    if (!this.running.isEmpty) return;
    const turn = this.#retry?.turn;
    if (turn === undefined || !this.#context.queue.all().some(({ key }) => key === turn.key)) return;
    this.#start(turn.inputs, (again) => again.setAside("cancelled", "its turn was interrupted"));
  }

  #everyTurnFails(): boolean {
    return this.#retry?.code === "failed";
  }

  #delay(): Delay | undefined {
    const { store, launch } = this.#context;
    if (store.state.paused !== undefined) return { reason: store.state.paused, until: Infinity };
    if (this.#serverOutage !== undefined) return { reason: this.#serverOutage, until: Infinity, code: "server" };
    const limit = reachedLimit(launch.persona, store.state, Date.now());
    if (limit !== undefined) return { ...limit, code: "budget" };
    const untilReset = this.#delayUntilReset();
    if (untilReset !== undefined) return untilReset;
    if (this.#hasOneSuspect() && this.#untriedInput() !== undefined) return undefined;
    return this.#retry !== undefined && this.#retry.until > Date.now() ? this.#retry : undefined;
  }

  /** Whether only one message suggests an outage. Other messages then do not wait for its retry. */
  #hasOneSuspect(): boolean {
    return this.#retry?.suspectTurns === 1;
  }

  #delayUntilReset(): Delay | undefined {
    const limit = this.#blockingUsageLimit();
    if (limit?.resetsAt === undefined) return undefined;
    const until = Math.min(limit.resetsAt, this.#automaticFallbackAt());
    if (until <= Date.now()) return undefined;
    const next = `cotal agent resume ${this.#context.session.me.name} tries earlier`;
    return { code: "rate_limit", until, reason: `${describeUsageLimit(limit)} (${next}): ${limit.message}` };
  }

  /** An agent without work stays idle. One with a role always pauses, so that other holders get the requests. */
  #blockingUsageLimit(): UsageLimit | undefined {
    const { queue, session } = this.#context;
    const hasWork = session.me.role !== undefined || queue.all().some(({ kind }) => kind !== "quiet-post");
    return hasWork ? this.#usageLimit : undefined;
  }

  #endUsageLimit(): void {
    this.#usageLimit = undefined;
    this.#offer.withdraw();
  }

  /** Puts the usage limit in the status, and offers the fallback if that needs a person's approval. */
  #reportUsageLimit(): void {
    const { status, launch } = this.#context;
    if ((this.#usageLimit?.resetsAt ?? Infinity) <= Date.now()) this.#endUsageLimit();
    const usageLimit = this.#blockingUsageLimit();
    status.set({ usageLimit });
    const { needsApproval, nextAt = Infinity } = launch.fallback ?? {};
    if (usageLimit === undefined) this.#offer.withdraw();
    else if (needsApproval === true && nextAt <= Date.now()) this.#offer.make(usageLimit);
  }

  /** From when the agent switches to a fallback without a further question, if its quota ends. */
  #automaticFallbackAt(): number {
    const { needsApproval, nextAt = Infinity } = this.#context.launch.fallback ?? {};
    return needsApproval === true && !this.#offer.isAccepted ? Infinity : nextAt;
  }

  #advance(): void {
    const { queue, status, stopping } = this.#context;
    if (this.#stopExpected !== undefined || stopping.aborted) return;
    if (!this.running.isEmpty) return this.#startMore();
    const hold = this.#hold();
    clearTimeout(this.#timer);
    this.#reportUsageLimit();
    const delay = this.#delay();
    const mayTakeOthers = delay === undefined || (delay === this.#retry && this.#hasOneSuspect());
    const searchMs = mayTakeOthers ? this.#remainingSearchMs() : 0;
    if (searchMs > 0) return this.#searchRoleQueue(searchMs);
    const next = this.#nextTurn();
    if (delay === undefined && next !== undefined && next.dueAt <= Date.now()) {
      this.#start(next.inputs, (turn) => turn.run());
      return this.#startMore();
    }
    const wakeAt = delay?.until ?? Math.min(next?.dueAt ?? Infinity, hold?.until ?? Infinity);
    if (wakeAt !== Infinity)
      this.#timer = setTimeout(() => this.#advance(), Math.min(CLOCK_CHECK_MS, Math.max(0, wakeAt - Date.now())));
    const isPaused = delay !== undefined && delay.code !== "retrying";
    if (isPaused) queue.release(queue.all().filter(({ kind }) => kind === "role-request"));
    const isIdle = delay === undefined && !this.running.hasUnfinishedWork && this.#postponed.isEmpty;
    // An agent that only holds an exchange shows as paused, so that a person looks at it, but still takes other work.
    if (isIdle && hold !== undefined) status.set({ state: "paused", reason: hold.reason });
    else status.set({ state: isPaused ? "paused" : isIdle ? "idle" : "working", reason: delay?.reason });
    this.#updateRole(delay === undefined && this.running.canTakeRoleRequest());
  }

  /** Starts turns beside those that are running. After an outage that more than one message suggests, a single turn must succeed first. */
  #startMore(): void {
    const mayStart = (): boolean =>
      (this.#retry === undefined || this.#hasOneSuspect()) &&
      this.#usageLimit === undefined &&
      this.#delay() === undefined &&
      this.running.hasRoom();
    clearTimeout(this.#timer);
    while (mayStart()) {
      const next = this.#nextTurn();
      if (next === undefined) break;
      if (next.dueAt > Date.now()) {
        this.#timer = setTimeout(() => this.#advance(), next.dueAt - Date.now());
        break;
      }
      this.#start(next.inputs, (turn) => turn.run());
    }
    this.#updateRole(mayStart());
  }

  readonly #isHeld = (input: Input): boolean => this.#context.exchanges.holdOf(input) !== undefined;

  readonly #isFree = (input: Input): boolean =>
    !this.#postponed.has(input) &&
    this.running.isConversationFree(input) &&
    this.#isParentReady(input) &&
    this.#mayMove?.(input) !== true;

  #nextTurn(): ReturnType<InputQueue["next"]> {
    const { queue, timings } = this.#context;
    const untried = this.#untriedInput();
    return untried === undefined
      ? queue.next(timings.batchMs, this.#isHeld, this.#isFree)
      : { inputs: [untried], dueAt: 0 };
  }

  /**
   * While every turn fails, or an outage is uncertain, a new message goes first. Its turn shows whether the agent or the
   * other messages are at fault.
   */
  #untriedInput(): Input | undefined {
    const { queue } = this.#context;
    const mustWait = (input: Input): boolean => this.#isHeld(input) || !this.#isFree(input);
    if (this.#everyTurnFails()) return queue.untried(mustWait);
    if (this.#retry?.suspectTurns === undefined) return undefined;
    const keepsOrder = this.#retry.count < ORDERED_RETRIES;
    const followsSuspect = ({ kind, request, from }: Input): boolean =>
      keepsOrder && kind !== "role-request" && request?.tracked === undefined && queue.suspects.hasSender(from);
    return queue.untried(
      (input) => mustWait(input) || isPost(input) || queue.suspects.has(input.key) || followsSuspect(input),
    );
  }

  /** After a restart, a reply waits until its parent's first turn has been repeated, or the manager has sent its turn again. */
  #isParentReady({ replyFor }: Input): boolean {
    const { parents, workflows } = this.#context;
    const parent = parents.get(replyFor?.parent);
    if (parent === undefined) return true;
    return parent.hasWaited === true && (parent.request ?? workflows.get(parent.key)) !== undefined;
  }

  #remainingSearchMs(): number {
    const { queue, session } = this.#context;
    const needsUntried = this.#everyTurnFails()
      ? queue.untried(this.#isHeld) === undefined
      : this.#retry?.suspectTurns !== undefined && this.#untriedInput() === undefined;
    if (!needsUntried || session.me.role === undefined) return 0;
    return (this.#retry?.until ?? 0) + ROLE_SEARCH_MS - Date.now();
  }

  /** The broker offers the failed requests first, so they go back until the search is over. */
  #searchRoleQueue(remainingMs: number): void {
    const { queue, status } = this.#context;
    const failed = queue.all().filter(({ kind }) => kind === "role-request");
    // In a long search, the role's other holders must still be able to take them.
    queue.release(failed, Math.min(remainingMs, ROLE_SEARCH_MS));
    this.#timer = setTimeout(() => this.#advance(), Math.min(remainingMs, CLOCK_CHECK_MS));
    status.set({ state: "paused", reason: this.#retry?.reason });
    this.#updateRole(true);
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

  #start(inputs: readonly Input[], run: (turn: Turn) => ReturnType<Turn["run"]>): void {
    const { status, fail } = this.#context;
    const { turn, driver } = this.running.add(inputs);
    // Without a reset time, only a retry that gets to work shows that the limit has ended.
    const progressCheck =
      this.#usageLimit && setInterval(() => driver.hasWorked?.() === true && this.#endUsageLimit(), PROGRESS_CHECK_MS);
    const [startedAt, retryAtStart] = [Date.now(), this.#retry];
    run(turn).then((result) => {
      clearInterval(progressCheck);
      if (result?.postponeMs !== undefined) return this.#postpone(turn, result.postponeMs, result.message);
      const error = result && this.#everyTurnFails() ? { ...result, outage: result.outage ?? "failed" } : result;
      const isThreadsOwnFailure = turn.thread !== undefined && error !== undefined && error.outage === undefined;
      // An outage fails all turns that run together, which must count as one failure.
      const isOutdated = this.#retry !== undefined && this.#retry !== retryAtStart;
      this.running.remove(turn, isThreadsOwnFailure);
      if (!isThreadsOwnFailure && !isOutdated) this.#recordResult(turn, error, startedAt);
      this.#advance();
    }, fail);
    // An outage is not over until a turn has succeeded.
    const isOutage = this.#retry !== undefined && this.#retry.code !== "retrying";
    const reason = isOutage ? `retrying after ${this.#retry?.reason}` : undefined;
    status.set({ state: "working", reason, needsFallback: undefined, usageLimit: undefined });
  }

  #postpone(turn: Turn, delayMs: number, message: string): void {
    this.running.remove(turn, false);
    for (const input of turn.inputs) this.#postponed.add(input, delayMs, message);
    this.#advance();
  }

  #recordResult(turn: Turn, error: TurnError | undefined, startedAt: number): void {
    const count = (this.#retry?.count ?? 0) + 1;
    const backoff = { baseMs: this.#context.timings.retryMs, capMs: MAX_RETRY_MS, jitter: 0.25 };
    const { suspectTurns = 0, turn: previous } = this.#retry ?? {};
    const isNewSuspect = suspectTurns === 0 || previous?.key !== turn.key;
    this.#retry = error && {
      turn,
      count,
      suspectTurns: error.isUncertain === true ? suspectTurns + Number(isNewSuspect) : undefined,
      code: error.outage ?? "retrying",
      reason: `${causeOf(error)}: ${error.message}`,
      until: Date.now() + backoffDelay(backoff, count - 1),
    };
    this.#rateLimits = error?.outage === "rate_limit" || error?.outage === "billing" ? this.#rateLimits + 1 : 0;
    if (error && (isQuotaEnd(error) || this.#rateLimits >= MAX_RATE_LIMITS)) {
      this.#usageLimit = { message: error.message, resetsAt: error.resetsAt, seenAt: Date.now() };
      this.#awaitFallback(error);
    } else if ((this.#usageLimit?.seenAt ?? Infinity) <= startedAt) {
      // A limit that another agent has reported during the turn still applies.
      this.#endUsageLimit();
    }
  }

  /** Asks the manager to replace this runner, if another persona can take over. The turn is retried if it does not. */
  #awaitFallback({ message }: TurnError): void {
    if (this.#retry === undefined || this.#automaticFallbackAt() > Date.now()) return;
    const reason = `switching to a fallback, because its quota ended: ${message}`;
    this.#retry = {
      ...this.#retry,
      code: "retrying",
      reason,
      until: Date.now() + MAX_RETRY_MS,
      suspectTurns: undefined,
    };
    this.#context.status.set({ needsFallback: true });
  }

  #updateRole(hasRoom: boolean): void {
    const { session, queue, transcript } = this.#context;
    // Keep listening while a role request is queued: pausing would give it back, and the session fetches no other.
    const wanted = hasRoom || queue.all().some(({ kind }) => kind === "role-request");
    if (!takesRoleRequests(this.#context) || this.#mayMove !== undefined || wanted === this.#fetchesRole) return;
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
