/**
 * The inputs whose turns failed with an error that may be the provider's, or may be about that input alone.
 *
 * Invariant: an input is blamed only after a turn that began after its failure has succeeded. Until then, its failures
 * do not count, so a real outage loses no message. After a restart, nothing is blamed.
 */
import type { Input } from "../store.ts";

const MAX_SUSPECTS = 512;

export class OutageSuspects {
  readonly #byKey = new Map<string, { readonly from: string; isBlamed: boolean; errors: number }>();

  add(inputs: readonly Input[]): void {
    for (const { key, from } of inputs) this.#byKey.set(key, { from, isBlamed: false, errors: 0 });
    for (const key of [...this.#byKey.keys()].slice(0, -MAX_SUSPECTS)) this.#byKey.delete(key);
  }

  remove(key: string): void {
    this.#byKey.delete(key);
  }

  has(key: string): boolean {
    return this.#byKey.has(key);
  }

  hasSender(from: string): boolean {
    return [...this.#byKey.values()].some((suspect) => suspect.from === from && !suspect.isBlamed);
  }

  isBlamed(key: string): boolean {
    return this.#byKey.get(key)?.isBlamed === true;
  }

  /** Counts an error of a blamed input, and returns how many it has had before. */
  countError(key: string): number {
    const suspect = this.#byKey.get(key);
    if (suspect === undefined) return 0;
    suspect.errors += 1;
    return suspect.errors - 1;
  }

  /** Call it before a turn. Call the result if that turn succeeds, which shows that the provider works. */
  beginTurn(): () => void {
    const earlier = [...this.#byKey.values()];
    return () => {
      for (const suspect of earlier) suspect.isBlamed = true;
    };
  }
}
