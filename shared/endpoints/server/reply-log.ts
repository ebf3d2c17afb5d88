/**
 * The most recent replies of an instance, oldest first. Every write adds one and few are ever looked up, so there is no
 * index, and a lookup scans the log.
 */
export type ReplyLimits = { readonly count: number; readonly bytes: number; readonly ms: number };

type Entry<Call> = {
  readonly call: Call;
  readonly json: string;
  readonly bytes: number;
  readonly at: number;
  next: Entry<Call> | undefined;
};

/** Keeps a busy instance from running a timer for each reply that expires. */
const MIN_SWEEP_MS = 10_000;

export class ReplyLog<Call> {
  readonly #limits: ReplyLimits;
  readonly #now: () => number;
  #oldest: Entry<Call> | undefined;
  #newest: Entry<Call> | undefined;
  #count = 0;
  #bytes = 0;
  #completeSince: number;
  #sweep: NodeJS.Timeout | undefined;

  constructor(limits: ReplyLimits, now: () => number) {
    this.#limits = limits;
    this.#now = now;
    this.#completeSince = now();
  }

  /** The log has every reply that was added within this time. */
  get coversMs(): number {
    return this.#now() - this.#completeSince;
  }

  add(call: Call, json: string, bytes: number): void {
    const entry: Entry<Call> = { call, json, bytes, at: this.#now(), next: undefined };
    if (this.#newest === undefined) this.#oldest = entry;
    else this.#newest.next = entry;
    this.#newest = entry;
    this.#count += 1;
    this.#bytes += bytes;
    this.#trim(entry.at);
  }

  /** Returns the JSON of the newest matching reply. */
  find(matches: (call: Call) => boolean): string | undefined {
    this.#trim(this.#now());
    let json: string | undefined;
    for (let entry = this.#oldest; entry !== undefined; entry = entry.next) {
      if (matches(entry.call)) ({ json } = entry);
    }
    return json;
  }

  #trim(now: number): void {
    const { count, bytes, ms } = this.#limits;
    for (let entry = this.#oldest; entry !== undefined; entry = this.#oldest) {
      const leftMs = entry.at + ms - now;
      if (this.#count <= count && this.#bytes <= bytes && leftMs > 0) return this.#sweepAfter(leftMs);
      this.#oldest = entry.next;
      // Otherwise a dropped entry in V8's old generation would keep all later ones alive.
      entry.next = undefined;
      this.#count -= 1;
      this.#bytes -= entry.bytes;
      this.#completeSince = entry.at;
    }
    this.#newest = undefined;
  }

  #sweepAfter(ms: number): void {
    if (this.#sweep !== undefined) return;
    const sweep = (): void => {
      this.#sweep = undefined;
      this.#trim(this.#now());
    };
    this.#sweep = setTimeout(sweep, Math.max(ms, MIN_SWEEP_MS)).unref();
  }
}
