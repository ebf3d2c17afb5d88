/** Merges read marks. A mark only grows, so several browsers can add to it in any order. The console's page uses this too. */
import type { ReadMark } from "./contract/own-state.ts";

type Range = NonNullable<ReadMark["ranges"]>[number];

/** Returns one mark for each name, with those of `added` last. */
export function mergeMarks(stored: readonly ReadMark[], added: readonly ReadMark[]): ReadMark[] {
  const byName = new Map(stored.map((mark) => [mark.name, mark]));
  for (const mark of added) {
    const earlier = byName.get(mark.name) ?? mark;
    const ranges = mark.ranges && mergeRanges([...(earlier.ranges ?? []), ...mark.ranges]);
    byName.delete(mark.name);
    byName.set(mark.name, { ...mark, at: Math.max(earlier.at, mark.at), ranges });
  }
  return [...byName.values()];
}

/** Joins the ranges that overlap or touch. */
export function mergeRanges(ranges: readonly Range[]): Range[] {
  const merged: Range[] = [];
  for (const { first, last } of ranges.toSorted((a, b) => a.first - b.first)) {
    const previous = merged.at(-1);
    if (previous !== undefined && first <= previous.last + 1) previous.last = Math.max(previous.last, last);
    else merged.push({ first, last });
  }
  return merged;
}
