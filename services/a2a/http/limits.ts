/** Limits the calls of authenticated callers, so that a stranger cannot use up their share. */
import type { RequestLimits } from "../../../shared/daemon/config.ts";
import { type Buckets, createBuckets } from "../../../shared/endpoints/server/token-buckets.ts";
import type { Publication } from "../../../shared/a2a/contract/publications.ts";

/** How many calls a publication, and each of its callers, may have open at one server. */
export const DEFAULT_OPEN_CALLS: RequestLimits = { concurrency: 256, perCaller: 64 };
/** A space may have as many open calls as this many publications. */
const PUBLICATIONS_PER_SPACE = 4;
/** A publication may have this many even if its space has reached that limit. */
const RESERVED_CALLS = 16;
const MAX_BUCKETS = 10_000;

export type Refusal = { readonly message: string; readonly retryAfter: number };

export class CallLimits {
  readonly #bucketsByRate = new Map<number, Buckets>();
  /** By publication, and by publication and caller. */
  readonly #openByKey = new Map<string, number>();
  readonly #messagesByKey = new Map<string, number>();
  readonly #limits: RequestLimits;
  readonly #onOpenCalls: (count: number) => void;
  #open = 0;

  constructor({ concurrency, perCaller }: RequestLimits, onOpenCalls: (count: number) => void) {
    this.#limits = { concurrency, perCaller };
    this.#onOpenCalls = onOpenCalls;
  }

  get openCalls(): number {
    return this.#open;
  }

  /** Unless it refuses the call, `release` must follow. */
  admit({ name, callsPerMinute: perMinute }: Publication, caller: string): Refusal | undefined {
    const { concurrency, perCaller } = this.#limits;
    const key = `${name} ${caller}`;
    const [ofPublication, ofCaller] = [this.#openByKey.get(name) ?? 0, this.#openByKey.get(key) ?? 0];
    const isSpaceFull = this.#open >= concurrency * PUBLICATIONS_PER_SPACE && ofPublication >= RESERVED_CALLS;
    if (isSpaceFull || ofPublication >= concurrency || ofCaller >= perCaller)
      return { message: "too many calls are open", retryAfter: 1 };
    const buckets =
      this.#bucketsByRate.get(perMinute) ??
      createBuckets({ burst: perMinute, perMinute }, MAX_BUCKETS, () => performance.now());
    this.#bucketsByRate.set(perMinute, buckets);
    const retryAfter = buckets.wait(key);
    if (retryAfter > 0) return { message: `the limit is ${perMinute} calls per minute`, retryAfter };
    buckets.take(key);
    this.#count(name, caller, 1);
    return undefined;
  }

  release({ name }: Publication, caller: string): void {
    this.#count(name, caller, -1);
  }

  /** Returns the function to call when the call has ended, or undefined at the limit. */
  admitMessage({ name, maxOpenMessages = Infinity }: Publication, caller: string): (() => void) | undefined {
    const key = `${name} ${caller}`;
    const open = (): number => this.#messagesByKey.get(key) ?? 0;
    if (open() >= maxOpenMessages) return undefined;
    this.#messagesByKey.set(key, open() + 1);
    return () => void this.#messagesByKey.set(key, open() - 1);
  }

  #count(name: string, caller: string, change: number): void {
    for (const key of [name, `${name} ${caller}`]) this.#openByKey.set(key, (this.#openByKey.get(key) ?? 0) + change);
    this.#open += change;
    this.#onOpenCalls(this.#open);
  }
}
