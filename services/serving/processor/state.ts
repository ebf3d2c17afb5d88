/**
 * Applies inputs to a service's state and commits the result, for the service's processor. The `Active` record holds
 * the position in the input log and, for each pending operation, a slot that describes its call to the application.
 *
 * An atomic batch costs the broker many times more than one message, so most commits are one message: the `Active`
 * record, with the changed records inside it. Pending operations are stored only there. Ended operations and rejections
 * (`Active.final`) are copied to their own keys after the commit.
 *
 * Invariants
 * 1. `Active` is written by compare-and-set, so a processor that missed another's commit cannot commit. For the same
 *    reason, a processor's cached records are correct whenever its commit succeeds.
 * 2. A record leaves `Active` only after it is copied to its key. Copying never overwrites, so a late copy is harmless.
 * 3. Administrative commands must overwrite records, so their commits are atomic batches instead.
 * 4. A failed read or write throws and is never recorded as a rejection. The state must then be loaded again.
 */
import { LRUCache } from "lru-cache";
import { putMessage } from "../../../shared/core/broker/storage/write.ts";
import { publishBatch } from "../../../shared/core/broker/storage/batch.ts";
import { encode } from "../../../shared/serving/contract/codec.ts";
import { type Input, isAdministrative, keysToRead, operationKeyOf } from "./inputs.ts";
import { type Key, recordIn, servingKey } from "../../../shared/serving/rows/keys.ts";
import { type Proposal, forceTimeout, handleInput } from "./machine.ts";
import {
  Active,
  type Configuration,
  type Invocation,
  NO_ACTIVITY,
  type RejectionReason,
} from "../../../shared/serving/rows/records.ts";
import type { Stored } from "../../../shared/serving/contract/views.ts";
import { announceCommit } from "../commits.ts";
import type { ServingStore } from "../store.ts";

const MAX_CACHED = 256;
const ABSENT = Promise.resolve(undefined);

type Entry = Active["pending"][number];

const keyOfSlot = ({ principal, operation }: Invocation): Key<unknown> => servingKey.operation(principal, operation);

export class ServiceState {
  readonly #store: ServingStore;
  readonly #configuration: Configuration;
  readonly #cache = new LRUCache<string, Promise<unknown>>({ max: MAX_CACHED });
  #active: Stored<Active>;
  #copying: Promise<unknown>;

  static async load(store: ServingStore, configuration: Configuration): Promise<ServiceState> {
    const active = await store.read(configuration.service, servingKey.active);
    return new ServiceState(store, configuration, active ?? { value: NO_ACTIVITY, revision: 0 });
  }

  private constructor(store: ServingStore, configuration: Configuration, active: Stored<Active>) {
    this.#store = store;
    this.#configuration = configuration;
    this.#active = active;
    this.#copying = this.#copyFinal();
  }

  get active(): Active {
    return this.#active.value;
  }

  /** Resolves when the next commit can start at once. Inputs that arrive until then can still join it. */
  async ready(): Promise<void> {
    await this.#copying;
  }

