/**
 * Puts the agents of waiting and failed workflow runs on standby, and starts those that are queued for a slot.
 *
 * Invariants
 * 1. An agent of an unfinished run is stopped only if its runner confirms that it is idle and can continue later.
 * 2. An agent of a failed run is stopped for new work, whatever it is doing.
 * 3. While the state of runs cannot be read, no agent is stopped or ended.
 */
import pLimit from "p-limit";
import { repeat } from "../../../../shared/core/async/retry.ts";
import { pollInterval } from "../../../../shared/core/async/timings.ts";
import { alignedDelay } from "../../../../shared/core/async/wait.ts";
import { createLogLimiter } from "../../../../shared/daemon/process/rate-limited-log.ts";
import { workerEndpointsOf } from "../../../../shared/pools/contract/subjects.ts";
import type { Agent } from "../agent.ts";
import type { HostedAgents } from "../agents.ts";
import type { HostContext } from "../context.ts";
import { SAMPLE_MS } from "../maintenance.ts";
import { type Waiter, totalNeeds } from "../slots.ts";
import { automaticStandbyFields, endStandby, holdingSlots, isOnStandby } from "../standby.ts";
import { expireAgents } from "./expiry.ts";
import { type HostedRun, runReader } from "./hosted-runs.ts";
import { DEFAULT_STANDBY_SECONDS, MIN_FREE_USER_IDS } from "./limits.ts";
import { messagePoll } from "./messages.ts";

const POLL_MS = 1000;
const QUEUE_POLL_MS = 250;
/** A run is also idle for a moment between two steps. */
const MIN_IDLE_MS = 3000;
/** How long a runner is left alone after it has refused, unless its slot is needed. */
const ASK_AGAIN_MS = pollInterval(30_000);
const RUNNER_REPLY_MS = 2000;

export class AutomaticStandby {
  readonly #context: HostContext;
  readonly #agents: HostedAgents;
  readonly #readRuns: ReturnType<typeof runReader>;
  readonly #askedAt = new WeakMap<Agent, number>();
  readonly #oneReadAtATime = pLimit(1);

  constructor(context: HostContext, agents: HostedAgents) {
    this.#context = context;
    this.#agents = agents;
    const read = runReader(context, agents);
    this.#readRuns = (maxAgeMs) => this.#oneReadAtATime(read, maxAgeMs);
  }

