/**
 * Counts this manager's free slots, and reserves them for runs. A task reserves the slots of all its agents at once,
 * because tasks that each had only their coder could wait for their reviewers for ever.
 *
 * Invariants
 * 1. A reservation survives a restart, and lasts until its run ends. It holds no slot while the run's agents are on standby.
 * 2. Reservations, the spawns of runs and agents that leave standby share one queue, in which the oldest work is first.
 *    It is only in memory, because they keep asking.
 */
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { z } from "zod";
import { parseJson } from "../../../shared/core/contract/json.ts";
import { writePrivateInSharedFolder } from "../../../shared/identity/keys/folder.ts";
import type { SlotRequest } from "../host-api.ts";
import type { HostContext } from "./context.ts";
import { type Occupant, SlotUsage } from "./slot-usage.ts";

/** A run that has not asked for this long has left the queue. */
const QUEUE_TTL_MS = 30_000;

const SlotsFile = z.record(z.string(), z.int());

export type { Occupant };

type Settings = Pick<HostContext, "capacity" | "closing" | "log"> & {
  readonly data: string;
  readonly occupants: () => readonly Occupant[];
  readonly hasRunEnded: (run: string) => Promise<boolean>;
};

/** A run's request to start the agent `name`. */
export type SpawnRequest = Omit<SlotRequest, "agents"> & { readonly name: string };
type Request = SlotRequest | SpawnRequest;

/** A place in the queue. `needs` is a number of free slots. */
export type Waiter = {
  readonly kind: "reserve" | "spawn" | "wake";
  readonly key: string;
  readonly run: string | undefined;
  readonly since: number;
  readonly needs: number;
};

const keyOf = (request: Request): string => ("name" in request ? spawnKey(request.run, request.name) : request.run);
const spawnKey = (run: string | undefined, name: string | undefined): string => `spawn ${run} ${name}`;
const inOrder = (a: Waiter, b: Waiter): number =>
  a.since === b.since ? a.key.localeCompare(b.key) : a.since - b.since;
export const totalNeeds = (waiters: readonly Waiter[]): number => waiters.reduce((sum, { needs }) => sum + needs, 0);

function wakeWaiter(usage: SlotUsage, { run, wake }: Occupant): Waiter | undefined {
  return (
    wake && { kind: "wake", key: `wake ${run ?? wake.agentId}`, run, since: wake.since, needs: usage.neededToWake(run) }
  );
}

export class Slots {
  readonly #settings: Settings;
  readonly #file: string;
  readonly #reserved: Map<string, number>;
  readonly #queue = new Map<string, Request & { readonly askedAt: number }>();

