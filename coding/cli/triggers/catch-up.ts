/**
 * Starts runs from the labels in the forge's own history. A forge does not repeat a webhook that was lost, and Gitea's
 * webhook does not say which label was added.
 *
 * Invariants
 * 1. A repository's position passes a label only once that has started its run, or been refused for good.
 * 2. Reading a label again starts nothing. See `earlierRun`, which also matches it with its webhook.
 */
import pLimit from "p-limit";
import { backoffDelay } from "../../../shared/core/async/backoff.ts";
import { repeat } from "../../../shared/core/async/retry.ts";
import { pollInterval } from "../../../shared/core/async/timings.ts";
import { toCotalError } from "../../../shared/core/contract/errors.ts";
import { isSameName } from "../../../shared/workflows/contract/forge-events.ts";
import type { Target } from "../../../cli/core/connection/target.ts";
import type { ClientProcess } from "../../../cli/webhooks/process.ts";
import { type LabelEvent, deliveryOf, readLabelEvents } from "./added-labels.ts";
import {
  readPosition,
  savePosition,
  startCountingLabels,
  unhandledSince,
  watchesLabels,
} from "../../../cli/webhooks/triggers/catch-up-state.ts";
import type { Delivery, Received, Answer } from "../../../cli/webhooks/triggers/delivery.ts";
import type { ForgeEvent } from "../../../cli/webhooks/triggers/issue.ts";
import { isEventOf, repositoriesOf } from "../../../cli/webhooks/triggers/repositories.ts";
import { isTemporary } from "../../../cli/webhooks/triggers/starter.ts";
import { ANY_SENDER, type Trigger, readTriggers } from "../../../cli/webhooks/triggers/store.ts";

const TICK_MS = pollInterval(5000);
const INTERVAL_MS = 300_000;
const RETRY = { baseMs: TICK_MS, capMs: 6 * TICK_MS };
/** A repository that has never been read may have no API, or no manager at all. */
const FIRST_READ_RETRY = { baseMs: TICK_MS, capMs: INTERVAL_MS };
const MAX_CONCURRENT_READS = 4;

const NOT_ADDED: Answer = { status: 422, result: "unlisted-label", message: "the event is not for a listed label" };

type Dependencies = {
  readonly start: (trigger: Trigger, delivery: Delivery) => Promise<Answer>;
  /** Reports a run that no webhook has started. */
  readonly onStarted: (trigger: Trigger, event: LabelEvent, answer: Answer) => void;
  readonly readEvents?: typeof readLabelEvents;
};
type Schedule = { dueAt: number; failures: number; isRunning: boolean };

export class CatchUp {
  readonly #target: Target;
  readonly #host: ClientProcess;
  readonly #dependencies: Dependencies;
  readonly #limit = pLimit(MAX_CONCURRENT_READS);
  readonly #schedules = new Map<string, Schedule>();

  constructor(target: Target, host: ClientProcess, dependencies: Dependencies) {
    this.#target = target;
    this.#host = host;
    this.#dependencies = dependencies;
  }

