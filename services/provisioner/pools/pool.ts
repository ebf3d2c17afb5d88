/**
 * Stores the items, leases and results of one work pool (§13.5). Items are queued in the `epw` stream. All state is in
 * the broker, so any number of provisioners may serve a pool at once.
 *
 * Invariants
 * 1. An item's first result wins.
 * 2. An item's lease row is written before its result. So if creating the row succeeds, the item has not finished.
 * 3. An item leaves the queue only after its result is stored. A message that was never accepted is not an item.
 * 4. The obligation of an item with a target ends after its result, so a retirement finds every unfinished item.
 */
import { entriesAfter } from "../../../shared/core/broker/storage/reads.ts";
import { putMessage, unlessConflict } from "../../../shared/core/broker/storage/write.ts";
import type { ConsumerSpec } from "../../../shared/core/broker/consumers/durables.ts";
import { poolConsumer } from "../goal-store/consumers.ts";
import { createFact, parseEntry, readDecision, readFact } from "../../../shared/actions/server/facts.ts";
import { closeObligation } from "../../../shared/actions/server/submissions.ts";
import { activeHeadRevision } from "../../../shared/identity/server/lifecycle/obligations.ts";
import { dotForm } from "../../../shared/core/contract/principals.ts";
import type { ItemTarget } from "../../../shared/pools/contract/commands.ts";
import { deleteMessage } from "../../../shared/core/broker/storage/delete.ts";
import { type StoredEntry, leaderLast } from "../../../shared/core/broker/storage/leader.ts";
import { CotalError, ErrorCode } from "../../../shared/core/contract/errors.ts";
import { parseJson, encodeJson } from "../../../shared/core/contract/json.ts";
import { bucketStream } from "../../../shared/core/contract/names.ts";
import type { PoolSettings } from "../../../shared/endpoints/contract/schema/documents.ts";
import type { AcceptanceFact } from "../../../shared/actions/contract/facts.ts";
import type { GoalOutcome } from "../../../shared/actions/contract/goal.ts";
import { type ItemOrigin, LeaseRow, PoolItem, WorkFact, encodeItem, originOf } from "../../../shared/pools/rows.ts";
import {
  ITEM_KEY,
  type PoolRef,
  type PoolSubjects,
  poolRoute,
  poolSubjects,
  submissionOfItem,
} from "../../../shared/pools/contract/subjects.ts";
import { type Journal, notify } from "../goal-store/context.ts";
import type { RegisteredCommand } from "../goal-store/contracts.ts";
import { announce } from "../goal-store/announce.ts";

export type StoredLease = { readonly row: LeaseRow; readonly revision: number };

export const EXPIRED: GoalOutcome = {
  state: "expired",
  error: {
    code: ErrorCode.Expired,
    message: "no worker finished the item before it expired",
    next: "check the workers with cotal pool, then submit it with a new id",
  },
};

const targetRetired = (target: ItemTarget): GoalOutcome => ({
  state: "expired",
  error: {
    code: ErrorCode.Expired,
    message: `the item's target, ${dotForm(target)}, was retired before a worker finished it`,
  },
});

export class Pool {
  readonly journal: Journal;
  readonly ref: PoolRef;
  readonly subjects: PoolSubjects;
  readonly #records: string;

  constructor(journal: Journal, ref: PoolRef) {
    this.journal = journal;
    this.ref = ref;
    this.subjects = poolSubjects(journal.space, ref);
    this.#records = bucketStream(journal.names.bucket.records);
  }

  get consumer(): ConsumerSpec {
    return poolConsumer(this.journal.space, this.ref);
  }

  /** The most recently registered settings, or `undefined` if the endpoint has no such pool. */
  async settings(): Promise<PoolSettings | undefined> {
    const { contracts } = this.journal;
    const { endpoint, pool } = this.ref;
    const find = (commands: readonly RegisteredCommand[]): PoolSettings | undefined =>
      commands.find(({ document }) => document.name === pool && document.pool !== undefined)?.document.pool;
    return find(contracts.cached(endpoint)) ?? find(await contracts.refresh(endpoint));
  }

  /** Does nothing if the item is already queued. */
  async enqueue(key: string, fact: AcceptanceFact): Promise<void> {
    const { writer, names } = this.journal;
    await unlessConflict(writer.create(names.epw, this.subjects.item(key), encodeItem(fact)));
  }

  /** Queues an item that was accepted earlier, unless it is queued, finished or expired. */
  async repair(key: string, fact: AcceptanceFact): Promise<void> {
    if ((await this.readResult(key)) !== undefined) return;
    const origin = originOf(fact);
    await (Date.now() < origin.workExpiry ? this.enqueue(key, fact) : this.withdraw(key, origin, EXPIRED));
  }

  /** The queued items, oldest first. */
  entries(): AsyncGenerator<StoredEntry, undefined> {
    const { store, names } = this.journal;
    return entriesAfter(store, { stream: names.epw, filter: this.subjects.allItems, after: 0 });
  }

