/** Limits an `LRUCache` to a number of entries. Its option `max` would allocate the room for all of them at once. */
export const upToEntries = (count: number): { maxSize: number; sizeCalculation: () => number } => ({
  maxSize: count,
  sizeCalculation: () => 1,
});
