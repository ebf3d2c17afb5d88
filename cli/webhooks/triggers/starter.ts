/**
 * Starts one run for each delivery.
 *
 * Invariants
 * 1. The run's idempotency key comes from what is signed, so the workflow host recognises a repeat, even with a new
 *    delivery id or at another listener. What is remembered here only saves calls, or refuses more.
 * 2. The answer is a success only if the host has stored the run.
 * 3. Only new runs count towards the rate limit, so replays cannot use it up.
 * 4. Deliveries are handled together, unless they share an id, a body or an issue, or compete for the hour's last runs.
 */
import { rmSync, statSync } from "node:fs";
import { join } from "node:path";
import { LRUCache } from "lru-cache";
import { waitAtMost } from "../../../shared/core/async/wait.ts";
import { isCode } from "../../../shared/core/broker/errors.ts";
import { digestHex, digestOf } from "../../../shared/core/contract/canonical.ts";
import { ErrorCode, toCotalError } from "../../../shared/core/contract/errors.ts";
import { listIfThere, readIfThere } from "../../../shared/core/files.ts";
import { writePrivate } from "../../../shared/identity/keys/folder.ts";
import type { Runs } from "../../../shared/workflows/client/types.ts";
import type { Target } from "../../core/connection/target.ts";
import { application } from "../../extension.ts";
import { type WithRuns, shareConnections } from "./connections.ts";
import { type Delivery, inputOf, type Answer } from "./delivery.ts";
import { earlierRun, issueFile, startForIssue } from "./issue-runs.ts";
import { triggerForEvent } from "./repositories.ts";
import { type Trigger, triggerPaths } from "./store.ts";

/** `record` and `issue` are the files of the delivery and its issue. */
type Job = {
  readonly trigger: Trigger;
  readonly delivery: Delivery;
  readonly key: string;
  readonly record: string;
  readonly issue: string | undefined;
};

const HOUR_MS = 3_600_000;
const KEEP_DELIVERIES_MS = 30 * 24 * HOUR_MS;
const MAX_WAITING = 100;
/** GitHub waits for 10 seconds. */
export const ANSWER_MS = 9000;
const USED: Answer = {
  status: 409,
  result: "conflict",
  message: "this delivery was received before, with another body or for an earlier version of the trigger",
};

export const PENDING: Answer = {
  status: 503,
  result: "pending",
  message: "the run is not stored yet, but may still start; deliver the event again to find out",
  retryAfter: 30,
};

/** Starts a task or a review with this version's built-in workflow, and any other trigger with the program that it stores. */
async function withProgramOf<T>(trigger: Trigger, startRun: (source: string) => Promise<T>): Promise<T> {
  const { start } = trigger;
  const current = (await application?.triggers())?.currentProgram(trigger) ?? start.source;
  try {
    return await startRun(current);
  } catch (thrown) {
    // The first delivery of this event may have started its run before the upgrade.
    if (current !== start.source && isCode(thrown, ErrorCode.Conflict)) return startRun(start.source);
    throw thrown;
  }
}