  /**
   * Handles the inputs in order, then times out pending operations whose deadline is before `overdueAt`. Returns each
   * input's rejection, if any. Calls must not overlap.
   */
  async commit(inputs: readonly Input[], overdueAt: number): Promise<(RejectionReason | undefined)[]> {
    // An operation number above the highest ever submitted has no record, so it needs no read.
    for (const { command, origin } of inputs) {
      if (command?.kind !== "submit" || command.operation <= this.active.highestOperation) continue;
      this.#cache.set(servingKey.operation(origin.principal, command.operation).hex, ABSENT);
    }
    const overdue = this.active.slots.filter(({ deadline }) => deadline < overdueAt);
    const { proposal, writes } = await this.#propose([...inputs.flatMap(keysToRead), ...overdue.map(keyOfSlot)]);
    const rejections = inputs.map((input) => handleInput(proposal, input));
    for (const slot of overdue) if (proposal.slots.includes(slot)) forceTimeout(proposal, slot);

    await this.#copying;
    const next = nextActive(this.active, inputs, proposal, writes);
    this.#active = await (inputs.some(isAdministrative) ? this.#writeBatch(next) : this.#writeMessage(next));

    // Wake the gateways' waiting requests. They wait for an operation to end, so skip each input that only admitted a
    // pending operation. The position of such an input is the `correlation` of that operation's slot.
    const others = inputs.filter(({ position }) => !next.slots.some(({ correlation }) => correlation === position));
    const affected = [...others.flatMap((input) => operationKeyOf(input) ?? []), ...overdue.map(keyOfSlot)];
    const operations = affected.map(({ hex }) => ({ key: hex, record: writes.get(hex) }));
    announceCommit(this.#store, { service: this.#configuration.service, revision: this.#active.revision, operations });
    this.#copying = this.#copyFinal();
    return rejections;
  }

  /** Loads `keys` into a proposal: a working copy of the state. `writes` collects its changed records as hex. */
  async #propose(keys: readonly Key<unknown>[]) {
    const loaded = await Promise.all(keys.map((key) => this.#read(key)));
    const values = new Map(keys.map(({ hex }, index) => [hex, loaded[index]]));
    const writes = new Map<string, string>();
    const proposal: Proposal = {
      configuration: this.#configuration,
      now: Date.now(),
      slots: [...this.active.slots],
      cancelled: [],
      get: <T>({ hex }: Key<T>) => {
        if (!values.has(hex)) throw new TypeError(`the record ${hex} was not loaded`);
        return values.get(hex) as T | undefined;
      },
      put: ({ hex, codec }, value) => {
        values.set(hex, value);
        writes.set(hex, encode(codec, value).toString("hex"));
        this.#cache.set(hex, Promise.resolve(value));
      },
    };
    return { proposal, writes };
  }

  #read(key: Key<unknown>): Promise<unknown> {
    const value = this.#cache.get(key.hex) ?? this.#load(key);
    this.#cache.set(key.hex, value);
    return value;
  }

  async #load(key: Key<unknown>): Promise<unknown> {
    return recordIn(this.active, key) ?? (await this.#store.read(this.#configuration.service, key))?.value;
  }

  async #writeMessage(value: Active): Promise<Stored<Active>> {
    const { stream, writer } = this.#store;
    const [subject, data, { revision }] = [this.#subject(servingKey.active.hex), encode(Active, value), this.#active];
    return { value, revision: await putMessage(writer, stream, subject, data, revision) };
  }

  async #writeBatch(active: Active): Promise<Stored<Active>> {
    const { nc, stream, writer } = this.#store;
    const value = { ...active, final: [] };
    const messages = [
      ...active.final.map(({ key, record }) => ({ subject: this.#subject(key), data: Buffer.from(record, "hex") })),
      {
        subject: this.#subject(servingKey.active.hex),
        data: encode(Active, value),
        expectedSeq: this.#active.revision,
      },
    ];
    return { value, revision: (await writer.effect(() => publishBatch(nc, stream, messages))).lastSeq };
  }

  #copyFinal(): Promise<unknown> {
    const copying = Promise.all(
      this.active.final.map(({ key, record }) =>
        this.#store.createOnce(this.#subject(key), Buffer.from(record, "hex")),
      ),
    );
    // `ready` and `commit` report a failure.
    copying.catch(() => undefined);
    return copying;
  }

  #subject(hex: string): string {
    return this.#store.subjects.record(this.#configuration.service, { hex });
  }
}

function nextActive(
  previous: Active,
  inputs: readonly Input[],
  { slots, cancelled }: Proposal,
  writes: ReadonlyMap<string, string>,
): Active {
  const slotKeys = new Set(slots.map((slot) => keyOfSlot(slot).hex));
  const isPending = ({ key }: Entry): boolean => slotKeys.has(key);
  const written = Array.from(writes, ([key, record]) => ({ key, record }));
  const submitted = inputs.map(({ command }) => (command?.kind === "submit" ? command.operation : 0));
  return {
    cursor: inputs.at(-1)?.position ?? previous.cursor,
    inputs: previous.inputs + inputs.length,
    highestOperation: Math.max(previous.highestOperation, ...submitted),
    slots,
    cancelled,
    pending: [...previous.pending, ...written].filter(isPending),
    final: written.filter((entry) => !isPending(entry)),
  };
}
