/** Limits the bytes that requests hold at once, so that a burst is refused instead of exhausting the memory. */

/** A request up to this size may use twice the limit, so that large ones cannot lock out sign-ins and status reads. */
const SMALL_BYTES = 16 * 1024;
/** The fraction of the limit that one holder may use. */
const HOLDER_SHARE = 0.75;

export type Hold = {
  /** Gives back all but `bytes`. It never holds more than before. */
  readonly reduceTo: (bytes: number) => void;
  /** Safe to repeat. */
  readonly release: () => void;
};

export type BudgetListener = { readonly onHeld: (bytes: number) => void; readonly onRefused: () => void };

export class ByteBudget {
  readonly #limit: number;
  readonly #byHolder = new Map<string, number>();
  readonly #listeners = new Set<BudgetListener>();
  #held = 0;

  constructor(limit: number) {
    this.#limit = limit;
  }

  /** Returns undefined if the bytes do not fit. Without `holder`, only the total is limited. */
  hold(bytes: number, holder?: string): Hold | undefined {
    const limit = bytes <= SMALL_BYTES ? 2 * this.#limit : this.#limit;
    const isOverShare = holder !== undefined && (this.#byHolder.get(holder) ?? 0) + bytes > limit * HOLDER_SHARE;
    if (isOverShare || this.#held + bytes > limit) {
      for (const { onRefused } of this.#listeners) onRefused();
      return undefined;
    }
    this.#add(bytes, holder);
    let held = bytes;
    const reduceTo = (remaining: number): void => {
      if (remaining >= held) return;
      this.#add(remaining - held, holder);
      held = remaining;
    };
    return { reduceTo, release: () => reduceTo(0) };
  }

  /** Returns the function that stops listening. */
  listen(listener: BudgetListener): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  #add(bytes: number, holder: string | undefined): void {
    this.#held += bytes;
    for (const { onHeld } of this.#listeners) onHeld(this.#held);
    if (holder === undefined) return;
    const ofHolder = (this.#byHolder.get(holder) ?? 0) + bytes;
    if (ofHolder === 0) this.#byHolder.delete(holder);
    else this.#byHolder.set(holder, ofHolder);
  }
}
