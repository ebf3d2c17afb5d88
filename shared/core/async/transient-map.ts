/**
 * A map for work in progress: it lives long, but its entries come and go and it is often empty.
 *
 * A plain `Map` used this way reallocates its table every few insertions. Once the map is in V8's old generation, so is
 * each new table, and that garbage stays until a full collection. This class starts a new, young map whenever it becomes
 * empty. An iteration that is in progress then ends, without visiting later insertions.
 *
 * A replaced table also still refers to its values, and to the next table, so finished work would move to the old
 * generation too. Each value is therefore in a cell, which `delete` empties.
 */
export class TransientMap<Key, Value> {
  #entries = new Map<Key, { value: Value | undefined }>();

  get size(): number {
    return this.#entries.size;
  }
  has(key: Key): boolean {
    return this.#entries.has(key);
  }
  get(key: Key): Value | undefined {
    return this.#entries.get(key)?.value;
  }
  set(key: Key, value: Value): void {
    this.#entries.set(key, { value });
  }
  delete(key: Key): boolean {
    const cell = this.#entries.get(key);
    if (cell === undefined) return false;
    cell.value = undefined;
    this.#entries.delete(key);
    if (this.#entries.size === 0) this.clear();
    return true;
  }
  clear(): void {
    this.#entries = new Map();
  }
  keys(): IterableIterator<Key> {
    return this.#entries.keys();
  }
  *values(): IterableIterator<Value> {
    for (const { value } of this.#entries.values()) yield value as Value;
  }
  *[Symbol.iterator](): IterableIterator<[Key, Value]> {
    for (const [key, { value }] of this.#entries) yield [key, value as Value];
  }
}
