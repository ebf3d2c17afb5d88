/** Joins many parts a batch at a time, because joining millions at once would hold up other runs. */
import { LIMITS } from "../limits.ts";

const BATCH = 8192;

export class TextBuilder {
  /** The caller must charge for this length before `toString`. Beyond the limit for strings, parts are only counted. */
  length = 0;
  readonly #batches: string[] = [];
  readonly #parts: string[] = [];

  add(part: string): void {
    this.length += part.length;
    if (this.length > LIMITS.stringLength) return;
    if (this.#parts.push(part) === BATCH) this.#batches.push(this.#parts.splice(0).join(""));
  }

  toString(): string {
    return this.#batches.concat(this.#parts).join("");
  }
}
