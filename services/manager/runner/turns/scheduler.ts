/**
 * Decides when the agent takes a turn, and reports its state.
 *
 * Invariants
 * 1. One turn runs at a time in each conversation. `running-turns.ts` decides how many can run together.
 * 2. Role requests are fetched only while the agent could start a turn, or needs one to try. A paused agent returns the one it holds.
 * 3. No turn starts before the reset time of a usage limit, unless a person lifts it or a fallback is due.
 */
import { hasThreads } from "../../../../shared/agents/files/persona.ts";
import { toCotalError } from "../../../../shared/core/contract/errors.ts";
import type { UsageLimit } from "../control/protocol.ts";
import type { ConditionCode, Driver, TurnError } from "../drivers/driver.ts";
import { takesRoleRequests } from "../inbox/threads.ts";
import { reportHeldInputs } from "../peers/held-inputs.ts";
import type { Input } from "../store.ts";
import { canContinue } from "../work/waiting.ts";
import type { TurnContext } from "./context.ts";
import { Delays } from "./delays.ts";
import { INTERRUPTED } from "./failure-policy.ts";
import { reachedLimit } from "./limits.ts";
import { Postponements } from "./postponements.ts";
import { type InputQueue, isPost } from "./queue.ts";
import { RunningTurns } from "./running-turns.ts";
import type { Turn } from "./turn.ts";

/** Timers stand still while the machine sleeps, so a long wait is compared with the clock this often. */
const CLOCK_CHECK_MS = 60_000;
const PROGRESS_CHECK_MS = 1000;
/** How long an agent whose every turn fails looks for a new role request, before it repeats a failed turn. */
const ROLE_SEARCH_MS = 3000;

