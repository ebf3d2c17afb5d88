/**
 * The array methods that a workflow can call. Callbacks run one at a time, and each finishes before the next starts.
 * Calls to `context.meter` charge the work to the run's computation and memory limits.
 * An `Eventual` is a value or a promise of one, and `after` is its `then`.
 */
import { LIMITS } from "../limits.ts";
import { type Eventual, after } from "../runtime/eventual.ts";
import { SIZE } from "../runtime/meter.ts";
import {
  type Context,
  type Value,
  appendAll,
  arrayText,
  assertWritable,
  callbackOf,
  created,
  fault,
  isExtended,
  joining,
  toNumber,
  toText,
  tooDeep,
} from "../runtime/values.ts";
import { type Work, each, paced } from "../runtime/work.ts";
import { iteratorMethods } from "./iterators.ts";
import { type Method, type Methods, callHost } from "./native.ts";

type Match = { readonly item: Value; readonly index: number };

/**
 * Calls the callback for each element until `accept` returns true. The default order skips holes, and positions that the
 * callback has removed. The other two, which the `find` methods use, visit them, as in JavaScript.
 */
function scan(
  self: Value[],
  [callback, thisArg]: Value[],
  context: Context,
  accept: (result: Value, item: Value, index: number) => boolean | undefined,
  order: "existing" | "forward" | "backward" = "existing",
): Eventual<Match | undefined> {
  const call = callbackOf(callback, "the callback", thisArg);
  const { length } = self;
  return each<Match>({ length }, context, (count) => {
    const index = order === "backward" ? length - 1 - count : count;
    if (order === "existing" && index >= self.length) return undefined;
    const item = self[index];
    context.meter.read(SIZE.field);
    if (order === "existing" && !(index in self)) return undefined;
    return after(call([item, index, self], context), (result) =>
      accept(result, item, index) ? { item, index } : undefined,
    );
  });
}

/** Lengthens an array with holes. */
function extend(array: Value[], length: number, context: Context): void {
  if (length <= array.length) return;
  context.meter.allocateElements(length - array.length, array.length);
  array.length = length;
}

function map(self: Value[], args: Value[], context: Context): Eventual<Value> {
  const results = created<Value[]>([], context);
  const { length } = self;
  const done = scan(self, args, context, (result, _item, index) => {
    extend(results, index, context);
    return appendAll(results, [result], context);
  });
  return after(done, () => {
    if (isExtended(context)) extend(results, length, context);
    return results;
  });
}

function withoutHoles(items: Value[], context: Context): Value[] {
  const elements = items.flat(0);
  context.meter.read((items.length - elements.length) * SIZE.element);
  return elements;
}

function collecting(select: (result: Value, item: Value, context: Context) => readonly Value[]): Method<Value[]> {
  return (self, args, context) => {
    const results = created<Value[]>([], context);
    const done = scan(self, args, context, (result, item) =>
      appendAll(results, select(result, item, context), context),
    );
    return after(done, () => results);
  };
}

function finding(order: "forward" | "backward", select: (match: Match | undefined) => Value): Method<Value[]> {
  return (self, args, context) => after(scan(self, args, context, Boolean, order), select);
}

function searching(name: "includes" | "indexOf" | "lastIndexOf"): Method<Value[]> {
  return (self, args, context) => {
    const [wanted, from] = args;
    context.meter.read(self.length * (4 + (typeof wanted === "string" ? wanted.length / 8 : 0)));
    if (typeof wanted === "string") {
      context.meter.flatten(wanted);
      // Only strings of the same length are compared.
      for (const item of self)
        if (typeof item === "string" && item.length === wanted.length) context.meter.flatten(item);
    }
    return args.length > 1 ? self[name](wanted, toNumber(from, context)) : self[name](wanted);
  };
}

function mutating(method: Method<Value[]>): Method<Value[]> {
  return (self, args, context) => {
    assertWritable(self, context);
    return method(self, args, context);
  };
}

function reducing(name: "reduce" | "reduceRight"): Method<Value[]> {
  return (self, args, context) => {
    const call = callbackOf(args[0]);
    const { length } = self;
    let [hasTotal, total] = [args.length > 1, args[1]];
    const done = each({ length }, context, (count) => {
      const index = name === "reduce" ? count : length - 1 - count;
      if (index >= self.length) return undefined;
      if (!hasTotal && index in self) return void ([hasTotal, total] = [true, self[index]]);
      context.meter.read(SIZE.field);
      if (!(index in self)) return undefined;
      return after(call([total, self[index], index, self], context), (result) => void (total = result));
    });
    return after(done, () => {
      if (hasTotal) return total;
      throw fault("L4016", `${name} needs an initial value for an empty array`);
    });
  };
}

