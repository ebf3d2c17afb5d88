/**
 * Keeps a pool within its capacity while submissions are decided concurrently, by any number of provisioners.
 * A "key" identifies a submission and the pool item that it becomes (`itemKey`).
 *
 * Invariants
 * 1. A submission is accepted only after its key was added to the pool's reservations row, by compare-and-set.
 * 2. A key leaves the row only after its item was queued, rejected or lost. The pool's depth (its number of queued
 *    items) is read only after such keys are dropped, so every unfinished item is counted at least once.
 * 3. An item can briefly count twice, as reserved and as queued. A rejection is permanent, so it happens only if the
 *    depth alone fills the pool. If reservations fill the rest, the submission is retried.
 */
import { bucketOf, parseStored } from "../../../shared/core/broker/storage/bucket.ts";
import { backoffDelay } from "../../../shared/core/async/backoff.ts";
import { batchCalls } from "../../../shared/core/async/batch-calls.ts";
import { pause } from "../../../shared/core/async/wait.ts";
import { readDecision } from "../../../shared/actions/server/facts.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import type { DecisionFact } from "../../../shared/actions/contract/facts.ts";
import { recordKey } from "../../../shared/endpoints/rows/record-kinds.ts";
import { ReservationsRow } from "../../../shared/pools/rows.ts";
import { type PoolRef, poolDurable, poolRoute, submissionOfItem } from "../../../shared/pools/contract/subjects.ts";
import type { Journal } from "../goal-store/context.ts";
import { Pool } from "./pool.ts";
import { readDepth } from "./queue.ts";

type Answer = "reserved" | "full" | "retry";

const BACKOFF = { baseMs: 2, capMs: 200, jitter: 0.5 };
const MAX_TRIES = 16;
/** Above this size, the row is searched for keys that a stopped provisioner left behind. */
const MAX_RESERVATIONS = 256;
/** A submission that stays undecided for this long is taken to be lost, as it can be after a power cut. */
const LOST_AFTER_MS = 600_000;

export class Admission {
  readonly #pool: Pool;
  readonly #reserve = batchCalls((keys: string[]) => this.#reserveAll(keys));
  /** Keys to remove from the row with the next write. */
  readonly #completed = new Set<string>();
  readonly #undecidedSince = new Map<string, number>();
  /** Whether the last batch found all free slots reserved. The next one then looks for reservations to drop. */
  #wasBlocked = false;

  constructor(pool: Pool) {
    this.#pool = pool;
  }

  /** Returns false if the pool is full. */
  async reserve(key: string): Promise<boolean> {
    for (let tries = 0; tries < MAX_TRIES; tries += 1) {
      const answer = await this.#reserve(key);
      if (answer !== "retry") return answer === "reserved";
      await pause(backoffDelay(BACKOFF, tries), undefined);
    }
    throw notExecuted(ErrorCode.Unavailable, "the pool's free slots are reserved for undecided submissions");
  }

  /** Queues the item if it was accepted into this pool. `isNew` means that the caller has just stored the decision. */
  async complete(key: string, decision: DecisionFact, isNew: boolean): Promise<void> {
    const pool = this.#pool;
    if (decision.decision === "accepted" && decision.route === poolRoute(pool.ref.pool)) {
      await (isNew ? pool.enqueue(key, decision) : pool.repair(key, decision));
    }
    this.#completed.add(key);
  }

  async #reserveAll(keys: readonly string[]): Promise<Answer[]> {
    const { journal, ref, consumer } = this.#pool;
    const [records, rowKey] = [bucketOf(journal, "records"), recordKey("reserved", ref)];
    const row = await records.get(rowKey);
    const reserved = await this.#stillOpen(
      row ? parseStored(records.subject(rowKey), ReservationsRow, row.value).keys : [],
    );
    const [depth, settings] = await Promise.all([readDepth(journal.store, consumer), this.#pool.settings()]);
    const free = (settings?.capacity ?? 0) - depth;
    const answers = keys.map((key): Answer => {
      if (reserved.size < free) reserved.add(key);
      if (reserved.has(key)) return "reserved";
      return free > 0 ? "retry" : "full";
    });
    this.#wasBlocked = answers.includes("retry");
    if (!answers.includes("reserved")) return answers;
    const revision = await records.tryPut(rowKey, { v: 1, keys: [...reserved] }, { ifRevision: row?.revision });
    return revision === undefined ? keys.map(() => "retry") : answers;
  }

  /** Returns the row's keys that still need a reservation, leaving out those known to be queued, rejected or lost. */
  async #stillOpen(stored: readonly string[]): Promise<Set<string>> {
    const open = (): string[] => stored.filter((key) => !this.#completed.has(key));
    if (this.#wasBlocked || stored.length > MAX_RESERVATIONS) {
      await Promise.all(open().map((key) => this.#completeIfDecided(key)));
    }
    const inRow = new Set(stored);
    for (const key of this.#completed) if (!inRow.has(key)) this.#completed.delete(key);
    for (const key of this.#undecidedSince.keys()) if (!inRow.has(key)) this.#undecidedSince.delete(key);
    return new Set(open());
  }

  async #completeIfDecided(key: string): Promise<void> {
    const { journal, ref } = this.#pool;
    const decision = await readDecision(journal, submissionOfItem(ref.endpoint, key));
    if (decision !== undefined) return this.complete(key, decision, false);
    const since = this.#undecidedSince.get(key) ?? performance.now();
    this.#undecidedSince.set(key, since);
    if (performance.now() - since > LOST_AFTER_MS) this.#completed.add(key);
  }
}

const admissions = new WeakMap<Journal, Map<string, Admission>>();

/** Returns the same object for each registered pool, so that its submissions share broker requests. */
export function admissionOf(journal: Journal, ref: PoolRef): Admission {
  const byPool = admissions.get(journal) ?? new Map<string, Admission>();
  const name = poolDurable(ref);
  const admission = byPool.get(name) ?? new Admission(new Pool(journal, ref));
  admissions.set(journal, byPool.set(name, admission));
  return admission;
}
