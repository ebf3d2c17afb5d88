/** Counts a program's computation and memory, and lets other work run in between. */
import { CODES, type Code } from "../codes.ts";
import type { Position } from "../diagnostics.ts";
import { LIMITS } from "../limits.ts";
import type { Pins } from "../types.ts";
import { nextMacrotask } from "./eventual.ts";

/** Stops the whole run. No `catch` or `finally` block of the program runs for it, and no journal entry records it. */
export class Halt extends Error {
  readonly code: Code;
  readonly step: string | undefined;
  at: Position | undefined;

  constructor(code: Code, message: string = CODES[code][0], options: { step?: string; cause?: unknown } = {}) {
    super(message, options);
    this.code = code;
    this.step = options.step;
  }
}

/** Estimated sizes in bytes. */
export const SIZE = { character: 2, element: 16, field: 64, object: 64 } as const;

/** Reading or creating this many bytes costs one unit of the computation budget (`stepBudget`). */
const BYTES_PER_UNIT = 512;

/** A shorter concatenation is charged in full at once. */
const MIN_DEFERRED_LENGTH = 256;

/** Each `isDue` brings the next pause this much closer, because some loops are charged little, or in advance. */
const UNITS_PER_CHECK = 1 / 8;
const MAX_RESUMED_PER_TURN = 256;

export class Meter {
  /** Once set, the program's next statement throws it. */
  interrupt: Error | undefined;
  readonly #pins: Pins;
  readonly #onGrowth: ((bytes: number) => void) | undefined;
  /** How many concatenations of each length have not been charged for their characters yet. */
  readonly #deferred = new Map<number, number>();
  /** Resumes each paused branch. */
  readonly #paused: (() => void)[] = [];
  #isResuming = false;
  #units = 0;
  #bytes = 0;
  #nextYield: number;

  /** `onGrowth` gets the total after each allocation, and may throw. */
  constructor(pins: Pins, onGrowth?: (bytes: number) => void) {
    this.#onGrowth = onGrowth;
    this.#pins = pins;
    this.#nextYield = pins.yieldEvery;
  }

  /** The number of branches that have yielded to the event loop and not yet resumed. */
  get yielding(): number {
    return this.#paused.length;
  }

  spend(units: number): void {
    this.#units += units;
    if (this.#units > this.#pins.stepBudget) {
      throw new Halt("L4013", `the run used up its computation budget of ${this.#pins.stepBudget} units`);
    }
  }

  /** Like `spend`, but returns a promise to await when it is time to yield. */
  tick(units: number): Promise<void> | undefined {
    if (this.interrupt) throw this.interrupt;
    this.spend(units);
    return this.#units < this.#nextYield ? undefined : this.pause("last");
  }

  /** Brings the next pause closer as `read` does, for work that has already been charged. */
  countWork(bytes: number): void {
    this.#nextYield -= bytes / BYTES_PER_UNIT;
  }

  /** Whether it is time to `pause`. It charges nothing. */
  isDue(): boolean {
    return this.#units >= (this.#nextYield -= UNITS_PER_CHECK);
  }

  /**
   * Yields to the event loop. A built-in resumes `first` among the run's branches, so that they do not all hold its
   * working memory at once.
   */
  async pause(place: "first" | "last"): Promise<void> {
    await new Promise<void>((resume) => {
      this.#paused[place === "first" ? "unshift" : "push"](resume);
      if (!this.#isResuming) void this.#resumeAll();
    });
    if (this.interrupt) throw this.interrupt;
  }

  /** Charges the computation budget for reading this many bytes. */
  read(bytes: number): void {
    this.spend(bytes / BYTES_PER_UNIT);
  }

  allocate(bytes: number): void {
    this.#bytes += bytes;
    if (this.#bytes > LIMITS.memoryBytes) {
      throw new Halt("L4102", `the run created more than ${LIMITS.memoryBytes / 2 ** 20} MiB of values`);
    }
    this.#onGrowth?.(this.#bytes);
    this.read(bytes);
  }

  allocateString(length: number): void {
    if (length > LIMITS.stringLength) throw new Halt("L4102", `a string exceeds ${LIMITS.stringLength} characters`);
    this.allocate(length * SIZE.character);
  }

  /**
   * Accounts for joining strings with `+`. V8 only links the parts, and copies their characters when the result is first
   * read, so the characters are charged then, by `flatten`.
   */
  allocateConcatenation(length: number, parts: number): void {
    if (length < MIN_DEFERRED_LENGTH || length > LIMITS.stringLength) return this.allocateString(length);
    this.allocate(parts * SIZE.object);
    this.#deferred.set(length, (this.#deferred.get(length) ?? 0) + 1);
  }

  /**
   * Must precede reading the characters of a program's string. Strings have no identity, so this pays for any one
   * concatenation of the same length: if none is left, then this string has been paid for.
   */
  flatten({ length }: string): void {
    const count = length < MIN_DEFERRED_LENGTH ? undefined : this.#deferred.get(length);
    if (!count) return;
    this.#deferred.set(length, count - 1);
    this.allocateString(length);
  }

  /** Accounts for `added` elements in an array that has `existing` ones. */
  allocateElements(added: number, existing = 0): void {
    if (added + existing > LIMITS.arrayLength)
      throw new Halt("L4102", `an array exceeds ${LIMITS.arrayLength} elements`);
    this.allocate(added * SIZE.element);
  }

  /** In one turn of the event loop, all branches together get `yieldEvery` units. */
  async #resumeAll(): Promise<void> {
    this.#isResuming = true;
    while (this.#paused.length > 0) {
      // These come in the same turn, each after the previous branch has done all that it can.
      const slots = this.#paused.slice(0, MAX_RESUMED_PER_TURN).map(nextMacrotask);
      for (const [index, slot] of slots.entries()) {
        await slot;
        if (index === 0) this.#nextYield = this.#units + this.#pins.yieldEvery;
        if (index === 0 || this.#units < this.#nextYield) this.#paused.shift()?.();
      }
    }
    this.#isResuming = false;
  }
}
