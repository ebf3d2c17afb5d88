/** `JSON`, the standard language's `json`, and the text of a value in the log. */
import { parseJson } from "../../../core/contract/json.ts";
import { parseJsonKeepingDigits } from "../../../core/contract/large-numbers.ts";
import { LIMITS } from "../limits.ts";
import { canonical, serialize, withErrorFields } from "../runtime/data.ts";
import { type Eventual, after } from "../runtime/eventual.ts";
import { SIZE } from "../runtime/meter.ts";
import { TextBuilder } from "../runtime/text-builder.ts";
import {
  type Context,
  Fn,
  Instance,
  type Native,
  ProgramError,
  type Value,
  type ValueRecord,
  assertWritable,
  callbackOf,
  created,
  errorTypeOf,
  fault,
  fieldOrMethod,
  isExtended,
  isPrimitive,
  isRecord,
  own,
  readField,
  recordOf,
  toText,
  tooDeep,
  unsupported,
  withoutGetters,
} from "../runtime/values.ts";
import { type Work, awaited, each, paced } from "../runtime/work.ts";
import { Collection } from "./collections.ts";
import { DateValue } from "./dates.ts";
import { deleteMember, getMember, keysOf, setMember } from "./members.ts";
import { namespace, wrongType } from "./native.ts";
import { UrlValue } from "./urls.ts";

/** Registers one parsed array or record, and returns those that it contains. */
function* register(value: Value[] | ValueRecord, context: Context): Work<(typeof value)[]> {
  created(value, context);
  const inner: (typeof value)[] = [];
  for (const key of Array.isArray(value) ? value.keys() : Object.keys(value)) {
    if (typeof key === "string") context.meter.allocate(SIZE.field);
    const member = (value as ValueRecord)[key];
    if (!isPrimitive(member)) inner.push(member as typeof value);
    yield;
  }
  yield;
  return inner;
}

/** Registers each array and record in a parsed JSON value, and enforces the depth limit. */
function* registerParsed(value: Value[] | ValueRecord, context: Context, depth = 1): Work<void> {
  if (depth > LIMITS.valueDepth) throw tooDeep("the JSON text");
  if (context.standard && Object.hasOwn(value, "__proto__"))
    throw fault("L4016", "the JSON has a field named __proto__");
  for (const member of yield* register(value, context)) yield* registerParsed(member, context, depth + 1);
}

/** Like `registerParsed`, at any depth, so that text from outside cannot cause an error that a program cannot catch. */
function* registerAll(root: Value[] | ValueRecord, context: Context): Work<void> {
  const queue = [root];
  for (const value of queue) for (const member of yield* register(value, context)) queue.push(member);
}

/** Calls the reviver for the members of `holder[key]`, and then for that value itself. */
function* revive(holder: Value, key: string, reviver: Fn, context: Context, depth: number): Work<Value> {
  yield;
  const value = yield* awaited(getMember(holder, key, context));
  context.meter.read(SIZE.field);
  if (depth > LIMITS.valueDepth + 1) throw tooDeep("the JSON text");
  for (const name of isPrimitive(value) ? [] : keysOf(value, context)) {
    const member = yield* revive(value, name, reviver, context, depth + 1);
    if (member !== undefined) setMember(value, name, member, context);
    else if (Array.isArray(value)) {
      // The reviver can put any array here through `this`. As in JavaScript, deleting leaves a hole.
      assertWritable(value, context);
      Reflect.deleteProperty(value, name);
    } else deleteMember(value, name, context);
  }
  return yield* awaited(callbackOf(reviver, "the reviver", holder)([key, value], context));
}

