/**
 * Reads and writes a space's serving stream. It holds each service's inputs (a log of commands, replies and timeouts),
 * the records that result from them, and the names of services, principals and endpoints. Inputs and records refer to
 * those names by number.
 *
 * Invariants
 * 1. The stream is append-only. A record's value is the last message on its subject, read from the leader.
 * 2. A name's number is the position of the message that registered it, so it never changes and is never reused.
 * 3. Only values that cannot change are cached.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { LRUCache } from "lru-cache";
import { isConflict } from "../../shared/core/broker/errors.ts";
import { leaderGet, leaderLast } from "../../shared/core/broker/storage/reads.ts";
import type { Writer } from "../../shared/core/broker/storage/write.ts";
import { subjectCounts } from "../../shared/core/broker/streams/subject-counts.ts";
import { spaceNames } from "../../shared/core/contract/names.ts";
import { decode, encode } from "../../shared/serving/contract/codec.ts";
import { type Key, recordIn, servingKey } from "../../shared/serving/rows/keys.ts";
import { type Binding, Command, type Configuration } from "../../shared/serving/rows/records.ts";
import { refuse } from "../../shared/serving/contract/refusals.ts";
import { type NameKind, servingSubjects } from "../../shared/serving/contract/subjects.ts";
import type { Stored } from "../../shared/serving/contract/views.ts";

const MAX_CACHED = 4096;

export class ServingStore {
  readonly nc: NatsConnection;
  readonly writer: Writer;
  readonly space: string;
  readonly stream: string;
  readonly subjects: ReturnType<typeof servingSubjects>;
  readonly #cache = new LRUCache<string, object | string | number>({ max: MAX_CACHED });

  constructor(nc: NatsConnection, writer: Writer, space: string) {
    this.nc = nc;
    this.writer = writer;
    this.space = space;
    this.stream = spaceNames(space).srv;
    this.subjects = servingSubjects(space);
  }

  /** Throws `invalid_evidence` if the stored bytes do not decode. */
  async read<T>(service: number, key: Key<T>): Promise<Stored<T> | undefined> {
    const entry = await leaderLast(this.nc, this.stream, this.subjects.record(service, key));
    try {
      return entry && { value: decode(key.codec, entry.data), revision: entry.seq };
    } catch {
      throw Object.assign(refuse("invalid_evidence"), { cause: `message ${entry?.seq} of ${this.stream}` });
    }
  }

  /**
   * Reads an operation or rejection. The processor first commits it inside the service's `Active` record, and copies it
   * to its own key later (`processor/state.ts`).
   */
  async readOutcome<T>(service: number, key: Key<T>): Promise<Stored<T> | undefined> {
    const copied = await this.read(service, key);
    const active = copied === undefined ? await this.read(service, servingKey.active) : undefined;
    if (active === undefined) return copied;
    const value = recordIn(active.value, key);
    // It may have moved to its key between the two reads.
    return value === undefined ? this.read(service, key) : { value, revision: active.revision };
  }

  configuration(service: number): Promise<Configuration | undefined> {
    return this.#cached(
      `configuration ${service}`,
      async () => (await this.read(service, servingKey.configuration))?.value,
    );
  }

  /** Reads a revision of the binding, by default the current one. */
  async binding(service: number, revision?: number): Promise<Binding | undefined> {
    if (revision === undefined) return (await this.read(service, servingKey.binding))?.value;
    return this.#cached(
      `binding ${service} ${revision}`,
      async () => (await this.read(service, servingKey.revision(revision)))?.value,
    );
  }

  async findService(name: string): Promise<Configuration | undefined> {
    const service = await this.numberOf("service", name);
    return service === undefined ? undefined : this.configuration(service);
  }

  async serviceNames(): Promise<string[]> {
    const { bySubject } = await subjectCounts(this.nc, this.stream, this.subjects.name("service", "*"));
    return bySubject.map(([subject]) => subject.slice(subject.lastIndexOf(".") + 1)).toSorted();
  }

  numberOf(kind: NameKind, name: string): Promise<number | undefined> {
    const subject = this.subjects.name(kind, name);
    return this.#cached(subject, async () => (await leaderLast(this.nc, this.stream, subject))?.seq);
  }

  /** `number` must come from a stored record. */
  async nameOf(kind: NameKind, number: number): Promise<string> {
    const subject = await this.#cached(
      `name ${number}`,
      async () => (await leaderGet(this.nc, this.stream, number))?.subject,
    );
    const prefix = this.subjects.name(kind, "");
    if (subject?.startsWith(prefix) !== true) throw refuse("invalid_evidence");
    return subject.slice(prefix.length);
  }

  /** Returns the name's number, allotting one if it has none. */
  async register(kind: NameKind, name: string): Promise<number> {
    return (
      (await this.numberOf(kind, name)) ?? (await this.createOnce(this.subjects.name(kind, name), new Uint8Array())).seq
    );
  }

  /** Writes to an empty subject, or returns what another writer put there first. */
  async createOnce(subject: string, data: Uint8Array): Promise<{ readonly seq: number; readonly data: Uint8Array }> {
    try {
      return { seq: await this.writer.create(this.stream, subject, data), data };
    } catch (error) {
      const existing = isConflict(error) ? await leaderLast(this.nc, this.stream, subject) : undefined;
      if (existing === undefined) throw error;
      return existing;
    }
  }

  /** Appends an unsigned input (an administrative change, a timeout or a reply), and returns its position. */
  async append(service: number, principal: number, command: Command): Promise<number> {
    const subject = this.subjects.input(service, { principal });
    return (await this.writer.append(this.stream, subject, encode(Command, command))).seq;
  }

  /** Call after a reconnect: a broker that lost power may have lost its newest messages. */
  clearCache(): void {
    this.#cache.clear();
  }

  async #cached<T extends object | string | number>(
    key: string,
    load: () => Promise<T | undefined>,
  ): Promise<T | undefined> {
    const cached = this.#cache.get(key);
    if (cached !== undefined) return cached as T;
    const value = await load();
    this.#cache.set(key, value);
    return value;
  }
}