  /** Reads each repository's labels now and then at intervals, until the process stops. */
  async run(): Promise<void> {
    const { metrics, stopping: signal, warn } = this.#host;
    const unread = metrics.gauge({
      name: `${metrics.prefix}unread_repositories`,
      help: "Repositories of triggers whose labels could be read before, but not at the last attempt.",
      labels: ["space"],
    });
    let lastProblem: string | undefined;
    const onError = (thrown: unknown): void => {
      const { message } = toCotalError(thrown);
      if (message !== lastProblem) warn(`Cannot look for labels whose webhook was lost: ${message}`);
      lastProblem = message;
    };
    await repeat({ delay: TICK_MS, signal, onError }, async () => {
      const triggers = readTriggers(this.#target).filter(watchesLabels);
      const counts = await Promise.all(triggers.map((trigger) => this.#startDueChecks(trigger).catch(onError)));
      unread.set(
        { space: this.#target.space },
        counts.reduce((sum: number, count) => sum + (count ?? 0), 0),
      );
    });
  }

  /** Call it after a delivery has failed, because the sender will not repeat it. */
  checkSoon(): void {
    for (const schedule of this.#schedules.values())
      schedule.dueAt = Math.min(schedule.dueAt, performance.now() + RETRY.baseMs);
  }

  /** Decides about a change of labels on Gitea. Returns `undefined` for any other event, and if the forge cannot be used. */
  async answer(trigger: Trigger, event: ForgeEvent, received: Received): Promise<Answer | undefined> {
    const { action, changes, issue, sender } = event;
    const isVague = action === "label_updated" && changes?.added_labels === undefined;
    const isListed = trigger.senders.some((login) => login === ANY_SENDER || isSameName(sender?.login, login));
    if (!isVague || !isListed || issue === undefined || !watchesLabels(trigger)) return undefined;
    // The starter reports why there is no list.
    const entries = await repositoriesOf(this.#target, trigger).catch(() => []);
    const repository = entries.find((entry) => isEventOf(entry, event.repository))?.name;
    if (repository === undefined) return undefined;

    let events: LabelEvent[];
    try {
      events = await this.#read(trigger, repository, issue.number);
    } catch (thrown) {
      if (readPosition(this.#target, trigger, repository) === undefined) return undefined;
      const message = "the forge's labels cannot be read now; the run starts once they can";
      return { status: 503, result: "pending", message, cause: `${message}: ${toCotalError(thrown).message}` };
    }
    const answers: Answer[] = [];
    for (const added of events) {
      const delivery = deliveryOf(trigger, added, isSameName(sender?.login, added.sender.login) ? received : undefined);
      if (!("status" in delivery)) answers.push(await this.#dependencies.start(trigger, delivery));
    }
    return answers.find(({ result }) => result === "started") ?? answers.find(isTemporary) ?? answers[0] ?? NOT_ADDED;
  }

  /** Starts the runs of a repository's unhandled labels. Returns false if some must be tried again. */
  async check(trigger: Trigger, repository: string): Promise<boolean> {
    const startedAt = Date.now();
    let handledUntil = startedAt;
    for (const event of await this.#read(trigger, repository)) {
      const delivery = deliveryOf(trigger, event);
      if ("status" in delivery) continue;
      const answer = await this.#dependencies.start(trigger, delivery);
      if (answer.result === "started") this.#dependencies.onStarted(trigger, event, answer);
      if (answer.result === "edited") this.#host.warn(`${trigger.name}: started no run: ${answer.message}`);
      if (isTemporary(answer)) handledUntil = Math.min(handledUntil, event.at, startedAt - 1);
    }
    savePosition(this.#target, trigger, repository, { handledUntil });
    return handledUntil === startedAt;
  }

  #read(trigger: Trigger, repository: string, issue?: number): Promise<LabelEvent[]> {
    const { readEvents = readLabelEvents } = this.#dependencies;
    const since = unhandledSince(this.#target, trigger, repository);
    return this.#limit(() => readEvents(this.#target, trigger, { repository, since, ...(issue && { issue }) }));
  }

  /** Returns how many of the trigger's repositories have a problem. */
  async #startDueChecks(trigger: Trigger): Promise<number> {
    const since = startCountingLabels(this.#target, trigger);
    const repositories = (await repositoriesOf(this.#target, trigger)).map(({ name }) => name);
    for (const repository of repositories) {
      const key = JSON.stringify([trigger.name, repository, since]);
      const schedule = this.#schedules.get(key) ?? { dueAt: 0, failures: 0, isRunning: false };
      this.#schedules.set(key, schedule);
      // A manager that does not answer must not hold up the other repositories.
      if (!schedule.isRunning && schedule.dueAt <= performance.now())
        void this.#checkOnSchedule(trigger, repository, schedule);
    }
    return repositories.filter((name) => readPosition(this.#target, trigger, name)?.problem !== undefined).length;
  }

  /** Never rejects. */
  async #checkOnSchedule(trigger: Trigger, repository: string, schedule: Schedule): Promise<void> {
    // `checkSoon` may bring this forward during the check.
    Object.assign(schedule, { isRunning: true, dueAt: performance.now() + INTERVAL_MS });
    let retry = RETRY;
    let isComplete = false;
    try {
      isComplete = await this.check(trigger, repository);
    } catch (thrown) {
      const { message } = toCotalError(thrown);
      if (schedule.failures === 0)
        this.#host.warn(`${trigger.name}: cannot read the labels of ${repository}: ${message}`);
      if (!this.#recordProblem(trigger, repository, message)) retry = FIRST_READ_RETRY;
    }
    if (!isComplete) schedule.dueAt = performance.now() + backoffDelay(retry, schedule.failures);
    Object.assign(schedule, { isRunning: false, failures: isComplete ? 0 : schedule.failures + 1 });
  }

  /** Returns false if the repository has never been read. */
  #recordProblem(trigger: Trigger, repository: string, problem: string): boolean {
    try {
      const position = readPosition(this.#target, trigger, repository);
      if (position !== undefined) savePosition(this.#target, trigger, repository, { ...position, problem });
      return position !== undefined;
    } catch (thrown) {
      this.#host.warn(`${trigger.name}: cannot store its state: ${toCotalError(thrown).message}`);
      return true;
    }
  }
}