  /** Works until the space closes. */
  start(): void {
    const { closing: signal, log } = this.#context;
    const { slots, all } = this.#agents;
    const limitLog = createLogLimiter(1, Date.now);
    const onError = (err: unknown): void =>
      limitLog((dropped) => log.warn("Cannot check the agents of workflow runs; retrying", { err, ...dropped }));
    const delay = (): number =>
      alignedDelay(all().some(({ record }) => record.goal.args.run !== undefined) ? POLL_MS : SAMPLE_MS);
    void repeat({ delay, signal, onError }, messagePoll(this.#context, this.#agents));
    void repeat({ delay: () => (slots.waiters().length > 0 ? QUEUE_POLL_MS : delay()), signal, onError }, () =>
      this.#check(),
    );
  }

  /** Stops agents of failed runs until `hasRoom`, for a spawn that would otherwise be refused. */
  async makeRoom(hasRoom: () => boolean): Promise<void> {
    // `start` logs the same failure, and the spawn then finds the manager full.
    if (!hasRoom()) this.#stopFailed(await this.#readRuns(QUEUE_POLL_MS).catch(() => []), hasRoom);
  }

  async #check(): Promise<void> {
    const { slots, all } = this.#agents;
    for (const agent of all()) endStandby(agent, slots);
    const runs = await this.#readRuns(slots.waiters().length > 0 ? POLL_MS : SAMPLE_MS);
    await expireAgents(this.#context, runs);
    // Otherwise the agents of failed runs would keep displacing each other.
    this.#stopFailed(runs, () => !this.#lacksSlots(({ since }) => since !== Infinity));
    const idle = runs.filter(({ agents, idleMs }) => idleMs >= MIN_IDLE_MS && holdingSlots(agents).length > 0);
    for (const run of idle.toSorted((a, b) => b.idleMs - a.idleMs)) await this.#stopIdle(run);
  }

  #lacksSlots(counts: (waiter: Waiter) => boolean): boolean {
    const usage = this.#agents.slots.usage();
    const needed = totalNeeds(this.#agents.slots.waiters(usage).filter(counts));
    return needed > Math.max(0, usage.free);
  }

  #stopFailed(runs: readonly HostedRun[], hasRoom: () => boolean): void {
    const failed = runs.filter(({ phase }) => phase === "ended").toSorted((a, b) => b.idleMs - a.idleMs);
    for (const agent of failed.flatMap(({ agents }) => agents).filter(canStop)) {
      if (hasRoom()) return;
      enterAutomaticStandby(agent, 0);
    }
  }

  async #stopIdle({ runId, agents, phase, idleMs }: HostedRun): Promise<void> {
    const { standbySeconds = DEFAULT_STANDBY_SECONDS, unread } = this.#context;
    if (phase === "running" || (phase === "waiting" && (standbySeconds === 0 || this.#lacksUserIds()))) return;
    // A run that is queued for a further agent gives way only to those before it.
    const waiters = this.#agents.slots.waiters();
    const position = waiters.findIndex(({ run }) => run === runId);
    const before = new Set(waiters.slice(0, position === -1 ? undefined : position).map(({ key }) => key));
    const isSlotNeeded = this.#lacksSlots(({ key }) => before.has(key));
    const isDue = phase === "ended" || (position === -1 && idleMs >= standbySeconds * 1000);
    if (!isSlotNeeded && !isDue) return;

    const askedBefore = performance.now() - (isSlotNeeded ? MIN_IDLE_MS : ASK_AGAIN_MS);
    const candidates = agents.filter((agent) => {
      // What its agents have spawned is not in the run's share of slots, and might not get a slot back.
      const isEligible = phase === "ended" || (agent.record.goal.args.run === runId && !isPoolWorker(agent));
      return isEligible && canStop(agent) && (this.#askedAt.get(agent) ?? -Infinity) < askedBefore;
    });
    if (candidates.length === 0) return;
    // This throws if a message could not wake them, as while the delivery service is down.
    await unread({ inboxes: [] });
    await Promise.all(candidates.map((agent) => this.#askToStop(agent, isSlotNeeded)));
  }

  async #askToStop(agent: Agent, mayEndProcesses: boolean): Promise<void> {
    const runner = agent.readyRunner;
    const { suspension } = agent.record;
    if (runner === undefined || performance.now() - agent.activeAt < MIN_IDLE_MS) return;
    // The runner of an SDK program rejects the request.
    const prepared = await runner
      .call("prepareStandby", { mayEndProcesses, suspension }, AbortSignal.timeout(RUNNER_REPLY_MS))
      .catch(() => null);
    if (prepared && agent.readyRunner === runner) enterAutomaticStandby(agent, prepared.quietPosts);
    else this.#askedAt.set(agent, performance.now());
  }

  #lacksUserIds(): boolean {
    return (this.#context.users?.countFree() ?? Infinity) < MIN_FREE_USER_IDS;
  }
}

/** Its work does not come through its inbox, so nothing would wake it. */
const isPoolWorker = ({ record }: Agent): boolean => workerEndpointsOf(record.persona.capabilities).length > 0;

/** An environment starts its agent only once. */
const canStop = ({ context, record }: Agent): boolean =>
  context.environment === undefined && record.hasBeenReady && record.end === undefined && !isOnStandby(record);

function enterAutomaticStandby(agent: Agent, quietPosts: number): void {
  agent.context.log.info("Putting an agent on standby", { agent: agent.record.name });
  agent.save(automaticStandbyFields(quietPosts));
}