export class Scheduler {
  readonly #context: TurnContext;
  readonly running: RunningTurns;
  readonly #delays: Delays;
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
    this.#delays = new Delays(context, (input) => this.#isHeld(input) || !this.#isFree(input));
    this.#postponed = new Postponements(context, () => this.#advance());
    context.status.set({ pause: context.store.state.paused });
    context.stopping.addEventListener("abort", () => {
      clearTimeout(this.#timer);
      clearTimeout(this.#stopExpected);
      this.#postponed.clear();
    });
    context.queue.on("added", () => {
      for (const turn of this.running.all()) turn.steering.offer();
      this.#advance();
    });
    // A program can be busy before its first turn, as when a terminal opens with a question.
    this.running.watchBackground(driver);
    driver.watchHealth?.(({ outage, skills }) => {
      if (this.#delays.serverOutage !== undefined && outage === undefined) this.#delays.retry = undefined;
      this.#delays.serverOutage = outage;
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

  /** Whether a role request that arrived now would get its turn at once. If in doubt, it is false. */
  get startsAtOnce(): boolean {
    const { queue, stopping, launch } = this.#context;
    const isReady = this.#fetchesRole && this.#stopExpected === undefined && !stopping.aborted;
    const hasDelay = (this.#delays.current ?? this.#delays.retry ?? this.#delays.usage.limit) !== undefined;
    const hasFreeConversation = !this.running.hasUnfinishedWork && (hasThreads(launch.persona) || this.running.isEmpty);
    const isWaiting = (input: Input): boolean => input.kind !== "quiet-post" && !this.running.isRunning(input);
    return isReady && !hasDelay && hasFreeConversation && this.running.hasRoom() && !queue.all().some(isWaiting);
  }

  /** What is holding the agent up, for its presence. */
  get condition(): ConditionCode | undefined {
    return this.running.isBusy ? undefined : this.#delays.current?.code;
  }

  /** Without a reason, it ends the pause. */
  pause(reason: string | undefined): void {
    this.#context.store.state.paused = reason;
    this.#context.store.save();
    this.#context.status.set({ pause: reason });
    this.#advance();
  }

  /** Also retries a failed turn at once, releases held exchanges, and resets the usage if it has reached a limit. */
  resume(): void {
    const { store, launch, exchanges, status } = this.#context;
    exchanges.release();
    if (reachedLimit(launch.persona, store.state, Date.now())) Object.assign(store.state, { turns: [], tokens: [] });
    store.state.paused = undefined;
    store.save();
    status.set({ pause: undefined });
    this.#delays.retry = undefined;
    this.#postponed.clear();
    this.#delays.usage.end();
    this.#advance();
  }

  /** Takes a usage limit that another agent of the same account has reached, or without `limit` its end. */
  shareUsageLimit(limit: UsageLimit | undefined): void {
    if (limit === undefined) {
      if (this.#delays.usage.limit !== undefined) this.#delays.retry = undefined;
      this.#delays.usage.end();
    } else if (this.#delays.usage.fallbackAt > Date.now()) {
      // Otherwise its next turn fails and switches it to its fallback, which is better than waiting.
      this.#delays.usage.limit = limit;
    }
    this.#advance();
  }

  /** Returns false if `id` is not that of the offer to continue with a fallback. */
  answerOffer(id: string, isApproved: boolean): boolean {
    if (!this.#delays.usage.answerOffer(id, isApproved)) return false;
    // A retry may be running, and its result then decides.
    if (isApproved && !this.running.isBusy) this.#context.status.set({ needsFallback: true });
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

  /** Leaves the role's queue to `../inbox/drain.ts`. Call `reconsider` when the result of `mayMove` changes. */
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
    const delay = this.#delays.current;
    if (delay !== undefined && delay.code !== "retrying") return false;
    const hasInput = queue.all().some((input) => !isPost(input) && !this.#isHeld(input));
    return hasInput || parents.all().length > 0 || this.running.hasUnfinishedWork;
  }

  /** Ends a pause only if it has this reason. */
  lift(reason: string): void {
    if (this.#context.store.state.paused === reason) this.pause(undefined);
  }

  /** Cancels the running turn, or the one that waits to be retried. */
  interrupt(): void {
    this.running.cancelAll("interrupted");
    if (!this.running.isEmpty) return;
    const turn = this.#delays.retry?.turn;
    if (turn === undefined || !this.#context.queue.all().some(({ key }) => key === turn.key)) return;
    this.#start(turn.inputs, (again) => again.setAside("cancelled", INTERRUPTED));
  }

  #advance(): void {
    const { queue, status, stopping } = this.#context;
    if (this.#stopExpected !== undefined || stopping.aborted) return;
    if (this.running.isBusy) return this.#startMore();
    const hold = reportHeldInputs(this.#context);
    clearTimeout(this.#timer);
    this.#delays.usage.report();
    const delay = this.#delays.current;
    const mayTakeOthers = delay === undefined || (delay === this.#delays.retry && this.#delays.hasOneSuspect);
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
    if (isPaused) queue.release(this.#unstartedRoleRequests());
    const isIdle =
      delay === undefined && this.running.isEmpty && !this.running.hasUnfinishedWork && this.#postponed.isEmpty;
    // An agent that only holds an exchange shows as paused, so that a person looks at it, but still takes other work.
    if (isIdle && hold !== undefined) status.set({ state: "paused", reason: hold.reason });
    else status.set({ state: isPaused ? "paused" : isIdle ? "idle" : "working", reason: delay?.reason });
    this.#updateRole(delay === undefined && this.running.canTakeRoleRequest());
  }

  /** Starts turns beside those that are running. After an outage that more than one message suggests, a single turn must succeed first. */
  #startMore(): void {
    const mayStart = (): boolean =>
      (this.#delays.retry === undefined || this.#delays.hasOneSuspect) &&
      this.#delays.usage.limit === undefined &&
      this.#delays.current === undefined &&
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

  #unstartedRoleRequests(): Input[] {
    return this.#context.queue.all().filter((input) => input.kind === "role-request" && !this.running.isRunning(input));
  }

  readonly #isHeld = (input: Input): boolean => this.#context.exchanges.holdOf(input) !== undefined;

  readonly #isFree = (input: Input): boolean =>
    !this.#postponed.has(input) &&
    this.running.isConversationFree(input) &&
    this.#isParentReady(input) &&
    this.#mayMove?.(input) !== true;

  #nextTurn(): ReturnType<InputQueue["next"]> {
    const { queue, timings } = this.#context;
    const untried = this.#delays.untriedInput();
    return untried === undefined
      ? queue.next(timings.batchMs, this.#isHeld, this.#isFree)
      : { inputs: [untried], dueAt: 0 };
  }

  /** After a restart, a reply waits until its parent's first turn has been repeated, or the manager has sent its turn again. */
  #isParentReady({ replyFor }: Input): boolean {
    const parent = this.#context.parents.get(replyFor?.parent);
    return parent === undefined || (parent.hasWaited === true && canContinue(this.#context, parent));
  }

  #remainingSearchMs(): number {
    const { queue, session } = this.#context;
    const needsUntried = this.#delays.everyTurnFails
      ? queue.untried(this.#isHeld) === undefined
      : this.#delays.retry?.suspectTurns !== undefined && this.#delays.untriedInput() === undefined;
    if (!needsUntried || session.me.role === undefined) return 0;
    return (this.#delays.retry?.until ?? 0) + ROLE_SEARCH_MS - Date.now();
  }

  /** The broker offers the failed requests first, so they go back until the search is over. */
  #searchRoleQueue(remainingMs: number): void {
    const { queue, status } = this.#context;
    const failed = this.#unstartedRoleRequests();
    // In a long search, the role's other holders must still be able to take them.
    queue.release(failed, Math.min(remainingMs, ROLE_SEARCH_MS));
    this.#timer = setTimeout(() => this.#advance(), Math.min(remainingMs, CLOCK_CHECK_MS));
    status.set({ state: "paused", reason: this.#delays.retry?.reason });
    this.#updateRole(true);
  }

  #start(inputs: readonly Input[], run: (turn: Turn) => ReturnType<Turn["run"]>): void {
    const { status, fail } = this.#context;
    const { turn, driver } = this.running.add(inputs);
    // Without a reset time, only a retry that gets to work shows that the limit has ended.
    const progressCheck =
      this.#delays.usage.limit &&
      setInterval(() => driver.hasWorked?.() === true && this.#delays.usage.end(), PROGRESS_CHECK_MS);
    const [startedAt, retryAtStart] = [Date.now(), this.#delays.retry];
    run(turn).then((failure) => {
      clearInterval(progressCheck);
      turn.span?.endUnlessRepeated();
      if (failure?.postponements === undefined) {
        // An outage fails all turns that run together, which must count as one failure.
        const isOutdated = this.#delays.retry !== undefined && this.#delays.retry !== retryAtStart;
        this.#recordResult(turn, failure?.error, startedAt, isOutdated);
      } else {
        this.running.remove(turn, false);
        this.#postponed.add(turn.inputs, failure.postponements, failure.error.message);
      }
      this.#advance();
    }, fail);
    // An outage is not over until a turn has succeeded.
    const isOutage = retryAtStart !== undefined && retryAtStart.code !== "retrying";
    const reason = isOutage ? `retrying after ${retryAtStart.reason}` : undefined;
    status.set({ state: "working", reason, needsFallback: undefined, usageLimit: undefined });
  }

  #recordResult(turn: Turn, own: TurnError | undefined, startedAt: number, isOutdated: boolean): void {
    const error = own && this.#delays.everyTurnFails ? { ...own, outage: own.outage ?? "failed" } : own;
    const isThreadsOwnFailure = turn.thread !== undefined && error !== undefined && error.outage === undefined;
    this.running.remove(turn, isThreadsOwnFailure);
    if (!isThreadsOwnFailure && !isOutdated) this.#delays.record(turn, error, startedAt);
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
