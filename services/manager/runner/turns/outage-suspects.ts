/**
 * The inputs whose turns failed with an error that may be the provider's, or may be about that input alone.
 *
 * Invariant: an input is blamed only after a turn that began after its failure has succeeded. Until then, its failures
 * do not count, so a real outage loses no message. After a restart, nothing is blamed.
 */
import type { Input } from "../store.ts";
import type { Ending } from "./failure-policy.ts";

const MAX_SUSPECTS = 512;

export class OutageSuspects {
  readonly #byKey = new Map<string, { readonly from: string; isBlamed: boolean; errors: number }>();

  /** Call it after a turn. If its input is blamed for an error, returns how many such errors that input has had before. */
  record(inputs: readonly Input[], ending: Ending): number {
    if (ending.kind !== "failed" || ending.error.isUncertain !== true) return 0;
    if (ending.cause === "input") {
      const suspect = this.#byKey.get(inputs[0]?.key ?? "");
      return suspect === undefined ? 0 : suspect.errors++;
    }
    for (const { key, from } of inputs) this.#byKey.set(key, { from, isBlamed: false, errors: 0 });
    for (const key of [...this.#byKey.keys()].slice(0, -MAX_SUSPECTS)) this.#byKey.delete(key);
    return 0;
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

  /** Call it before a turn. Call the result if that turn succeeds, which shows that the provider works. */
  beginTurn(): () => void {
    const earlier = [...this.#byKey.values()];
    return () => {
      for (const suspect of earlier) suspect.isBlamed = true;
    };
  }
}
