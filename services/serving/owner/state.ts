/**
 * An owner's view of its service, and the commit that changes it.
 *
 * Invariants
 * 1. A commit is one atomic batch. It ends with the `Active` record, written by compare-and-set, so an owner that
 *    missed another's commit cannot write. For the same reason, its cache is correct whenever a commit succeeds.
 * 2. A failed read or write throws and is never recorded as a rejection. The state must then be loaded again.
 */
import { LRUCache } from "lru-cache";
import { publishBatch } from "../../../shared/broker/storage/batch.ts";
import { encode } from "../../../shared/protocol/serving/codec.ts";
import { type Input, keysToRead, operationKeyOf } from "../../../shared/protocol/serving/inputs.ts";
import { type Key, servingKey } from "../../../shared/protocol/serving/keys.ts";
import { type Proposal, forceTimeout, handleInput } from "../../../shared/protocol/serving/machine.ts";
import {
  Active,
  type Configuration,
  NO_ACTIVITY,
  type RejectionReason,
} from "../../../shared/protocol/serving/records.ts";
import type { Stored } from "../../../shared/protocol/serving/views.ts";
import { announceCommit } from "../commits.ts";
import type { ServingStore } from "../store.ts";

const MAX_CACHED = 256;

type Writes = ReadonlyMap<string, { readonly key: Key<unknown>; readonly data: Buffer }>;

export class ServiceState {
  readonly #store: ServingStore;
  readonly #configuration: Configuration;
  readonly #cache = new LRUCache<string, Promise<unknown>>({ max: MAX_CACHED });
  #active: Stored<Active>;

  static async load(store: ServingStore, configuration: Configuration): Promise<ServiceState> {
    const active = await store.read(configuration.service, servingKey.active);
    return new ServiceState(store, configuration, active ?? { value: NO_ACTIVITY, revision: 0 });
  }

  private constructor(store: ServingStore, configuration: Configuration, active: Stored<Active>) {
    this.#store = store;
    this.#configuration = configuration;
    this.#active = active;
  }

  get active(): Active {
    return this.#active.value;
  }

  /**
   * Handles the inputs in order, then ends the remaining waits whose deadline is before `overdueAt`. Returns each
   * input's rejection, if any. Calls must not overlap.
   */
  async commit(inputs: readonly Input[], overdueAt: number): Promise<(RejectionReason | undefined)[]> {
    const overdue = this.active.slots.filter(({ deadline }) => deadline < overdueAt);
    const overdueKeys = overdue.map(({ principal, operation }) => servingKey.operation(principal, operation));
    const { proposal, writes } = await this.#propose([...inputs.flatMap(keysToRead), ...overdueKeys]);
    const rejections = inputs.map((input) => handleInput(proposal, input));
    for (const slot of overdue) if (proposal.slots.includes(slot)) forceTimeout(proposal, slot);
    await this.#write(writes, {
      cursor: inputs.at(-1)?.position ?? this.active.cursor,
      inputs: this.active.inputs + inputs.length,
      slots: proposal.slots,
      cancelled: proposal.cancelled,
    });
    for (const { key } of writes.values()) this.#cache.set(key.hex, Promise.resolve(proposal.get(key)));
    this.#announce(writes, [...inputs.flatMap((input) => operationKeyOf(input) ?? []), ...overdueKeys]);
    return rejections;
  }

  async #propose(keys: readonly Key<unknown>[]): Promise<{ readonly proposal: Proposal; readonly writes: Writes }> {
    const loaded = await Promise.all(keys.map((key) => this.#read(key)));
    const values = new Map(keys.map(({ hex }, index) => [hex, loaded[index]]));
    const writes = new Map<string, { key: Key<unknown>; data: Buffer }>();
    const proposal: Proposal = {
      configuration: this.#configuration,
      now: Date.now(),
      slots: [...this.active.slots],
      cancelled: [],
      get: <T>({ hex }: Key<T>) => {
        if (!values.has(hex)) throw new TypeError(`the record ${hex} was not loaded`);
        return values.get(hex) as T | undefined;
      },
      put: (key, value) => {
        values.set(key.hex, value);
        writes.set(key.hex, { key, data: encode(key.codec, value) });
      },
    };
    return { proposal, writes };
  }

  #read(key: Key<unknown>): Promise<unknown> {
    const cached = this.#cache.get(key.hex);
    if (cached !== undefined) return cached;
    const value = this.#store.read(this.#configuration.service, key).then((stored) => stored?.value);
    this.#cache.set(key.hex, value);
    return value;
  }

  async #write(writes: Writes, active: Active): Promise<void> {
    const { nc, stream, subjects, writer } = this.#store;
    const { service } = this.#configuration;
    const messages = [
      ...[...writes.values()].map(({ key, data }) => ({ subject: subjects.record(service, key), data })),
      {
        subject: subjects.record(service, servingKey.active),
        data: encode(Active, active),
        expectedSeq: this.#active.revision,
      },
    ];
    const { lastSeq } = await writer.effect(() => publishBatch(nc, stream, messages));
    this.#active = { value: active, revision: lastSeq };
  }

  #announce(writes: Writes, keys: readonly Key<unknown>[]): void {
    // A batch's messages have consecutive positions.
    const order = [...writes.keys()];
    const first = this.#active.revision - order.length;
    const operations = keys.map(({ hex }) => ({
      key: hex,
      record: writes.get(hex)?.data.toString("hex"),
      revision: first + order.indexOf(hex),
    }));
    announceCommit(this.#store, { service: this.#configuration.service, operations });
  }
}