  constructor(settings: Settings) {
    this.#settings = settings;
    this.#file = join(settings.data, "slots.json");
    const stored = existsSync(this.#file) ? SlotsFile.safeParse(parseJson(readFileSync(this.#file))).data : {};
    if (stored === undefined) settings.log.error("Ignoring a file that cannot be parsed", { file: this.#file });
    this.#reserved = new Map(Object.entries(stored ?? {}));
  }

  has(run: string): boolean {
    return this.#reserved.has(run);
  }

  usage(): SlotUsage {
    return new SlotUsage(this.#settings.capacity, this.#settings.occupants(), this.#reserved);
  }

  /** How many slots nobody holds. */
  free(): number {
    return Math.max(0, this.usage().free);
  }

  /** How many agents a spawn's caller may start now. That includes what is left of its run's reservation. */
  freeFor({ run, name }: { readonly run?: string | undefined; readonly name?: string | undefined }): number {
    const usage = this.usage();
    const queued = this.#queue.get(spawnKey(run, name));
    const waiter = this.#waiterOf(usage, queued ?? { owner: "", run: run ?? "", name: name ?? "", since: Date.now() });
    // A new spawn may take a slot that a queued task cannot use yet.
    const ahead = this.#ahead(usage, waiter).filter(({ kind }) => queued !== undefined || kind !== "reserve");
    const available = Math.max(0, usage.free - totalNeeds(ahead));
    return available < waiter.needs ? 0 : available + usage.held(run) - usage.of(run).inShare;
  }

  mayWake(occupant: Occupant): boolean {
    const usage = this.usage();
    const waiter = wakeWaiter(usage, occupant);
    return waiter !== undefined && this.#fits(usage, waiter);
  }

  /** Whether `reserve` would succeed. If not, the run joins the queue. */
  admits(request: SlotRequest): boolean {
    const usage = this.usage();
    if (this.#fits(usage, this.#waiterOf(usage, request))) return true;
    this.#queue.set(request.run, { ...request, askedAt: performance.now() });
    return false;
  }

  /** Returns how many wait before the spawn. It keeps its place until `dequeueSpawn`, so nobody takes its slot. */
  queueSpawn(request: SpawnRequest): number {
    this.#queue.set(keyOf(request), { ...request, askedAt: performance.now() });
    const usage = this.usage();
    return this.#ahead(usage, this.#waiterOf(usage, request)).length;
  }

  dequeueSpawn({ run, name }: Parameters<Slots["freeFor"]>[0]): void {
    this.#queue.delete(spawnKey(run, name));
  }

  reserve(request: SlotRequest): boolean {
    if (!this.admits(request)) return false;
    this.#queue.delete(request.run);
    const wanted = this.#wanted(request);
    if (this.#reserved.get(request.run) !== wanted) {
      this.#reserved.set(request.run, wanted);
      this.#save();
    }
    return true;
  }

  /** Ends a run's reservation, or takes it out of the queue. */
  release(run: string): void {
    for (const [key, request] of this.#queue) if (request.run === run) this.#queue.delete(key);
    if (this.#reserved.delete(run)) this.#save();
  }

  /** A run that has agents here is skipped, unless `which` is `all`. */
  async releaseEnded(which: "all" | "without-agents"): Promise<void> {
    const { occupants, hasRunEnded } = this.#settings;
    const withAgents = new Set(occupants().map(({ run }) => run));
    const reserved = [...this.#reserved.keys()];
    // A spawn leaves the queue when its step is cancelled.
    const queued = this.queued().flatMap((request) => ("agents" in request ? [request.run] : []));
    const runs = which === "all" ? [...reserved, ...queued] : reserved.filter((run) => !withAgents.has(run));
    for (const run of runs) if (await hasRunEnded(run)) this.release(run);
  }

  queued(): Request[] {
    for (const [key, { askedAt }] of this.#queue)
      if (performance.now() - askedAt > QUEUE_TTL_MS) this.#queue.delete(key);
    return [...this.#queue.values()];
  }

  /** The queue in its order, without a spawn that would not fit even on an otherwise empty manager. */
  waiters(usage = this.usage()): Waiter[] {
    const { occupants, capacity } = this.#settings;
    const wakes = occupants().flatMap((occupant) => wakeWaiter(usage, occupant) ?? []);
    // The agents of a run wake together, at the place of the earliest.
    const oneForEachRun = new Map(wakes.toSorted((a, b) => inOrder(b, a)).map((waiter) => [waiter.key, waiter]));
    return [...this.queued().map((request) => this.#waiterOf(usage, request)), ...oneForEachRun.values()]
      .filter(({ kind, run }) => kind !== "spawn" || usage.of(run).inShare < capacity)
      .toSorted(inOrder);
  }

  #ahead(usage: SlotUsage, waiter: Waiter): Waiter[] {
    return this.waiters(usage).filter((other) => other.key !== waiter.key && inOrder(other, waiter) < 0);
  }

  #fits(usage: SlotUsage, waiter: Waiter): boolean {
    if (waiter.needs === 0) return true;
    return waiter.needs <= usage.free && waiter.needs + totalNeeds(this.#ahead(usage, waiter)) <= usage.free;
  }

  #waiterOf(usage: SlotUsage, request: Request): Waiter {
    const { run, since } = request;
    const { running, reserved } = usage.of(run);
    const place = { key: keyOf(request), run, since };
    if ("agents" in request)
      return { ...place, kind: "reserve", needs: Math.max(0, this.#wanted(request) - Math.max(running, reserved)) };
    // A run that holds slots goes first, because those before it may be waiting for these slots.
    return { ...place, kind: "spawn", since: running > 0 ? 0 : since, needs: usage.neededToSpawn(run) };
  }

  /** A run that wants more than the capacity must not wait for ever. Its last spawns fail instead. */
  #wanted({ agents }: SlotRequest): number {
    return Math.min(agents, this.#settings.capacity);
  }

  #save(): void {
    const { closing, log } = this.#settings;
    closing.throwIfAborted();
    try {
      writePrivateInSharedFolder(this.#file, JSON.stringify(Object.fromEntries(this.#reserved)));
    } catch (err) {
      // On a full volume, the task's next step waits and says why.
      log.warn("Could not store the reserved slots; keeping them in memory", { err });
    }
  }
}
