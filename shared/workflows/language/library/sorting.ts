/** The array methods `sort` and `toSorted`, and the standard language's `sort` and `unique`. */
import { digestOf } from "../../../core/contract/canonical.ts";
import { LIMITS } from "../limits.ts";
import { canonical, serialize } from "../runtime/data.ts";
import { type Eventual, after } from "../runtime/eventual.ts";
import { SIZE } from "../runtime/meter.ts";
import {
  type Context,
  Fn,
  type Value,
  assertWritable,
  callbackOf,
  created,
  fault,
  isPrimitive,
  own,
  toNumber,
  toText,
} from "../runtime/values.ts";
import { type Work, awaited, each, paced } from "../runtime/work.ts";
import { ARRAY_METHODS } from "./arrays.ts";
import type { Methods } from "./native.ts";

const compareKeys = <T>(a: T, b: T): number => (a < b ? -1 : Number(a > b));

/** A stable merge sort. The host's own cannot pause, or wait for a comparison that contains a step. */
function mergeSort<T>(items: T[], context: Context, compare: (a: T, b: T) => Eventual<number>): Eventual<T[]> {
  if (items.length < 2) return items;
  const middle = items.length >> 1;
  return after(mergeSort(items.slice(0, middle), context, compare), (left) =>
    after(mergeSort(items.slice(middle), context, compare), (right) => {
      const merged: T[] = [];
      let [l, r] = [0, 0];
      const done = each<true>(items, context, () => {
        if (l === left.length || r === right.length) return true;
        // V8 also passes the later element first, which matters to a comparator that never returns 0.
        return after(
          compare(right[r] as T, left[l] as T),
          (order) => void merged.push((order < 0 ? right[r++] : left[l++]) as T),
        );
      });
      return after(done, () => merged.concat(left.slice(l), right.slice(r)));
    }),
  );
}

/** Sorts as JavaScript does: `undefined` comes last, and holes are left out. */
function sorted(self: Value[], comparator: Value, context: Context): Eventual<Value[]> {
  const call = comparator === undefined ? undefined : callbackOf(comparator, "the comparator");
  context.meter.allocateElements(self.length);
  const items = self.filter((item) => item !== undefined);
  const missing = self.filter((item) => item === undefined);
  const result = mergeSort(items, context, (a, b) => {
    context.meter.read(SIZE.field);
    if (call === undefined) return compareKeys(toText(a, context), toText(b, context));
    return after(call([a, b], context), (order) => toNumber(order, context));
  });
  return after(result, (defined) => defined.concat(missing));
}

export const SORTING_METHODS: Methods<Value[]> = {
  sort: (self, [comparator], context) => {
    assertWritable(self, context);
    const { length } = self;
    return after(sorted(self, comparator, context), (items) => {
      // The comparator may have frozen the array.
      assertWritable(self, context);
      items.forEach((item, index) => (self[index] = item));
      for (let index = items.length; index < length; index += 1) Reflect.deleteProperty(self, index);
      return self;
    });
  },
  toSorted: (self, [comparator], context) =>
    after(sorted(created([...self], context), comparator, context), (items) => own(items, context)),
};

type SortKey = { readonly rank: number; readonly key: number | string };

/** Places a value in the total order: first by rank, then by the key within that rank. */
function* sortKey(value: Value, context: Context): Work<SortKey> {
  yield;
  if (typeof value === "number") return Number.isNaN(value) ? { rank: 2, key: 0 } : { rank: 1, key: value };
  if (typeof value === "string") return { rank: 3, key: toText(value, context) };
  if (isPrimitive(value)) return { rank: 0, key: [undefined, null, false, true].indexOf(value) };
  return { rank: 4, key: yield* serialize(value, context, canonical) };
}

export function sortByKey(list: Value[], by: Value, context: Context): Eventual<Value> {
  const { standard, legacy, meter } = context;
  if (!standard && !legacy && by instanceof Fn && (by.traits?.length ?? 0) > 1) {
    throw fault(
      "L4016",
      "sort takes a key function with one parameter; for a comparator, use `list.toSorted(compare)`",
    );
  }
  const items = [...list];
  meter.read(items.length * Math.log2(items.length + 1) * SIZE.field);
  const keyOf = new Fn((args) =>
    by === undefined ? args[0] : callbackOf(by, "the sort key")(args.slice(0, standard ? 2 : 1), context),
  );
  return after(ARRAY_METHODS.map(items, [keyOf], context), (keys) =>
    paced(inKeyOrder(items, keys as Value[], context), context),
  );
}

function* inKeyOrder(items: Value[], keys: Value[], context: Context): Work<Value> {
  type Row = SortKey & { readonly item: Value; text?: string };
  const rows: Row[] = [];
  for (const [index, item] of items.entries()) {
    const { rank, key } = yield* sortKey(keys[index], context);
    rows.push({ rank, key, item });
  }
  const textOf = (row: Row): Eventual<string> =>
    row.text ?? after(paced(serialize(row.item, context, canonical), context), (text) => (row.text = text));
  const breakTie = (a: Row, b: Row): Eventual<number> =>
    context.standard ? after(textOf(a), (left) => after(textOf(b), (right) => compareKeys(left, right))) : 0;
  const ordered = yield* awaited(
    mergeSort(rows, context, (a, b) => a.rank - b.rank || compareKeys(a.key, b.key) || breakTie(a, b)),
  );
  return created(
    ordered.map(({ item }) => item),
    context,
  );
}

export function* unique(list: Value[], context: Context): Work<Value> {
  const firsts = new Map<string, Value>();
  context.meter.spend(list.length);
  for (const item of list) {
    const { rank, key } = yield* sortKey(item, context);
    const text = `${rank}${key}`;
    // Long keys are hashed, because V8 looks up very long strings slowly.
    const id = text.length > LIMITS.fieldNameLength ? digestOf(text) : text;
    if (!firsts.has(id)) firsts.set(id, item);
  }
  return created([...firsts.values()], context);
}
