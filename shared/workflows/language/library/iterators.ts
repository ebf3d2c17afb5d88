/** The iterators that methods such as `keys` and `matchAll` return. Advancing one changes it. */
import { after } from "../runtime/eventual.ts";
import { SIZE } from "../runtime/meter.ts";
import {
  type Context,
  type Cursor,
  END,
  Instance,
  type Value,
  assertWritable,
  created,
  elementsOf,
  recordOf,
} from "../runtime/values.ts";
import type { Methods } from "./native.ts";

export class IteratorValue extends Instance {
  readonly kind = "Iterator";
  readonly #source: Value;
  readonly #next: Cursor;
  #isDone = false;

  constructor(source: Value, next: Cursor) {
    super();
    this.#source = source;
    this.#next = next;
  }

  override contents(): Value[] {
    return [this.#source];
  }

  override cursor(): Cursor {
    return (context) => {
      assertWritable(this, context);
      return after(this.#isDone ? END : this.#next(context), (item) => {
        this.#isDone = item === END;
        return item;
      });
    };
  }
}

export function createIterator(source: Value, next: Cursor, context: Context): IteratorValue {
  context.meter.allocate(SIZE.object * 3);
  return created(new IteratorValue(source, next), context);
}

type Entry = [key: Value, value: Value];

/** Defines `keys`, `values` and `entries`, given the host's iterator over the receiver's entries. */
export function iteratorMethods<T extends Value>(entriesOf: (self: T) => Iterator<Entry>): Methods<T> {
  const iterating = (select: (entry: Entry, context: Context) => Value) => (self: T, _args: Value[], at: Context) =>
    createIterator(self, cursorOver(entriesOf(self), select), at);
  return { keys: iterating(([key]) => key), values: iterating(([, value]) => value), entries: iterating(created) };
}

export function cursorOver(entries: Iterator<Entry>, select: (entry: Entry, context: Context) => Value): Cursor {
  return (context) => {
    context.meter.read(SIZE.field);
    const next = entries.next();
    return next.done ? END : select(next.value, context);
  };
}

export const ITERATOR_METHODS: Methods<IteratorValue> = {
  next: (self, _args, context) =>
    after(self.cursor()(context), (item) =>
      recordOf({ value: item === END ? undefined : item, done: item === END }, context),
    ),
  toArray: (self, _args, context) => after(elementsOf(self, context), (items) => created(items, context)),
};
