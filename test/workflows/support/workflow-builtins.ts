/** Lists every built-in of JavaScript's library in workflows, and converts values to compare them with Node's. */
import { compileFunction } from "node:vm";
import { Branch } from "../../../shared/workflows/language/engine/branch.ts";
import { JAVASCRIPT_GLOBALS } from "../../../shared/workflows/language/engine/globals.ts";
import { Walk } from "../../../shared/workflows/language/engine/walk.ts";
import { compile, STEPS } from "../../../shared/application/language.ts";
import { Collection } from "../../../shared/workflows/language/library/collections.ts";
import { DateValue } from "../../../shared/workflows/language/library/dates.ts";
import { IteratorValue } from "../../../shared/workflows/language/library/iterators.ts";
import { METHODS, getMember, getMethod, staticNamesOf } from "../../../shared/workflows/language/library/members.ts";
import { RegExpValue } from "../../../shared/workflows/language/library/regexps.ts";
import { ParamsValue, UrlValue } from "../../../shared/workflows/language/library/urls.ts";
import { construct, invoke } from "../../../shared/workflows/language/runtime/operators.ts";
import { type Context, Fn, elementsOf, errorTypeOf } from "../../../shared/workflows/language/runtime/values.ts";
import { TestHost } from "./workflow-engine.ts";

export type Builtin = {
  readonly title: string;
  /** The kind of value whose method it is. */
  readonly receiver?: string;
  readonly inEngine: (self, args, context: Context) => unknown;
  readonly inNode: (self, args) => unknown;
};

function globalBuiltins([name, value], context: Context): Builtin[] {
  const statics = (staticNamesOf(value) ?? []).filter((key) => getMember(value, key, context) instanceof Fn);
  const builtins = statics.map((key): Builtin => ({
    title: `${name}.${key}`,
    inEngine: (_self, args, caller) => invoke(getMethod(value, key, caller), key, args, caller),
    inNode: (_self, args) => globalThis[name][key](...args),
  }));
  if (!(value instanceof Fn)) return builtins;
  builtins.push({
    title: name,
    inEngine: (_self, args, caller) => invoke(value, name, args, caller),
    inNode: (_self, args) => globalThis[name](...args),
  });
  if (!value.traits?.construct) return builtins;
  return builtins.concat({
    title: `new ${name}`,
    inEngine: (_self, args, caller) => construct(value, name, args, caller),
    inNode: (_self, args) => new globalThis[name](...args),
  });
}

/** The root branch of a new run. Release `walk.memory` after using much of it. */
export function newBranch(): Branch {
  const testHost = new TestHost({}, { yieldEvery: Infinity });
  return new Branch(new Walk(testHost.run, testHost, STEPS));
}

export const BUILTIN_TABLE: readonly Builtin[] = [
  ...Object.entries(JAVASCRIPT_GLOBALS).flatMap((entry) => globalBuiltins(entry, newBranch())),
  ...Object.entries(METHODS).flatMap(([receiver, methods]) =>
    Object.keys(methods).map((name): Builtin => ({
      title: `${receiver}#${name}`,
      receiver,
      inEngine: (self, args, context) => invoke(getMethod(self, name, context), name, args, context),
      inNode: (self, args) => self[name](...args),
    })),
  ),
];

const programs = new Map<string, ReturnType<typeof compile>>();

/** Evaluates an expression in the engine. */
export async function sampleInEngine(source: string, context: Context) {
  if (!programs.has(source)) programs.set(source, compile(`cotal.output(${source});`));
  let result: unknown;
  await programs.get(source)?.main({ output: new Fn(([value]) => void (result = value)) }, context);
  return result;
}

export const sampleInNode = (source: string) => compileFunction(`"use strict"; return (${source});`)();

/** Throws if the value contains anything of the host. It uses up iterators. */
export function snapshotOfEngine(value, context: Context): unknown {
  return snapshot(value, (object) => {
    if (object instanceof Fn) return ["function"];
    if (object instanceof Collection) return [object.kind, [...object.entries]];
    if (object instanceof DateValue) return ["Date", object.time];
    if (object instanceof RegExpValue) return ["RegExp", object.source, object.flags, object.lastIndex];
    if (object instanceof UrlValue || object instanceof ParamsValue) return [object.kind, object.toPrimitive()];
    if (object instanceof IteratorValue) return ["Iterator", elementsOf(object, context)];
    const isPlain = Object.getPrototypeOf(object) === (Array.isArray(object) ? Array.prototype : Object.prototype);
    if (!isPlain || object === Object.prototype) throw new Error(`a value of the host was reached: ${typeof object}`);
    const type = errorTypeOf(object);
    return type === undefined ? undefined : [type, object.message, object.cause, object.errors, { ...object }];
  });
}

export function snapshotOfNode(value): unknown {
  return snapshot(value, (object) => {
    if (typeof object === "function") return ["function"];
    if (object instanceof Set) return ["Set", [...object.entries()]];
    if (object instanceof Map) return ["Map", [...object]];
    if (object instanceof Date) return ["Date", object.getTime()];
    if (object instanceof RegExp) return ["RegExp", object.source, object.flags, object.lastIndex];
    if (object instanceof URL || object instanceof URLSearchParams) return [object.constructor.name, String(object)];
    if (typeof object.next === "function") return ["Iterator", [...object]];
    if (!(object instanceof Error)) return undefined;
    const { message, cause, errors } = object as AggregateError;
    return [object.constructor.name, message, cause, errors, Object.fromEntries(Object.entries(object))];
  });
}

/** Keeps the order of fields, and an array's holes and named fields. `special` describes other objects. */
function snapshot(value, special: (object) => unknown[] | undefined, parents: unknown[] = []): unknown {
  if (["symbol", "bigint"].includes(typeof value)) throw new Error(`a ${typeof value} was reached`);
  if (Object(value) !== value) return value;
  if (parents.includes(value)) return "circular";
  const inner = (member: unknown): unknown => snapshot(member, special, [...parents, value]);
  const parts = special(value);
  if (parts) return { special: parts.map(inner) };
  const fields = Object.entries(value).map(([key, member]) => [key, inner(member)]);
  return Array.isArray(value) ? { length: value.length, fields } : { fields };
}
