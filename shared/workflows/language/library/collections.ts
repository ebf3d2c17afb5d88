/** `Set` and `Map`. A set is stored as a map from each element to itself. */
import { LIMITS } from "../limits.ts";
import { type Eventual, after } from "../runtime/eventual.ts";
import { SIZE } from "../runtime/meter.ts";
import {
  type Context,
  type Cursor,
  END,
  Instance,
  type Value,
  appendAll,
  assertWritable,
  callbackOf,
  created,
  cursorOf,
  fault,
  isNullish,
  isPrimitive,
  isRecord,
  unsupported,
} from "../runtime/values.ts";
import { each } from "../runtime/work.ts";
import { cursorOver, iteratorMethods } from "./iterators.ts";
import { type Method, type Methods, defineType, wrongType } from "./native.ts";

export class Collection extends Instance {
  readonly kind: "Set" | "Map";
  readonly entries = new Map<Value, Value>();
  /** How many long keys of each length were added. V8 hashes them by their length only, so a lookup compares them all. */
  #longKeys: Map<number, number> | undefined;

  constructor(kind: "Set" | "Map") {
    super();
    this.kind = kind;
  }

  override contents(): Value[] {
    return [...this.entries.keys(), ...this.entries.values()];
  }

  override cursor(): Cursor {
    return cursorOver(this.entries.entries(), this.kind === "Set" ? ([key]) => key : created);
  }

  override property(name: string): Value {
    return name === "size" ? this.entries.size : undefined;
  }

