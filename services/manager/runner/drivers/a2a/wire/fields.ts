/** Reads the fields of a server's JSON, and describes JSON that cannot be read. */
import { isObject, parseJson } from "../../../../../../shared/core/contract/json.ts";
import { quoteLargeIntegers } from "../../../../../../shared/core/contract/large-numbers.ts";
import { keepStart } from "../../../../../../shared/core/contract/shorten.ts";

export type Fields = Readonly<Record<string, unknown>>;

/** Something that a server sent and that Cotal cannot read. */
export type Unread = {
  /** Its field names and tags. Its values are left out, because they can be a model's thoughts. */
  readonly shape: string;
  /** The values that may be part of an answer. */
  readonly texts: readonly string[];
};

const MAX_SHAPE_LENGTH = 100;
const MAX_DEPTH = 12;
const TAGS = new Set(["kind", "type", "state"]);
/** Fields that identify or describe content, and never hold it. */
const ENVELOPE = /^(?:id|.*(?:Id|_id)|kind|type|state|role|name|description|metadata|history|ts|time|timestamp)$/;

/** Returns undefined for invalid JSON. An integer that a number would round keeps its digits, as a string. */
export const parseReply = (text: string): unknown => parseJson(quoteLargeIntegers(text));

/** Protocol Buffers also accept `task_id` for `taskId`. A null counts as absent. */
export const field = (fields: Fields, name: string): unknown =>
  fields[name] ?? fields[name.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`)] ?? undefined;

export function textField(fields: Fields, name: string): string {
  const value = field(fields, name);
  return typeof value === "string" || typeof value === "number" ? String(value) : "";
}

export function metadataOf(fields: Fields): Record<string, unknown> | undefined {
  const metadata = fields["metadata"];
  return isObject(metadata) ? metadata : undefined;
}

export const unreadOf = (json: unknown): Unread => ({
  shape: keepStart(shapeOf(json, 2), MAX_SHAPE_LENGTH, "…"),
  texts: textsIn(json, MAX_DEPTH),
});

function shapeOf(json: unknown, depth: number): string {
  if (Array.isArray(json)) return "a list";
  if (!isObject(json)) return json === null || json === undefined ? "nothing" : `a ${typeof json}`;
  const fields = Object.entries(json).map(([name, value]) => {
    if (TAGS.has(name) && typeof value === "string") return `${name}: ${JSON.stringify(value)}`;
    return depth > 0 && isObject(value) ? `${name}: ${shapeOf(value, depth - 1)}` : name;
  });
  return `{${fields.join(", ")}}`;
}

function textsIn(json: unknown, depth: number): string[] {
  if (typeof json === "string") return json.trim() === "" ? [] : [json.trim()];
  if (typeof json !== "object" || json === null) return [];
  if (depth === 0) return ["[deeply nested JSON]"];
  return Object.entries(json).flatMap(([name, value]) => {
    if (ENVELOPE.test(name)) return [];
    return name === "data" && isObject(value) ? [JSON.stringify(value)] : textsIn(value, depth - 1);
  });
}
