/**
 * Decides which consumers to check, and recreates those of a lost broker. It works in rounds, so that no two steps
 * change one consumer at once. Only the primary runs it, but a second monitor could only cause repeated messages.
 */
import { mapConcurrent } from "../../../shared/core/async/map-concurrent.ts";
import { compareVersions } from "../../../shared/core/broker/compare-versions.ts";
import { bucketOf } from "../../../shared/core/broker/storage/bucket.ts";
import { streamInfo } from "../../../shared/core/broker/streams/ensure.ts";
import { spaceNames } from "../../../shared/core/contract/names.ts";
import type { Caller } from "../../../shared/core/contract/principals.ts";
import { recordFilter } from "../../../shared/endpoints/rows/record-kinds.ts";
import {
  INBOX_PARTS,
  type InboxPart,
  InboxRow,
  SavedPosition,
  consumerOfKey,
  inboxKey,
  isIdle,
  positionKey,
} from "../../../shared/identity/rows/inboxes.ts";
import { usesOneReplica } from "../../../shared/messaging/server/inbox-state.ts";
import { chooseMoves } from "./balance.ts";
import { checkConsumer } from "./check-consumer.ts";
import type { InboxDeps } from "./dependencies.ts";
import { type RecreateDeps, recreate } from "./recreate.ts";
import { RowCache } from "./row-cache.ts";
import { StreamWatch } from "./stream-watch.ts";

const CHECK_CONCURRENCY = 16;
const RECREATE_CONCURRENCY = 64;
/** A round starts no more work after this long, so that the next one soon notices a broker that is lost or back. */
const ROUND_BUDGET_MS = 4000;
/** A consumer that does not answer for this long is recreated. It is usually only slow if its broker is known to work. */
const MAX_SILENCE_MS = { knownBroker: 60_000, unknownBroker: 12_000 };
/** How many consumers each sweep has checked without a reason, in turn. */
const ROUTINE_CHECKS = 512;
const FIRST_VERSION_WITH_MOVES = "2.15.1";

export class InboxMonitor {
  readonly inboxes: RowCache<InboxRow>;
  readonly positions: RowCache<SavedPosition>;
  /** Whether the operator has given every inbox one replica. */
  isAllSingle = false;
  readonly #deps: RecreateDeps;
  readonly #streams = { dm: new StreamWatch(), dlv: new StreamWatch() };
  /** The keys of the positions to check. Those that are `urgent` come first, and `routine` ones if there is time. */
  readonly #urgent = new Set<string>();
  readonly #routine = new Set<string>();
  readonly #silentSince = new Map<string, number>();
  readonly #moves = new Set<string>();
  #routineOffset = 0;

  constructor(deps: InboxDeps & Pick<RecreateDeps, "unreadReply">) {
    const records = bucketOf(deps, "records");
    this.inboxes = new RowCache(records, recordFilter("inbox"), InboxRow);
    this.positions = new RowCache(records, recordFilter("inboxpos"), SavedPosition);
    this.#deps = { ...deps, positions: this.positions };
  }

  /** False while every consumer is replicated and none needs a check. */
  hasWork(): boolean {
    return this.#urgent.size + this.#routine.size > 0 || this.#singleKeys().length > 0;
  }

  /** Call when a consumer has got an ack, or has been deleted. */
  noticeChange(owner: Caller, part: InboxPart): void {
    const key = positionKey(owner, part);
    if (this.positions.rows.has(key)) this.#urgent.add(key);
  }