  has(key: Value, { meter }: Context): boolean {
    meter.read(SIZE.field);
    if (typeof key === "string") {
      meter.flatten(key);
      meter.read(key.length * (1 + (this.#longKeys?.get(key.length) ?? 0) / 8));
    }
    return this.entries.has(key);
  }

  get(key: Value, context: Context): Value {
    return this.has(key, context) ? this.entries.get(key) : undefined;
  }

  set(key: Value, value: Value, context: Context): this {
    assertWritable(this, context);
    if (!this.has(key, context)) {
      context.meter.allocateElements(1, this.entries.size);
      context.meter.allocate(SIZE.field);
      if (typeof key === "string" && key.length > LIMITS.fieldNameLength) {
        this.#longKeys ??= new Map();
        this.#longKeys.set(key.length, (this.#longKeys.get(key.length) ?? 0) + 1);
      }
    }
    this.entries.set(key, value);
    return this;
  }

  /** As in JavaScript, a set stores -0 as 0. */
  add(item: Value, context: Context): this {
    return this.set(item, item === 0 ? 0 : item, context);
  }
}

export function createCollection(kind: "Set" | "Map", context: Context): Collection {
  context.meter.allocate(SIZE.object * 3);
  return created(new Collection(kind), context);
}

/** Visits the elements of an iterable value, one at a time. */
export function forEachOf(
  source: Value,
  context: Context,
  visit: (item: Value, index: number) => Eventual<unknown>,
): Eventual<unknown> {
  const next = cursorOf(source, context);
  return each<true>({ length: Infinity }, context, (index) =>
    after(next(context), (item) => {
      if (item === END) return true;
      context.meter.read(SIZE.field);
      return after(visit(item, index), () => undefined);
    }),
  );
}

export function asEntry(entry: Value): Value[] {
  if (Array.isArray(entry)) return entry;
  throw wrongType("a [key, value] pair", entry, isPrimitive(entry) ? fault : unsupported);
}

/** Implements `Map.groupBy`. `toKey` converts what the callback returns. */
export function groupBy(
  [items, callback]: Value[],
  context: Context,
  toKey: (key: Value, context: Context) => Value = (key) => key,
): Eventual<Collection> {
  const keyOf = callbackOf(callback);
  const groups = createCollection("Map", context);
  const done = forEachOf(items, context, (item, index) =>
    after(keyOf([item, index], context), (result) => {
      const key = toKey(result, context);
      if (!groups.has(key, context)) groups.set(key, created([], context), context);
      appendAll(groups.entries.get(key) as Value[], [item], context);
    }),
  );
  return after(done, () => groups);
}

const COMMON_METHODS: Methods<Collection> = {
  ...iteratorMethods<Collection>((self) => self.entries.entries()),
  has: (self, [key], context) => self.has(key, context),
  delete: (self, [key], context) => {
    assertWritable(self, context);
    return self.has(key, context) && self.entries.delete(key);
  },
  clear: (self, _args, context) => {
    assertWritable(self, context);
    self.entries.clear();
    return undefined;
  },
  forEach: (self, [callback, thisArg], context) => {
    const call = callbackOf(callback, "the callback", thisArg);
    const entries = self.entries.entries();
    const done = each<true>({ length: Infinity }, context, () => {
      const next = entries.next();
      if (next.done) return true;
      context.meter.read(SIZE.field);
      return after(call([next.value[1], next.value[0], self], context), () => undefined);
    });
    return after(done, () => undefined);
  },
};

export const MAP_METHODS: Methods<Collection> = {
  ...COMMON_METHODS,
  get: (self, [key], context) => self.get(key, context),
  set: (self, [key, value], context) => self.set(key, value, context),
};

/** Returns the keys of `from` that `other` has, or else those that it lacks. */
type Select = (from: Collection, other: Collection, shared: boolean) => Eventual<Value[]>;

const isEmpty = (keys: Eventual<Value[]>): Eventual<boolean> => after(keys, ({ length }) => length === 0);

function combining(
  combine: (self: Collection, other: Collection, select: Select) => Eventual<Value[] | boolean>,
): Method<Collection> {
  return (self, [other], context) => {
    if (!(other instanceof Collection)) throw wrongType("a Set", other, isRecord(other) ? unsupported : fault);
    context.meter.read((self.entries.size + other.entries.size) * SIZE.element);
    const select: Select = (from, against, shared) => {
      const keys = [...from.entries.keys()];
      const selected: Value[] = [];
      const done = each(keys, context, (index): undefined => {
        if (against.has(keys[index], context) === shared) selected.push(keys[index]);
      });
      return after(done, () => selected);
    };
    return after(combine(self, other, select), (result): Eventual<Value> =>
      Array.isArray(result) ? collect("Set", result, context) : result,
    );
  };
}

export const SET_METHODS: Methods<Collection> = {
  ...COMMON_METHODS,
  add: (self, [item], context) => self.add(item, context),
  union: combining((a, b) => [...a.entries.keys(), ...b.entries.keys()]),
  // JavaScript keeps the order of the smaller set.
  intersection: combining((a, b, select) =>
    a.entries.size <= b.entries.size ? select(a, b, true) : select(b, a, true),
  ),
  difference: combining((a, b, select) => select(a, b, false)),
  symmetricDifference: combining((a, b, select) =>
    after(select(a, b, false), (left) => after(select(b, a, false), (right) => left.concat(right))),
  ),
  isSubsetOf: combining((a, b, select) => isEmpty(select(a, b, false))),
  isSupersetOf: combining((a, b, select) => isEmpty(select(b, a, false))),
  isDisjointFrom: combining((a, b, select) => isEmpty(select(a, b, true))),
};

function collect(kind: "Set" | "Map", source: Value, context: Context): Eventual<Collection> {
  const result = createCollection(kind, context);
  const done = forEachOf(isNullish(source) ? [] : source, context, (item) =>
    kind === "Set" ? result.add(item, context) : result.set(asEntry(item)[0], asEntry(item)[1], context),
  );
  return after(done, () => result);
}

const collectionType = (kind: "Set" | "Map"): Value =>
  defineType(kind, {
    construct: ([source], context) => collect(kind, source, context),
    hasInstance: (value) => value instanceof Collection && value.kind === kind,
    members: kind === "Map" ? { groupBy } : {},
  });

export const COLLECTIONS = { Set: collectionType("Set"), Map: collectionType("Map") };
