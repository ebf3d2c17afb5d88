/**
 * The array methods that a workflow can call. Callbacks run one at a time, and each finishes before the next starts.
 * Calls to `context.meter` charge the work to the run's computation and memory limits.
 * An `Eventual` is a value or a promise of one, and `after` is its `then`.
 */
import { LIMITS } from "../limits.ts";
import { type Eventual, after, iterate } from "../runtime/eventual.ts";
import { SIZE } from "../runtime/meter.ts";
import {
  type Context,
  type Value,
  appendAll,
  assertWritable,
  callable,
  created,
  fault,
  toNumber,
  toText,
  tooDeep,
} from "../runtime/values.ts";

export type Method<T> = (self: T, args: Value[], context: Context) => Eventual<Value>;

type Match = { readonly item: Value; readonly index: number };

/**
 * Calls the callback for each element until `accept` returns true. If the callback shortens the array, the default
 * order skips the removed positions. The other two, which the `find` methods use, still visit them, as in JavaScript.
 */
function scan(
  self: Value[],
  callback: Value,
  context: Context,
  accept: (result: Value, item: Value) => boolean | undefined,
  order: "existing" | "forward" | "backward" = "existing",
): Eventual<Match | undefined> {
  const { call } = callable(callback, "the callback");
  const { length } = self;
  return iterate<Match>({ length }, (count) => {
    const index = order === "backward" ? length - 1 - count : count;
    if (order === "existing" && index >= self.length) return undefined;
    const item = self[index];
    context.meter.read(SIZE.field);
    return after(call([item, index, self], context), (result) => (accept(result, item) ? { item, index } : undefined));
  });
}

function collecting(select: (result: Value, item: Value) => readonly Value[]): Method<Value[]> {
  return (self, [callback], context) => {
    const results = created<Value[]>([], context);
    const done = scan(self, callback, context, (result, item) => appendAll(results, select(result, item), context));
    return after(done, () => results);
  };
}

function finding(order: "forward" | "backward", select: (match: Match | undefined) => Value): Method<Value[]> {
  return (self, [callback], context) => after(scan(self, callback, context, Boolean, order), select);
}

function searching(name: "includes" | "indexOf" | "lastIndexOf"): Method<Value[]> {
  return (self, args, context) => {
    const [wanted, from] = args;
    context.meter.read(self.length * (4 + (typeof wanted === "string" ? wanted.length / 8 : 0)));
    return args.length > 1 ? self[name](wanted, toNumber(from, context)) : self[name](wanted);
  };
}

function mutating(method: Method<Value[]>): Method<Value[]> {
  return (self, args, context) => {
    assertWritable(self, context);
    return method(self, args, context);
  };
}

function reduce(self: Value[], args: Value[], context: Context): Eventual<Value> {
  const { call } = callable(args[0], "the callback");
  const first = args.length > 1 ? 0 : 1;
  if (first > self.length) throw fault("L4016", "reduce needs an initial value for an empty array");
  let total = first === 0 ? args[1] : self[0];
  const done = iterate({ length: self.length }, (index) => {
    if (index < first || index >= self.length) return undefined;
    context.meter.read(SIZE.field);
    return after(call([total, self[index], index, self], context), (result) => void (total = result));
  });
  return after(done, () => total);
}

function flatten(source: Value[], levels: number, context: Context): Value[] {
  const result = created<Value[]>([], context);
  const add = (items: Value[], depth: number): void => {
    if (depth > LIMITS.valueDepth) throw tooDeep("the array");
    context.meter.spend(1);
    for (const item of items) {
      if (Array.isArray(item) && depth <= levels) add(item, depth + 1);
      else appendAll(result, [item], context);
    }
  };
  add(source, 1);
  return result;
}

export function join(self: Value[], [separator = ","]: Value[], context: Context): string {
  const between = toText(separator, context);
  context.meter.read(self.length * SIZE.element);
  const parts = self.map((item) => toText(item ?? "", context));
  const separators = Math.max(0, parts.length - 1) * between.length;
  context.meter.allocateString(parts.reduce((length, part) => length + part.length, separators));
  return parts.join(between);
}

function splice(self: Value[], args: Value[], context: Context): Value[] {
  const count = args.length === 1 ? Infinity : toNumber(args[1], context);
  const tail = args.length === 0 ? [] : self.splice(toNumber(args[0], context));
  const removed = tail.splice(0, count);
  context.meter.read(tail.length * SIZE.character);
  context.meter.allocateElements(Math.max(0, args.length - 2), self.length + tail.length);
  // A spread would overflow the stack for a long argument list.
  for (const item of args.slice(2).concat(tail)) self.push(item);
  return created(removed, context);
}

export const ARRAY_METHODS = {
  map: collecting((result) => [result]),
  filter: collecting((result, item) => (result ? [item] : [])),
  flatMap: collecting((result) => (Array.isArray(result) ? result : [result])),
  find: finding("forward", (match) => match?.item),
  findIndex: finding("forward", (match) => match?.index ?? -1),
  findLast: finding("backward", (match) => match?.item),
  findLastIndex: finding("backward", (match) => match?.index ?? -1),
  some: (self, [callback], context) => after(scan(self, callback, context, Boolean), Boolean),
  every: (self, [callback], context) =>
    after(
      scan(self, callback, context, (result) => !result),
      (match) => !match,
    ),
  forEach: (self, [callback], context) =>
    after(
      scan(self, callback, context, () => false),
      () => undefined,
    ),
  reduce,
  includes: searching("includes"),
  indexOf: searching("indexOf"),
  lastIndexOf: searching("lastIndexOf"),
  slice: (self, [start, end = Infinity], context) =>
    created(self.slice(toNumber(start, context), toNumber(end, context)), context),
  concat: (self, args, context) => flatten([self, ...args], 1, context),
  join,
  flat: (self, [levels = 1], context) => flatten(self, toNumber(levels, context), context),
  at: (self, [index], context) => self.at(toNumber(index, context)),
  toReversed: (self, _args, context) => created(self.toReversed(), context),
  push: mutating((self, args, context) => {
    appendAll(self, args, context);
    return self.length;
  }),
  pop: mutating((self) => self.pop()),
  shift: mutating((self, _args, context) => {
    context.meter.read(self.length);
    return self.shift();
  }),
  unshift: mutating((self, args, context) => {
    splice(self, [0, 0, ...args], context);
    return self.length;
  }),
  splice: mutating(splice),
} satisfies Record<string, Method<Value[]>>;