  /** Reads the rows that other processes have written. */
  async refresh(): Promise<void> {
    await this.positions.refresh((key) => this.#routine.add(key));
    let hasWoken = false;
    try {
      await this.inboxes.refresh((_, before) => (hasWoken ||= isIdle(before)));
    } finally {
      if (hasWoken) for (const key of this.#singleKeys()) if (!this.#wantsOneReplica(key)) this.#urgent.add(key);
    }
    this.isAllSingle = await usesOneReplica(this.#deps);
  }

  /** Plans checks from the keys of all consumers that exist. */
  review(existing: ReadonlySet<string>): void {
    for (const key of existing) {
      if (this.#wantsOneReplica(key) !== (this.positions.get(key)?.isSingle ?? false)) this.#routine.add(key);
    }
    for (const key of this.positions.rows.keys()) if (!existing.has(key)) this.#urgent.add(key);
    const singles = this.#singleKeys();
    if (this.#routineOffset >= singles.length) this.#routineOffset = 0;
    for (const key of singles.slice(this.#routineOffset, this.#routineOffset + ROUTINE_CHECKS)) this.#routine.add(key);
    this.#routineOffset += ROUTINE_CHECKS;
    this.#planMoves();
  }

  /** Returns true if consumers of a lost broker are left for the next round. */
  async round(signal?: AbortSignal): Promise<boolean> {
    await this.#observeStreams();
    const lost = this.#singleKeys().filter((key) => this.#isLost(key));
    // Actors that have a token may be waiting for their messages.
    const awakeFirst = [...lost.filter((key) => !this.#isIdle(key)), ...lost.filter((key) => this.#isIdle(key))];
    await this.#each(awakeFirst, RECREATE_CONCURRENCY, signal, (key) => this.#recreateLost(key));
    const left = lost.filter((key) => this.#isLost(key)).length;
    if (left > 0 && left < lost.length) return true;
    // Two budgets, so that a steady flow of acks cannot prevent the routine checks.
    for (const keys of [this.#urgent, this.#routine]) {
      const answering = [...keys].filter((key) => !this.#streamOf(key).isSilent(this.positions.get(key)?.broker));
      await this.#each(answering, CHECK_CONCURRENCY, signal, (key) => this.#check(key, keys));
    }
    return false;
  }

  async #observeStreams(): Promise<void> {
    const { store, space } = this.#deps;
    const observe = async (part: InboxPart): Promise<void> => {
      const stream = spaceNames(space)[part];
      const info = await streamInfo(store, stream);
      const brokers = this.#brokerByKey(part);
      this.#streams[part].observe(info, new Set(brokers.values()), performance.now());
      // If the broker returns before it counts as lost, it may still have lost its disk.
      for (const [key, broker] of brokers) if (this.#streams[part].isSilent(broker)) this.#routine.add(key);
    };
    try {
      await Promise.all(INBOX_PARTS.map(observe));
    } catch (thrown) {
      // While a stream does not answer, the silence of its consumers says nothing about them.
      this.#silentSince.clear();
      throw thrown;
    }
  }

  async #recreateLost(key: string): Promise<void> {
    const saved = await this.positions.reload(key);
    if (saved === undefined || !this.#isLost(key)) return;
    await recreate(this.#deps, consumerOfKey(key), saved, { exists: true });
    this.#silentSince.delete(key);
  }

  /** An unfinished check goes to the end of `queue`. */
  async #check(key: string, queue: Set<string>): Promise<void> {
    this.#urgent.delete(key);
    this.#routine.delete(key);
    const startedAt = performance.now();
    const wants = { wantsOneReplica: this.#wantsOneReplica(key), wantsMove: this.#moves.delete(key) };
    let isDone = false;
    try {
      const result = await checkConsumer(this.#deps, { ...consumerOfKey(key), ...wants, stream: this.#streamOf(key) });
      isDone = result === "done";
      if (result === "silent") await this.#handleSilence(key, startedAt);
      else this.#silentSince.delete(key);
    } finally {
      if (!isDone) queue.add(key);
    }
  }

  async #handleSilence(key: string, askedAt: number): Promise<void> {
    const saved = this.positions.get(key);
    if (saved?.isSingle !== true) return;
    const since = this.#silentSince.get(key) ?? askedAt;
    this.#silentSince.set(key, since);
    if (askedAt - since < MAX_SILENCE_MS[saved.broker === undefined ? "unknownBroker" : "knownBroker"]) return;
    await recreate(this.#deps, consumerOfKey(key), saved, { exists: true });
    this.#silentSince.delete(key);
  }

  #planMoves(): void {
    this.#moves.clear();
    if (compareVersions(this.#deps.store.info?.version ?? "", FIRST_VERSION_WITH_MOVES) < 0) return;
    for (const part of INBOX_PARTS) {
      const { isComplete, working } = this.#streams[part];
      if (!isComplete || working.length < 2) continue;
      for (const key of chooseMoves(this.#brokerByKey(part), working)) {
        this.#moves.add(key);
        this.#routine.add(key);
      }
    }
  }

  /** The failure of one consumer is reported, and does not stop the others. */
  async #each(
    keys: readonly string[],
    concurrency: number,
    signal: AbortSignal | undefined,
    step: (key: string) => Promise<void>,
  ): Promise<void> {
    const deadline = performance.now() + ROUND_BUDGET_MS;
    await mapConcurrent(keys, concurrency, async (key) => {
      if (signal?.aborted === true || performance.now() > deadline) return;
      await step(key).catch((cause: unknown) => this.#deps.onEvent({ kind: "failed", cause }));
    });
  }

  #singleKeys(): string[] {
    return [...this.positions.rows.keys()].filter((key) => this.positions.get(key)?.isSingle);
  }

  #brokerByKey(part: InboxPart): Map<string, string> {
    const brokers = new Map<string, string>();
    for (const [key, { value }] of this.positions.rows) {
      if (value.broker !== undefined && this.#streamOf(key) === this.#streams[part]) brokers.set(key, value.broker);
    }
    return brokers;
  }

  #streamOf(key: string): StreamWatch {
    return key.endsWith(".dm") ? this.#streams.dm : this.#streams.dlv;
  }

  #isLost(key: string): boolean {
    return this.#streamOf(key).isLost(this.positions.get(key)?.broker);
  }

  #isIdle(key: string): boolean {
    return isIdle(this.inboxes.get(inboxKey(consumerOfKey(key).owner.uid)));
  }

  #wantsOneReplica(key: string): boolean {
    return this.isAllSingle || this.#isIdle(key);
  }
}