/** `concat` keeps holes, and `flat` removes them. */
function flatten(source: Value[], levels: number, holes: "keep" | "remove", context: Context): Eventual<Value[]> {
  const result = created<Value[]>([], context);
  function* add(items: Value[], depth: number): Work<void> {
    if (depth > LIMITS.valueDepth) throw tooDeep("the array");
    context.meter.spend(1);
    for (const [index, item] of items.entries()) {
      yield;
      if (Array.isArray(item) && depth <= levels) yield* add(item, depth + 1);
      else if (index in items) appendAll(result, [item], context);
      else if (holes === "keep") extend(result, result.length + 1, context);
      else context.meter.read(SIZE.element);
    }
  }
  return after(paced(add(source, 1), context), () => result);
}

export const join = (self: Value[], [separator = ","]: Value[], context: Context): Eventual<string> =>
  paced(joining(self, toText(separator, context), context), context);

function splice(self: Value[], args: Value[], context: Context): Value[] {
  const count = args.length === 1 ? Infinity : toNumber(args[1], context);
  const tail = args.length === 0 ? [] : self.splice(toNumber(args[0], context));
  const removed = tail.splice(0, count);
  context.meter.read(tail.length * SIZE.character);
  context.meter.allocateElements(Math.max(0, args.length - 2), self.length + tail.length);
  // A spread would overflow the stack for a long argument list.
  const [start, rest] = [self.length, args.slice(2).concat(tail)];
  rest.forEach((item, index) => (self[start + index] = item));
  self.length = start + rest.length;
  return created(removed, context);
}

/** The methods of the standard language. */
export const ARRAY_METHODS = {
  map,
  filter: collecting((result, item) => (result ? [item] : [])),
  flatMap: collecting((result, _item, context) => (Array.isArray(result) ? withoutHoles(result, context) : [result])),
  find: finding("forward", (match) => match?.item),
  findIndex: finding("forward", (match) => match?.index ?? -1),
  findLast: finding("backward", (match) => match?.item),
  findLastIndex: finding("backward", (match) => match?.index ?? -1),
  some: (self, args, context) => after(scan(self, args, context, Boolean), Boolean),
  every: (self, args, context) =>
    after(
      scan(self, args, context, (result) => !result),
      (match) => !match,
    ),
  forEach: (self, args, context) =>
    after(
      scan(self, args, context, () => false),
      () => undefined,
    ),
  reduce: reducing("reduce"),
  includes: searching("includes"),
  indexOf: searching("indexOf"),
  lastIndexOf: searching("lastIndexOf"),
  slice: (self, [start, end = Infinity], context) =>
    created(self.slice(toNumber(start, context), toNumber(end, context)), context),
  concat: (self, args, context) => flatten([self, ...args], 1, "keep", context),
  join,
  flat: (self, [levels = 1], context) => flatten(self, toNumber(levels, context), "remove", context),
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
} satisfies Methods<Value[]>;

/** A method that moves or overwrites up to every element. */
function rewriting(
  rewrite: (self: Value[], args: Value[], position: (value: Value) => number) => Value[],
): Method<Value[]> {
  return mutating((self, args, context) => {
    context.meter.read(self.length * SIZE.element);
    return rewrite(self, args, (value) => toNumber(value, context));
  });
}

export const EXTENDED_ARRAY_METHODS: Methods<Value[]> = {
  ...ARRAY_METHODS,
  ...iteratorMethods<Value[]>((self) => self.entries()),
  reduceRight: reducing("reduceRight"),
  reverse: rewriting((self) => self.reverse()),
  fill: rewriting((self, [item, start, end = Infinity], position) => self.fill(item, position(start), position(end))),
  copyWithin: rewriting((self, [target, start, end = Infinity], position) =>
    self.copyWithin(position(target), position(start), position(end)),
  ),
  toSpliced: (self, args, context) => {
    const copy = created([...self], context);
    splice(copy, args, context);
    return copy;
  },
  with: (self, [index, item], context) => {
    const position = toNumber(index, context);
    return created(
      callHost("with", () => self.with(position, item)),
      context,
    );
  },
  toString: (self: Value[], _args: Value[], context: Context) => paced(arrayText(self, context), context),
};