function* parse(name: string, text: string, reviver: Value, context: Context): Work<Value> {
  context.meter.flatten(text);
  context.meter.allocateString(text.length);
  const keepsDigits = isExtended(context) && context.revision >= 3;
  const value = (keepsDigits ? parseJsonKeepingDigits(text) : parseJson(text)) as Value;
  if (value === undefined) throw fault("L4016", `the argument of ${name} is not valid JSON`, "SyntaxError");
  yield;
  if (Array.isArray(value) || isRecord(value))
    yield* (isExtended(context) ? registerAll : registerParsed)(value, context);
  return reviver instanceof Fn ? yield* revive(recordOf({ "": value }, context), "", reviver, context, 1) : value;
}

type Format = {
  /** Returns what to write for a value. */
  readonly replace: (key: string, value: Value, holder: Value) => Eventual<Value>;
  /** If set, only these fields are written. */
  readonly fields?: readonly string[] | undefined;
  readonly indent?: string;
  /** Creates the error for a value that contains itself. */
  readonly onCycle: typeof fault;
};

function write(root: Value, format: Format, context: Context): Eventual<string | undefined> {
  const { replace, fields, indent = "", onCycle } = format;
  const ancestors: Value[] = [];
  const output = new TextBuilder();
  const add = (text: string): void => {
    output.add(text);
    // Above the limit, `allocateString` throws.
    context.meter.allocateString(output.length > LIMITS.stringLength ? output.length : text.length);
  };
  const isOmitted = (value: Value): boolean => value === undefined || value instanceof Fn;
  const lineAt = (depth: number): string => indent && `\n${indent.repeat(depth)}`;
  const writeValue = (value: Value, depth: number): Eventual<void> => {
    if (typeof value === "string") context.meter.flatten(value);
    if (isPrimitive(value) || value instanceof Fn) return add(isOmitted(value) ? "null" : JSON.stringify(value));
    if (value instanceof Instance) return add("{}");
    ancestors[depth] = value;
    if (depth > LIMITS.valueDepth) throw tooDeep("the value", ancestors.indexOf(value) < depth ? onCycle : unsupported);
    context.meter.read(SIZE.object * 2);
    const keys = Array.isArray(value) ? undefined : (fields ?? Object.keys(value));
    let written = 0;
    add(keys ? "{" : "[");
    const done = each(keys ?? { length: (value as Value[]).length }, context, (index) => {
      const key = keys?.[index] ?? String(index);
      context.meter.read(SIZE.field);
      return after(
        after(readField(value as ValueRecord, key, context), (field) => replace(key, field, value)),
        (member) => {
          if (keys && isOmitted(member)) return undefined;
          add(
            `${written++ > 0 ? "," : ""}${lineAt(depth + 1)}${keys ? `${JSON.stringify(key)}:${indent && " "}` : ""}`,
          );
          return after(writeValue(member, depth + 1), () => undefined);
        },
      );
    });
    return after(done, () => add(`${written > 0 ? lineAt(depth) : ""}${keys ? "}" : "]"}`));
  };
  return after(replace("", root, own({ "": root }, context)), (value) =>
    isOmitted(value) ? undefined : after(writeValue(value, 0), () => output.toString()),
  );
}

function stringify([root, replacer, space]: Value[], context: Context): Eventual<Value> {
  const toJson = (key: string, value: Value): Eventual<Value> => {
    if (value instanceof DateValue) return new Date(value.time).toJSON();
    if (value instanceof UrlValue) return value.toPrimitive();
    const method = isRecord(value) ? fieldOrMethod(value, "toJSON") : undefined;
    return method instanceof Fn ? callbackOf(method, "toJSON", value)([key], context) : value;
  };
  const replace =
    replacer instanceof Fn
      ? (key: string, value: Value, holder: Value) =>
          after(toJson(key, value), (json) => callbackOf(replacer, "the replacer", holder)([key, json], context))
      : toJson;
  let fields: string[] | undefined;
  if (Array.isArray(replacer)) {
    context.meter.allocate(replacer.length * SIZE.element);
    const names = replacer.filter((name) => typeof name === "string" || typeof name === "number");
    fields = [...new Set(names.map((name) => toText(name, context)))];
  }
  let indent = typeof space === "string" ? toText(space, context).slice(0, 10) : "";
  if (typeof space === "number") indent = " ".repeat(Math.min(10, Math.max(0, space)));
  return write(root, { replace, fields, indent, onCycle: fault }, context);
}

