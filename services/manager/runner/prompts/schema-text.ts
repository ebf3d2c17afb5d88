/**
 * Tells a model which form its answer must have, and what was wrong with its last one.
 *
 * Invariants
 * 1. A description has no example of an answer, because small models copy it.
 * 2. Each text is one line, in which the sender's and the model's words appear only as JSON strings.
 * 3. If words cannot say all of its rules, the description is the JSON Schema itself.
 */
import { isObject } from "../../../../shared/core/contract/json.ts";
import { jsonLine } from "../../../../shared/mcp/format.ts";
import type { AnswerForm, AnswerJsonSchema } from "../../../../shared/requests/contract/answer-schema.ts";
import { type Expands, escapeMentions } from "./quote.ts";
import {
  alternativesOf,
  constantsOf,
  listIn,
  propertiesOf,
  targetOf,
} from "../../../../shared/requests/contract/json-schema-fields.ts";

/** References can repeat a subschema without end, so a description has limits. */
const MAX_DEPTH = 8;
const MAX_SUBSCHEMAS = 200;
const MAX_LENGTH = 16_000;

const TYPE_WORDS: Readonly<Record<string, string>> = {
  string: "text",
  number: "a number",
  integer: "a whole number",
  boolean: "true or false",
  array: "a list",
  object: "an object",
  record: "an object",
  null: "null",
};
/** The words before the keyword's value. */
const RULE_WORDS: Readonly<Record<string, string>> = {
  minimum: "at least",
  maximum: "at most",
  exclusiveMinimum: "above",
  exclusiveMaximum: "below",
  multipleOf: "a multiple of",
  minLength: "minimum length",
  maxLength: "maximum length",
  minItems: "minimum length",
  maxItems: "maximum length",
  format: "in the format",
  pattern: "matching the regular expression",
  description: "meaning",
};
/** The keywords that a description covers in another way, or that do not restrict an answer. */
const OTHER_KNOWN = new Set(
  `type enum const properties required items anyOf oneOf $ref
   $schema $id $defs $comment title default examples deprecated readOnly discriminator`.split(/\s+/),
);

const quote = (value: unknown): string => jsonLine([value]).slice(1, -1);

/**
 * Returns words that continue "Answer with only", without a full stop. Pass `expands` for a prompt of an agent program.
 * @example describeAnswer({ schema: { urgent: "boolean" } }) // a JSON object with the field "urgent" (true or false)
 */
export function describeAnswer({ schema = {}, jsonSchema }: AnswerForm, expands: Expands = false): string {
  const fields = Object.entries(schema).map(([name, type]) => `${quote(name)} (${TYPE_WORDS[type]})`);
  const text = jsonSchema === undefined ? `a JSON object${withFields(fields)}` : describeJsonSchema(jsonSchema);
  return escapeMentions(text, expands);
}

/** Returns a sentence for the prompt that asks again. */
export const describeLastAttempt = (problem: string, expands: Expands = false): string =>
  escapeMentions(`Your last answer was not accepted: ${quote(problem)}.`, expands);

function withFields(fields: readonly string[]): string {
  if (fields.length <= 1) return fields.length === 0 ? "" : ` with the field ${fields[0]}`;
  return ` with the fields ${fields.slice(0, -1).join(", ")} and ${fields.at(-1)}`;
}

function describeJsonSchema(root: AnswerJsonSchema): string {
  const describer = new Describer(root);
  const words = describer.describe(root, 0);
  const isUsable = describer.isComplete && words.length <= MAX_LENGTH && words.startsWith("an object");
  if (isUsable) return words.replace("an object", "a JSON object");
  return `a JSON object that is valid under this JSON Schema, and not the schema itself: ${jsonLine(root)}`;
}

class Describer {
  /** Whether the words so far have every rule. */
  isComplete = true;
  readonly #root: AnswerJsonSchema;
  #visited = 0;

  constructor(root: AnswerJsonSchema) {
    this.#root = root;
  }

  describe(schema: unknown, depth: number): string {
    this.#visited += 1;
    if (schema === false || depth > MAX_DEPTH || this.#visited > MAX_SUBSCHEMAS) this.isComplete = false;
    if (!this.isComplete || !isObject(schema)) return "any value";
    if (!Object.keys(schema).every((keyword) => isDescribed(keyword, schema))) this.isComplete = false;
    const kinds = this.#kindsOf(schema, depth + 1);
    if (kinds.length > 1) this.isComplete = false;
    return [kinds[0] ?? "any value", ...rulesOf(schema)].join(", ");
  }

  /** Returns one text for each keyword that says what kind of value is allowed. */
  #kindsOf(schema: AnswerJsonSchema, depth: number): string[] {
    const kinds: string[] = [];
    const [constants, alternatives] = [constantsOf(schema), alternativesOf(schema)];
    const types = [schema["type"] ?? []].flat().map(String);
    if (schema["$ref"] !== undefined) kinds.push(this.describe(targetOf(schema["$ref"], this.#root) ?? false, depth));
    if (alternatives.length > 0) kinds.push(alternatives.map((each) => this.describe(each, depth)).join("; or "));
    if (constants.length > 0)
      kinds.push(`${constants.length > 1 ? "one of" : "exactly"} ${constants.map(quote).join(", ")}`);
    else if (types.length > 0) kinds.push(types.map((type) => this.#describeType(type, schema, depth)).join("; or "));
    else if (["properties", "required", "items"].some((keyword) => keyword in schema)) this.isComplete = false;
    return kinds;
  }

  #describeType(type: string, schema: AnswerJsonSchema, depth: number): string {
    const { items, required, additionalProperties } = schema;
    if (type === "array" && items !== undefined) return `a list (each item is ${this.describe(items, depth)})`;
    if (type !== "object") return TYPE_WORDS[type] ?? "any value";
    const [properties, needed] = [propertiesOf(schema), new Set(listIn(required))];
    if (![...needed].every((name) => Object.hasOwn(properties, String(name)))) this.isComplete = false;
    const fields = Object.entries(properties).map(
      ([name, field]) => `${quote(name)} (${needed.has(name) ? "" : "optional: "}${this.describe(field, depth)})`,
    );
    return `an object${withFields(fields)}${additionalProperties === false ? ", and no other field" : ""}`;
  }
}

function isDescribed(keyword: string, schema: AnswerJsonSchema): boolean {
  if (keyword === "additionalProperties") return typeof schema[keyword] === "boolean";
  if (keyword === "oneOf" && "anyOf" in schema) return false;
  return OTHER_KNOWN.has(keyword) || Object.hasOwn(RULE_WORDS, keyword) || keyword.startsWith("x-");
}

function rulesOf(schema: AnswerJsonSchema): string[] {
  return Object.entries(RULE_WORDS).flatMap(([keyword, words]) => {
    const value = schema[keyword];
    // Zod gives every integer the largest safe bounds, and every format a long pattern.
    const isImplied = Math.abs(Number(value)) === Number.MAX_SAFE_INTEGER;
    const repeatsFormat = keyword === "pattern" && "format" in schema && String(value).length > 60;
    return value === undefined || isImplied || repeatsFormat ? [] : [`${words} ${quote(value)}`];
  });
}
