/**
 * Starts one run for each delivery.
 *
 * Invariants
 * 1. The run's idempotency key comes from what is signed, so the workflow host recognises a repeat, even with a new
 *    delivery id or at another listener. What is remembered here only saves calls, or refuses more.
 * 2. The answer is a success only if the host has stored the run.
 * 3. Only new runs count towards the rate limit, so replays cannot use it up.
 */
import { rmSync, statSync } from "node:fs";
import { join } from "node:path";
import { LRUCache } from "lru-cache";
import pLimit from "p-limit";
import { isCode } from "../../../shared/core/broker/errors.ts";
import { digestHex, digestOf } from "../../../shared/core/contract/canonical.ts";
import { ErrorCode, toCotalError } from "../../../shared/core/contract/errors.ts";
import { listIfThere, readIfThere } from "../../../shared/core/files.ts";
import { writePrivate } from "../../../shared/identity/keys/folder.ts";
import type { Target } from "../../core/connection/target.ts";
import { withActorRuns } from "./actor.ts";
import { type Delivery, type Refusal, inputOf } from "./delivery.ts";
import { type Trigger, triggerPaths } from "./store.ts";

/** `cause` is for the log, and not for the sender. */
export type Answer = Refusal & { readonly runId?: string; readonly retryAfter?: number; readonly cause?: string };

const HOUR_MS = 3_600_000;
const KEEP_DELIVERIES_MS = 30 * 24 * HOUR_MS;
const MAX_WAITING = 32;
const USED: Answer = {
  status: 409,
  result: "conflict",
  message: "this delivery was received before, with another body or for an earlier version of the trigger",
};

export function createStarter(target: Target): (trigger: Trigger, delivery: Delivery) => Promise<Answer> {
  const oneAtATime = pLimit(1);
  const repeats = new LRUCache<string, Answer>({ max: 10_000, ttl: 60_000 });

  const start = async (trigger: Trigger, delivery: Delivery, key: string): Promise<Answer> => {
    const { deliveries } = triggerPaths(target, trigger.name);
    const record = join(deliveries, digestHex(digestOf(delivery.id)));
    const recorded = readIfThere(record)?.trim();
    if (recorded !== undefined && recorded !== key) return USED;
    const repeat = repeats.get(key);
    if (repeat !== undefined) return repeat;
    const retryAfter = recorded === undefined ? secondsUntilAllowed(deliveries, trigger.runsPerHour) : 0;
    if (retryAfter > 0) {
      const message = `the trigger has started its ${trigger.runsPerHour} runs of this hour`;
      return { status: 429, result: "rate-limited", message, retryAfter, cause: message };
    }
    const args = { ...trigger.start, input: inputOf(trigger, delivery), key };
    const { runId, created } = await withActorRuns(target, trigger.actor, (runs) => runs.start(args));
    const duplicate = { status: 200, result: "duplicate", message: "this delivery has already started a run", runId };
    repeats.set(key, duplicate);
    if (!created) return duplicate;
    writePrivate(record, key);
    return { status: 202, result: "started", message: "started a run", runId };
  };

  const startOrFail = async (trigger: Trigger, delivery: Delivery, key: string): Promise<Answer> => {
    const { failure } = triggerPaths(target, trigger.name);
    const answer = await start(trigger, delivery, key).catch((thrown: unknown): Answer => {
      if (!isCode(thrown, ErrorCode.Conflict)) return unavailable(toCotalError(thrown).message);
      repeats.set(key, USED);
      return USED;
    });
    if (answer.cause !== undefined) writePrivate(failure, JSON.stringify({ at: Date.now(), message: answer.cause }));
    else if (answer.result === "started") rmSync(failure, { force: true });
    return answer;
  };

  return async (trigger, delivery) => {
    if (oneAtATime.pendingCount >= MAX_WAITING) return unavailable("too many deliveries are waiting");
    return oneAtATime(startOrFail, trigger, delivery, `trigger/${trigger.name}/${delivery.digest}`);
  };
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
