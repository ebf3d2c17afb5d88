/**
 * A set that stores a 12-byte fingerprint of each string, outside the JavaScript heap.
 *
 * A fingerprint is three sums of the string's code units, each with its own secret random 28-bit weights (multilinear
 * hashing). Whatever strings a sender chooses, two of them collide with a probability of at most 2^-84.
 */
import { randomFillSync } from "node:crypto";

export type Fingerprint = readonly [number, number, number];

const WORDS = 3;
/** The largest prime below 2^32. */
const PRIME = 4_294_967_291;
/** Values of a slot's first word that no fingerprint has. */
const EMPTY = PRIME;
const DELETED = PRIME + 1;
const INITIAL_SLOTS = 16;
const MAX_LOAD = 0.75;
/** Sums are reduced after this many code units, so that they stay exact in a double. */
const BLOCK = 256;

let weights = new Uint32Array();

function extendWeights(length: number): void {
  const extended = randomFillSync(new Uint32Array(length)).map((word) => word >>> 4);
  extended.set(weights);
  weights = extended;
}

export function fingerprintOf(text: string): Fingerprint {
  if (weights.length < text.length * WORDS) extendWeights((text.length + BLOCK) * WORDS);
  const table = weights;
  let [a, b, c] = [0, 0, 0];
  for (let start = 0; start < text.length; start += BLOCK) {
    const end = Math.min(text.length, start + BLOCK);
    for (let index = start; index < end; index += 1) {
      // Adding one distinguishes a trailing NUL from the end of the string.
      const unit = text.charCodeAt(index) + 1;
      a += unit * (table[index * WORDS] ?? 0);
      b += unit * (table[index * WORDS + 1] ?? 0);
      c += unit * (table[index * WORDS + 2] ?? 0);
    }
    a %= PRIME;
    b %= PRIME;
    c %= PRIME;
  }
  return [a, b, c];
}

/** A hash table with linear probing. */
export class FingerprintSet {
  size = 0;
  /** Slots that are not empty, including deleted ones. */
  #used = 0;
  #words = new Uint32Array(INITIAL_SLOTS * WORDS).fill(EMPTY);

  has(fingerprint: Fingerprint): boolean {
    return this.#words[this.#find(fingerprint)] !== EMPTY;
  }
  add(fingerprint: Fingerprint): void {
    const offset = this.#find(fingerprint);
    if (this.#words[offset] !== EMPTY) return;
    this.#words.set(fingerprint, offset);
    this.size += 1;
    this.#used += 1;
    if (this.#used * WORDS > this.#words.length * MAX_LOAD) this.#rebuild();
  }
  delete(fingerprint: Fingerprint): void {
    const offset = this.#find(fingerprint);
    if (this.#words[offset] === EMPTY) return;
    this.#words[offset] = DELETED;
    this.size -= 1;
  }
  /** Returns the offset of the fingerprint's slot, or of the empty slot where it belongs. */
  #find([a, b, c]: Fingerprint): number {
    const words = this.#words;
    for (let offset = (a % (words.length / WORDS)) * WORDS; ; offset = (offset + WORDS) % words.length) {
      if (words[offset] === EMPTY) return offset;
      if (words[offset] === a && words[offset + 1] === b && words[offset + 2] === c) return offset;
    }
  }
  #rebuild(): void {
    const old = this.#words;
    this.#words = new Uint32Array((INITIAL_SLOTS + 2 * this.size) * WORDS).fill(EMPTY);
    this.size = 0;
    this.#used = 0;
    for (let offset = 0; offset < old.length; offset += WORDS) {
      const first = old[offset] ?? EMPTY;
      if (first < PRIME) this.add([first, old[offset + 1] ?? 0, old[offset + 2] ?? 0]);
    }
  }
}
