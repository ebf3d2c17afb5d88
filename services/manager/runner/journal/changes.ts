/** Finds and applies the differences between two versions of a JSON object whose large fields are lists. */
import { isObject } from "../../../../shared/core/contract/json.ts";

export type Fields = Readonly<Record<string, unknown>>;

/** A part of a new list: `count` entries of the old list, or one new entry. */
type Segment = { readonly from: number; readonly count: number } | { readonly entry: unknown };

/** By the name of each changed field. A field with neither `list` nor `value` has been removed. */
export type Changes = Record<string, { readonly list?: readonly Segment[]; readonly value?: unknown }>;

/**
 * Copies what can be changed in place. A frozen entry of a list is shared instead, so that comparing it takes no time. Such an
 * entry's own fields must not change either.
 */
export function copyFields(fields: Fields): Fields {
  const copyField = (value: unknown): unknown => (Array.isArray(value) ? value.map(copyOf) : copyOf(value));
  return Object.fromEntries(Object.entries(fields).map(([name, value]) => [name, copyField(value)]));
}

const copyOf = (value: unknown): unknown => (Object.isFrozen(value) ? value : JSON.parse(JSON.stringify(value)));

/** `saved` must come from `copyFields` or `applyChanges`. */
export function findChanges(saved: Fields, current: Fields): Changes {
  const changes: Changes = {};
  for (const name of new Set([...Object.keys(saved), ...Object.keys(current)])) {
    const [before, value] = [saved[name], current[name]];
    if (Array.isArray(before) && Array.isArray(value)) {
      const list = segmentsOf(before, value);
      if (!isWholeList(list, before.length)) changes[name] = { list };
    } else if (!isSame(before, value)) changes[name] = { value };
  }
  return changes;
}

export function applyChanges(saved: Fields, changes: Changes): Fields {
  const result = { ...saved };
  for (const [name, { list, value }] of Object.entries(changes)) {
    const before = saved[name] as readonly unknown[];
    const partOf = (segment: Segment): readonly unknown[] =>
      "from" in segment ? before.slice(segment.from, segment.from + segment.count) : [copyOf(segment.entry)];
    if (list !== undefined) result[name] = ([] as unknown[]).concat(...list.map(partOf));
    else if (value === undefined) delete result[name];
    else Object.assign(result, copyFields({ [name]: value }));
  }
  return result;
}

/** It searches only forwards, so an entry that has moved to the end is written again. */
function segmentsOf(before: readonly unknown[], current: readonly unknown[]): Segment[] {
  const segments: Segment[] = [];
  let next = 0;
  for (let index = 0; index < current.length;) {
    const entry = current[index];
    let from = next;
    while (from < before.length && !isSame(before[from], entry)) from += 1;
    if (from === before.length) {
      segments.push({ entry });
      index += 1;
      continue;
    }
    const count = 1 + sameCount(before, from + 1, current, index + 1);
    segments.push({ from, count });
    next = from + count;
    index += count;
  }
  return segments;
}

/** How many entries match from these indexes on. */
function sameCount(before: readonly unknown[], from: number, current: readonly unknown[], index: number): number {
  const limit = Math.min(before.length - from, current.length - index);
  for (let count = 0; count < limit; count += 1) {
    const saved = before[from + count];
    const entry = current[index + count];
    if (saved !== entry && !isSame(saved, entry)) return count;
  }
  return limit;
}

function isWholeList([first, second]: readonly Segment[], length: number): boolean {
  if (first === undefined) return length === 0;
  return second === undefined && "from" in first && first.count === length;
}

/** As in JSON, an undefined field counts as absent. This runs on the whole state at each save, so it allocates nothing. */
function isSame(saved: unknown, current: unknown): boolean {
  if (saved === current) return true;
  if (Array.isArray(saved)) {
    if (!Array.isArray(current) || saved.length !== current.length) return false;
    for (let index = 0; index < saved.length; index += 1) if (!isSame(saved[index], current[index])) return false;
    return true;
  }
  if (!isObject(saved) || !isObject(current)) return false;
  let sameFields = 0;
  for (const name in current) {
    const value = current[name];
    if (value === undefined) continue;
    if (!Object.hasOwn(saved, name) || !isSame(saved[name], value)) return false;
    sameFields += 1;
  }
  for (const _ in saved) sameFields -= 1;
  return sameFields === 0;
}