  /**
   * Parses a queued item. A corrupt one is rebuilt from the fact that accepted its submission. If there is no such
   * fact, removes the message and returns `undefined`.
   */
  async readItem({ subject, data }: Pick<StoredEntry, "subject" | "data">): Promise<PoolItem | undefined> {
    const item = PoolItem.safeParse(parseJson(data)).data;
    if (item !== undefined) return item;
    const { journal, ref } = this;
    const key = this.subjects.keyOf(subject);
    const fact = ITEM_KEY.test(key) ? await readDecision(journal, submissionOfItem(ref.endpoint, key)) : undefined;
    if (fact?.decision === "accepted" && fact.route === poolRoute(ref.pool))
      return PoolItem.parse(parseJson(encodeItem(fact)));
    await this.#dequeue(key);
    journal.hooks.onFault(new CotalError(ErrorCode.FailedPrecondition, `removed ${subject}: it is not a pool item`));
    return undefined;
  }

  async readLease(key: string): Promise<StoredLease | undefined> {
    const entry = await leaderLast(this.journal.store, this.#records, this.subjects.lease(key));
    return entry && { row: parseEntry(LeaseRow, entry), revision: entry.seq };
  }

  /** Creates the row, or replaces `before`. Returns false if another write came first. */
  async writeLease(key: string, row: LeaseRow, before?: StoredLease): Promise<boolean> {
    const write = putMessage(
      this.journal.writer,
      this.#records,
      this.subjects.lease(key),
      encodeJson(row),
      before?.revision,
    );
    return (await unlessConflict(write)) !== undefined;
  }

  readResult(key: string): Promise<WorkFact | undefined> {
    return readFact(this.journal, this.subjects.result(key), WorkFact);
  }

  /** Stores the outcome of a lease and notifies the submitter. Returns the result that was stored first. */
  async settle(key: string, lease: LeaseRow, outcome: GoalOutcome, writer = this.journal.writer): Promise<WorkFact> {
    const { journal } = this;
    const { v, fingerprint, sourceSeq, acceptedAt, correlation, fencingToken, worker } = lease;
    const proposed = {
      v,
      fingerprint,
      sourceSeq,
      acceptedAt,
      correlation,
      fencingToken,
      worker,
      ts: Date.now(),
      ...outcome,
    };
    const result = await createFact({ ...journal, writer }, this.subjects.result(key), WorkFact, proposed);
    if (result === proposed) journal.hooks.onItemFinished(result.state);
    const { endpoint, pool: command } = this.ref;
    const ref = submissionOfItem(endpoint, key);
    const { state, data, error, ts: finishedAt, fencingToken: attempt } = result;
    const end = { state, data, error, finishedAt, attempt };
    announce(journal, this.subjects.result(key), result);
    notify(journal, ref, { endpoint, id: ref.id, command, fingerprint, decidedAt: acceptedAt, ...end });
    return result;
  }

  /** Ends an item without a worker's result, whether or not it is leased. Returns the result that was stored first. */
  async withdraw(key: string, origin: ItemOrigin, outcome: GoalOutcome): Promise<WorkFact> {
    // An item that was never leased needs a lease row before its result (invariant 2), so write one without a worker.
    const unleased = LeaseRow.parse({ ...origin, fencingToken: 0, leaseDeadline: 0 });
    const last = (await this.writeLease(key, unleased)) ? undefined : await this.readLease(key);
    const result = await this.settle(key, { ...unleased, fencingToken: last?.row.fencingToken ?? 0 }, outcome);
    await this.#dequeue(key);
    await this.closeObligation(key, origin);
    return result;
  }

  /** Ends an item whose target is no longer active, and returns its result. Returns `undefined` for any other item. */
  async withdrawIfTargetRetired(key: string, origin: ItemOrigin): Promise<WorkFact | undefined> {
    const { target } = origin;
    const { ledger } = this.journal;
    if (target === undefined || ledger === undefined) return undefined;
    const isActive = (await activeHeadRevision(ledger, target, target.lifecycleUid)) !== undefined;
    return isActive ? undefined : this.withdraw(key, origin, targetRetired(target));
  }

  /** Call once the item has a result. If a crash prevents that, the target's retirement or pruning does it. */
  async closeObligation(key: string, origin: Pick<ItemOrigin, "target">): Promise<void> {
    const { ledger } = this.journal;
    if (ledger !== undefined) await closeObligation(ledger, submissionOfItem(this.ref.endpoint, key), origin);
  }

  /** The item's message, while it is queued. */
  readEntry(key: string): Promise<StoredEntry | undefined> {
    return leaderLast(this.journal.store, this.journal.names.epw, this.subjects.item(key));
  }

  async #dequeue(key: string): Promise<void> {
    const { store, names } = this.journal;
    const entry = await this.readEntry(key);
    if (entry !== undefined) await deleteMessage(store, names.epw, entry.seq);
  }
}