export function createStarter(
  target: Target,
  withRuns: WithRuns = shareConnections(target),
): (trigger: Trigger, delivery: Delivery) => Promise<Answer> {
  const repeats = new LRUCache<string, Answer>({ max: 10_000, ttl: 60_000 });
  const running = new Map<Job, Promise<Answer>>();
  let waiting = 0;

  const knownAnswer = ({ record, key }: Job): Answer | undefined =>
    (readIfThere(record)?.trim() ?? key) === key ? repeats.get(key) : USED;
  const secondsUntil = ({ name, runsPerHour }: Trigger, reserved = 0): number =>
    reserved >= runsPerHour
      ? Infinity
      : secondsUntilAllowed(triggerPaths(target, name).deliveries, runsPerHour - reserved);

  const start = async (runs: Runs, { trigger, delivery, key, record, issue }: Job): Promise<Answer> => {
    const isNew = readIfThere(record) === undefined;
    const mayRepeatLabel = isNew || delivery.addedAt !== undefined;
    const earlier = mayRepeatLabel && issue !== undefined ? await earlierRun(runs, issue, key, delivery) : undefined;
    if (earlier !== undefined) {
      const { result, runId, created } = earlier;
      // The run is that of an earlier delivery, which failed and so was not counted.
      if (created) writePrivate(`${record}.earlier`, runId);
      const message =
        result === "active" ? "the issue already has an active run" : "the issue has had its run for this label";
      return { status: 200, result, message, runId };
    }
    if (isNew && delivery.hasUnreadText === true) return editedAfterLabel(delivery);
    const retryAfter = isNew ? secondsUntil(trigger) : 0;
    if (retryAfter > 0) {
      const message = `the trigger has started its ${trigger.runsPerHour} runs of this hour`;
      return { status: 429, result: "rate-limited", message, retryAfter, cause: message };
    }
    const { runId, created } = await withProgramOf(trigger, (source) => {
      const args = { ...trigger.start, source, input: inputOf(trigger, delivery), key };
      return isNew && issue !== undefined ? startForIssue(runs, issue, args, delivery) : runs.start(args);
    });
    const duplicate = { status: 200, result: "duplicate", message: "this delivery has already started a run", runId };
    repeats.set(key, duplicate);
    if (!created) return duplicate;
    writePrivate(record, key);
    return { status: 202, result: "started", message: "started a run", runId };
  };

  const mustWait = ({ trigger, key, record, issue }: Job): boolean => {
    const others = [...running.keys()];
    if (others.some((other) => other.key === key || other.record === record || (issue && other.issue === issue)))
      return true;
    const reserved = others.filter((other) => other.trigger.name === trigger.name).length;
    return reserved > 0 && secondsUntil(trigger, reserved) > 0;
  };

  const startInTurn = async (runs: Runs, job: Job): Promise<Answer> => {
    while (mustWait(job)) await Promise.allSettled(running.values());
    const known = knownAnswer(job);
    if (known !== undefined) return known;
    const answer = start(runs, job).finally(() => running.delete(job));
    running.set(job, answer);
    return answer;
  };

  const startOrFail = async (job: Job): Promise<Answer> => {
    if (waiting >= MAX_WAITING) return unavailable("too many deliveries are waiting");
    waiting += 1;
    try {
      const trigger = await triggerForEvent(target, job.trigger, job.delivery);
      if ("status" in trigger) return trigger;
      return knownAnswer(job) ?? (await withRuns(trigger.actor, (runs) => startInTurn(runs, { ...job, trigger })));
    } catch (thrown) {
      if (!isCode(thrown, ErrorCode.Conflict)) return unavailable(toCotalError(thrown).message);
      repeats.set(job.key, USED);
      return USED;
    } finally {
      waiting -= 1;
    }
  };

  const startAndReport = async (trigger: Trigger, delivery: Delivery): Promise<Answer> => {
    const { deliveries, failure } = triggerPaths(target, trigger.name);
    const key = `trigger/${trigger.name}/${delivery.digest}`;
    const record = join(deliveries, digestHex(digestOf(delivery.id)));
    const earlierFailure = readIfThere(failure);
    const answer = await startOrFail({ trigger, delivery, key, record, issue: issueFile(target, trigger, delivery) });
    if (answer.cause !== undefined) writePrivate(failure, JSON.stringify({ at: Date.now(), message: answer.cause }));
    else if (answer.result === "started" && readIfThere(failure) === earlierFailure) rmSync(failure, { force: true });
    return answer;
  };

  return async (trigger, delivery) => (await waitAtMost(startAndReport(trigger, delivery), ANSWER_MS)) ?? PENDING;
}

function editedAfterLabel({ forge }: Delivery): Answer {
  const issue = forge?.issue?.html_url ?? "the issue";
  const message = `${issue} may have been edited after it got its label; read it, then remove the label and add it again`;
  return { status: 409, result: "edited", message, cause: message };
}

const unavailable = (cause: string): Answer => ({
  status: 503,
  result: "failed",
  message: "the run could not be started; deliver the event again",
  retryAfter: 30,
  cause,
});

/** Counts the records of deliveries, so that the limit survives a restart. Removes old ones on the way. */
function secondsUntilAllowed(deliveries: string, runsPerHour: number): number {
  const ages = listIfThere(deliveries).map((name) => {
    const age = Date.now() - statSync(join(deliveries, name)).mtimeMs;
    if (age > KEEP_DELIVERIES_MS) rmSync(join(deliveries, name));
    return age;
  });
  return Math.ceil((HOUR_MS - (ages.toSorted((a, b) => a - b)[runsPerHour - 1] ?? HOUR_MS)) / 1000);
}

export const isTemporary = ({ status }: Answer): boolean => status === 429 || status >= 500;
