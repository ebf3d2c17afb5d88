/**
 * Checks senders' JSON Schemas, and the answers to their requests.
 *
 * One check has a budget, but can still block this process for a few hundred milliseconds. So checks run one at a time,
 * senders take turns, and a slow check is followed by a pause in which everything else runs.
 */
import { setTimeout as delay } from "node:timers/promises";
import pLimit from "p-limit";
import { type Principal, dotForm } from "../../../shared/core/contract/principals.ts";
import { type AnswerJsonSchema, schemaMismatch } from "../../../shared/requests/contract/answer-schema.ts";
import type { RequestRow } from "../../../shared/requests/rows.ts";
import { createKeyedQueue } from "../../../shared/core/async/keyed-queue.ts";

/** A check that is faster than this costs no more than the rest of its request. */
const SLOW_MS = 5;
/** Slow checks take at most a quarter of the time. */
const PAUSE_FACTOR = 3;

const oneAtATime = pLimit(1);
const inSendersOrder = createKeyedQueue();
let resumesAt = 0;

/** The validator is slow to load, and many spaces never need it. */
const loadChecks = () => import("../../../shared/requests/contract/answer-check.ts");

export function runPaced<T>(sender: Principal, check: () => T): Promise<T> {
  const run = async (): Promise<T> => {
    if (performance.now() < resumesAt) await delay(resumesAt - performance.now());
    const startedAt = performance.now();
    try {
      return check();
    } finally {
      const tookMs = performance.now() - startedAt;
      if (tookMs >= SLOW_MS) resumesAt = performance.now() + tookMs * PAUSE_FACTOR;
    }
  };
  return inSendersOrder(dotForm(sender), () => oneAtATime(run));
}

export async function assertUsable(sender: Principal, jsonSchema: AnswerJsonSchema): Promise<void> {
  const { assertUsableJsonSchema } = await loadChecks();
  await runPaced(sender, () => assertUsableJsonSchema(jsonSchema));
}

export async function mismatchOf(
  { sender, schema, jsonSchema }: RequestRow,
  answer: unknown,
): Promise<string | undefined> {
  if (jsonSchema === undefined) return schema && schemaMismatch(answer, schema);
  const { answerMismatch } = await loadChecks();
  return runPaced(sender, () => answerMismatch(answer, { jsonSchema }));
}
