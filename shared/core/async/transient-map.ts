/**
 * A map for work in progress: it lives long, but its entries come and go and it is often empty.
 *
 * A plain `Map` used this way reallocates its table every few insertions. Once the map is in V8's old generation, so is
 * each new table, and that garbage stays until a full collection. This class starts a new, young map whenever it becomes
 * empty. An iteration that is in progress then ends, without visiting later insertions.
 */
export class TransientMap<Key, Value> {
  #entries = new Map<Key, Value>();

  get size(): number {
    return this.#entries.size;
  }
  has(key: Key): boolean {
    return this.#entries.has(key);
  }
  get(key: Key): Value | undefined {
    return this.#entries.get(key);
  }
  set(key: Key, value: Value): void {
    this.#entries.set(key, value);
  }
  delete(key: Key): boolean {
    const wasPresent = this.#entries.delete(key);
    if (wasPresent && this.#entries.size === 0) this.clear();
    return wasPresent;
  }
  clear(): void {
    this.#entries = new Map();
  }
  keys(): IterableIterator<Key> {
    return this.#entries.keys();
  }
  values(): IterableIterator<Value> {
    return this.#entries.values();
  }
  [Symbol.iterator](): IterableIterator<[Key, Value]> {
    return this.#entries.entries();
  }
}
