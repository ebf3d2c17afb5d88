/** Applies a user's Zod schema to the values that an endpoint receives and sends. */
import { z } from "zod";
import { isObject } from "../../../core/contract/json.ts";
import { type Schema, anywhere, definitionOf, hasCheck, mayBeAbsent } from "./inspect.ts";

export type Parsed = z.ZodSafeParseResult<unknown>;

/** Asynchronous parsing is slower, so it is used only for schemas that run the user's code. */
const mayBeAsync = anywhere(
  (schema) => hasCheck(schema, "custom") || ["custom", "pipe", "transform"].includes(definitionOf(schema).type),
);

const parse = (schema: Schema, value: unknown): Parsed | Promise<Parsed> =>
  mayBeAsync(schema) ? z.safeParseAsync(schema, value) : z.safeParse(schema, value);

/** On the wire, a missing payload and `null` are the same. This returns the one that the schema expects. */
async function emptyPayload(schema: Schema, value: null | undefined): Promise<null | undefined> {
  if (value === undefined && mayBeAbsent(schema)) return undefined;
  return (await parse(schema, null)).success ? null : undefined;
}

/** Parses arguments or an answer. If the schema needs an object, a missing value counts as `{}`. */
export async function parseIncoming(schema: Schema, value: unknown): Promise<Parsed> {
  if (value !== undefined && value !== null) return parse(schema, value);
  const parsed = await parse(schema, await emptyPayload(schema, value));
  const issue = parsed.error?.issues[0];
  const needsObject =
    issue?.code === "invalid_union" || (issue?.code === "invalid_type" && /^(?:object|record)$/.test(issue.expected));
  return needsObject ? parse(schema, {}) : parsed;
}

/**
 * Parses a result, record or event, which removes undeclared fields and fills defaults. Transforms are not applied to
 * the returned data, because the published schema describes their input.
 */
export async function parseOutgoing(schema: Schema, value: unknown): Promise<Parsed> {
  const payload = value ?? (await emptyPayload(schema, value as null | undefined));
  const parsed = await parse(schema, payload);
  return parsed.success && changesType(schema) ? { success: true, data: await wireForm(schema, payload) } : parsed;
}

/** Whether a parsed value may no longer match the published schema. */
const changesType = anywhere((schema) => {
  const definition = definitionOf(schema);
  if (definition.type !== "default") return ["pipe", "transform", "date", "bigint"].includes(definition.type);
  // Zod does not validate defaults, as in `z.email().default("")`.
  return mayBeAsync(schema) || !z.safeParse(definition.innerType, definition.defaultValue).success;
});

/** Parses a valid value without applying transforms, giving the JSON that the published schema describes. */
async function wireForm(schema: Schema, value: unknown): Promise<unknown> {
  if (!changesType(schema)) return (await parse(schema, value)).data;
  const def = definitionOf(schema);
  if (schema instanceof z.core.$ZodLazy) return wireForm(schema._zod.innerType, value);
  if (def.type === "pipe") {
    const isPreprocess = ["transform", "any", "unknown"].includes(def.in._zod.def.type);
    return isPreprocess ? wireForm(def.out, (await parse(def.in, value)).data) : wireForm(def.in, value);
  }
  if (def.type === "union") return firstMatch(def.options, value);
  if (def.type === "intersection") return merge(await wireForm(def.left, value), await wireForm(def.right, value));
  if (def.type === "catch" && !(await parse(def.innerType, value)).success) {
    return firstMatch([def.innerType], (await parse(schema, value)).data);
  }
  if ("defaultValue" in def && value === undefined) return firstMatch([def.innerType], def.defaultValue);
  if (def.type === "nullable" && value === null) return null;
  if ("innerType" in def) return wireForm(def.innerType, value);
  if (def.type === "date" && value instanceof Date) return value.toISOString();
  if (def.type === "bigint" && typeof value === "bigint") return String(value);
  return wireMembers(schema, value);
}

async function wireMembers(schema: Schema, value: unknown): Promise<unknown> {
  const def = definitionOf(schema);
  if (Array.isArray(value) && (def.type === "array" || def.type === "tuple")) {
    const schemaAt = (index: number) => (def.type === "array" ? def.element : (def.items[index] ?? def.rest));
    return Promise.all(value.map((item, index) => wireForm(schemaAt(index) ?? z.never(), item)));
  }
  if (!isObject(value) || (def.type !== "object" && def.type !== "record")) return value;
  const [declared, others] = def.type === "object" ? [def.shape, def.catchall] : [{}, def.valueType];
  const fields = new Map<string, Schema>(Object.entries(declared));
  if (others !== undefined) for (const name of Object.keys(value)) if (!fields.has(name)) fields.set(name, others);
  const entries = [...fields].map(async ([name, field]) => [name, await wireForm(field, value[name])] as const);
  return Object.fromEntries((await Promise.all(entries)).filter(([, member]) => member !== undefined));
}

async function firstMatch(options: readonly Schema[], value: unknown): Promise<unknown> {
  for (const option of options) if ((await parse(option, value)).success) return wireForm(option, value);
  return undefined;
}

/** Combines the parts of a value that each side of an intersection kept. */
function merge(left: unknown, right: unknown): unknown {
  if (Array.isArray(left) && Array.isArray(right)) return left.map((item, index) => merge(item, right[index]));
  if (!isObject(left) || !isObject(right)) return right;
  const merged = Object.entries(right).map(([name, member]) => [name, merge(left[name], member)] as const);
  return { ...left, ...Object.fromEntries(merged) };
}