/** Returns what the log shows for a value that JSON would lose. */
function toVisible(value: Value, context: Context): Value {
  if (value instanceof Fn) return "[function]";
  if (value instanceof DateValue) return new Date(value.time).toJSON() ?? "Invalid Date";
  if (value instanceof Collection) {
    context.meter.allocate(value.entries.size * SIZE.object);
    return { [value.kind]: value.kind === "Set" ? [...value.entries.keys()] : [...value.entries] };
  }
  if (value instanceof Instance) return value.toPrimitive?.("string") ?? "[iterator]";
  return isRecord(value) ? withErrorFields(withoutGetters(value)) : value;
}

/** Returns a value's text for the log. */
export function* display(value: Value, context: Context): Work<string> {
  if (isPrimitive(value)) return String(value);
  if (!isExtended(context))
    return yield* context.standard ? asBuiltinFailure(serialize(value, context)) : serialize(value, context);
  if (errorTypeOf(value) && Object.keys(value).length === 0) return toText(value, context);
  const visible = toVisible(value, context);
  if (typeof visible === "string") return visible;
  return (yield* awaited(
    write(visible, { replace: (_key, member) => toVisible(member, context), onCycle: unsupported }, context),
  )) as string;
}

/** The standard language reports a value that a built-in cannot use as L4016. */
function* asBuiltinFailure<T>(work: Work<T>): Work<T> {
  try {
    return yield* work;
  } catch (thrown) {
    const error = thrown instanceof ProgramError ? thrown.value : undefined;
    throw isRecord(error) ? fault("L4016", error["message"] as string) : thrown;
  }
}

/** Checks a value that has been measured. */
function* assertJson(value: Value): Work<void> {
  yield;
  if (value === undefined || (typeof value === "number" && !Number.isFinite(value))) {
    throw fault("L4016", `${value} is not JSON`);
  }
  if (typeof value === "string" && !value.isWellFormed()) throw fault("L4016", "a string is not valid Unicode");
  if (isPrimitive(value)) return;
  if (Array.isArray(value)) for (const item of value) yield* assertJson(item);
  else for (const key of Object.keys(value)) yield* assertJson([key, (value as ValueRecord)[key]]);
}

function* strictText(value: Value): Work<string> {
  yield* assertJson(value);
  return yield* canonical(value);
}

function stringifyInLanguage(args: Value[], context: Context): Eventual<Value> {
  const [value, ...others] = args;
  if (context.legacy) return value === undefined ? undefined : paced(serialize(value, context), context);
  if (!context.standard) return stringify(args, context);
  if (others.some((arg) => arg !== undefined)) throw fault("L4016", "json.stringify takes one argument in language 2");
  return paced(asBuiltinFailure(serialize(value, context, strictText)), context);
}

function parseInLanguage([text, reviver]: Value[], context: Context): Eventual<Value> {
  if (typeof text !== "string") throw wrongType("a string", text);
  if (context.legacy) return paced(parse("json.parse", text, undefined, context), context);
  if (reviver !== undefined && !(reviver instanceof Fn)) throw wrongType("a function as the second argument", reviver);
  return paced(parse("json.parse", text, reviver, context), context);
}

const withOptions = (call: Native, maxArguments: number): Fn =>
  new Fn(call, "", { maxArguments, asCallback: ([first], context) => call([first], context) });

/** The value of `json`. */
export const STANDARD_JSON: ValueRecord = Object.freeze({
  parse: withOptions(parseInLanguage, 2),
  stringify: withOptions(stringifyInLanguage, 3),
});

/** The value of `JSON`. */
export const JAVASCRIPT_JSON: ValueRecord = namespace({
  parse: ([text, reviver], context) => paced(parse("JSON.parse", toText(text, context), reviver, context), context),
  stringify,
});
