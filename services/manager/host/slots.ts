/**
 * Counts this manager's free slots, and reserves them for runs. A task reserves the slots of all its agents at once,
 * because tasks that each had only their coder could wait for their reviewers for ever.
 *
 * Invariants
 * 1. A reservation survives a restart, and lasts until its run ends. It holds no slot while the run's agents are on standby.
 * 2. Runs get slots in the order in which they first asked. The queue is only in memory, because they keep asking.
 */
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { z } from "zod";
import { parseJson } from "../../../shared/core/contract/json.ts";
import { writePrivateInSharedFolder } from "../../../shared/identity/keys/folder.ts";
import type { SlotRequest } from "../host-api.ts";
import type { HostContext } from "./context.ts";

/** A run that has not asked for this long has left the queue. */
const QUEUE_TTL_MS = 30_000;

const SlotsFile = z.record(z.string(), z.int());

/** An agent on this manager. */
export type Occupant = { readonly run: string | undefined; readonly isOnStandby: boolean };
type Settings = Pick<HostContext, "capacity" | "closing" | "log"> & {
  readonly data: string;
  readonly occupants: () => readonly Occupant[];
  readonly hasRunEnded: (run: string) => Promise<boolean>;
};

const isEarlier = (a: SlotRequest, b: SlotRequest): boolean =>
  a.since === b.since ? a.run < b.run : a.since < b.since;

export class Slots {
  readonly #settings: Settings;
  readonly #file: string;
  readonly #reserved: Map<string, number>;
  readonly #queue = new Map<string, SlotRequest & { readonly askedAt: number }>();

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

  /** How many more agents may start. With `run`, that includes what is left of its reservation. */
  free(run?: string): number {
    const occupants = this.#settings.occupants();
    let taken = occupants.filter(({ isOnStandby }) => !isOnStandby).length;
    let ownUnused = 0;
    for (const [holder, reserved] of this.#reserved) {
      const agents = occupants.filter((each) => each.run === holder);
      const running = agents.filter(({ isOnStandby }) => !isOnStandby).length;
      const unused = Math.max(0, reserved - running);
      if (holder === run) ownUnused = unused;
      if (agents.length === 0 || running > 0) taken += unused;
    }
    return Math.max(0, this.#settings.capacity - taken) + ownUnused;
  }

  /** How many slots a run takes when the first of its agents leaves standby. */
  neededToResume(run: string): number {
    return Math.max(1, Math.min(this.#reserved.get(run) ?? 0, this.#settings.capacity));
  }

  /** Whether `reserve` would succeed. If not, the run joins the queue. */
  admits(request: SlotRequest): boolean {
    const missing = this.#missing(request);
    const promised = this.ahead(request).reduce((sum, each) => sum + this.#missing(each), 0);
    if (missing === 0 || missing + promised <= this.free()) return true;
    this.#queue.set(request.run, { ...request, askedAt: performance.now() });
    return false;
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
    this.#queue.delete(run);
    if (this.#reserved.delete(run)) this.#save();
  }

  /** A run that has agents here is skipped, unless `which` is `all`. */
  async releaseEnded(which: "all" | "without-agents"): Promise<void> {
    const { occupants, hasRunEnded } = this.#settings;
    const withAgents = new Set(occupants().map(({ run }) => run));
    const reserved = [...this.#reserved.keys()];
    const runs =
      which === "all" ? [...reserved, ...this.#queue.keys()] : reserved.filter((run) => !withAgents.has(run));
    for (const run of runs) if (await hasRunEnded(run)) this.release(run);
  }

  queued(): SlotRequest[] {
    for (const { run, askedAt } of this.#queue.values())
      if (performance.now() - askedAt > QUEUE_TTL_MS) this.#queue.delete(run);
    return [...this.#queue.values()];
  }

  ahead(request: SlotRequest): SlotRequest[] {
    return this.queued().filter((each) => each.run !== request.run && isEarlier(each, request));
  }

  /** A run that wants more than the capacity must not wait for ever. Its last spawns fail instead. */
  #wanted({ agents }: SlotRequest): number {
    return Math.min(agents, this.#settings.capacity);
  }

  #missing(request: SlotRequest): number {
    const running = this.#settings.occupants().filter(({ run, isOnStandby }) => run === request.run && !isOnStandby);
    return Math.max(0, this.#wanted(request) - Math.max(running.length, this.#reserved.get(request.run) ?? 0));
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
