/** Makes up an answer for a JSON Schema, for simulations and the scripted agent. It ignores rules such as `pattern`. */
import type { Json } from "../../core/contract/canonical.ts";
import type { AnswerJsonSchema } from "./answer-schema.ts";
import { MAX_CHOICES, alternativesOf, constantsOf, listIn, propertiesOf, resolved } from "./json-schema-fields.ts";

/** A schema can refer to itself, or ask for any amount of data. */
const MAX_VALUES = 1000;
const MAX_DEPTH = 16;
const MAX_TEXT_LENGTH = 1000;

const FORMATS: ReadonlyMap<unknown, string> = new Map([
  ["date", "2030-01-01"],
  ["date-time", "2030-01-01T00:00:00Z"],
  ["time", "00:00:00"],
  ["email", "someone@example.com"],
  ["uri", "https://example.com/"],
  ["uuid", "00000000-0000-4000-8000-000000000000"],
]);

const numberIn = (value: unknown, otherwise: number): number => (typeof value === "number" ? value : otherwise);

/** `text` is the value of each string that the schema does not determine. */
export function sampleAnswer(root: AnswerJsonSchema, text: string): Json {
  let values = 0;
  const sample = (given: unknown, depth: number): unknown => {
    values += 1;
    if (values > MAX_VALUES || depth > MAX_DEPTH) return null;
    const schema = resolved(given, root);
    const known = [constantsOf(schema), listIn(schema["examples"])].find((list) => list.length > 0);
    if (known !== undefined) return known[0];
    const alternatives = alternativesOf(schema).slice(0, MAX_CHOICES);
    if (alternatives.length > 0) {
      // Null ends a recursive schema.
      const isNullable = depth > 1 && alternatives.some((each) => resolved(each, root)["type"] === "null");
      return isNullable ? null : sample(alternatives[0], depth + 1);
    }
    const [type] = [schema["type"] ?? (depth === 0 ? "object" : "null")].flat();
    switch (type) {
      case "object": {
        const properties = propertiesOf(schema);
        const names = listIn(schema["required"]).slice(0, MAX_VALUES).map(String);
        return Object.fromEntries(names.map((name) => [name, sample(properties[name], depth + 1)]));
      }
      case "array": {
        const first = listIn(schema["prefixItems"]);
        const length = Math.min(Math.max(first.length, numberIn(schema["minItems"], 0)), MAX_VALUES);
        return Array.from({ length }, (_, index) => sample(first[index] ?? schema["items"], depth + 1));
      }
      case "string":
        return FORMATS.get(schema["format"]) ?? sampleText(schema, text);
      case "number":
      case "integer":
        return sampleNumber(schema, type === "integer");
      default:
        return type === "boolean" ? true : null;
    }
  };
  return sample(root, 0) as Json;
}

function sampleText({ minLength, maxLength }: AnswerJsonSchema, text: string): string {
  return text.padEnd(Math.min(numberIn(minLength, 0), MAX_TEXT_LENGTH), ".").slice(0, numberIn(maxLength, Infinity));
}

function sampleNumber(schema: AnswerJsonSchema, isWhole: boolean): number {
  const [least, most] = [numberIn(schema["minimum"], -Infinity), numberIn(schema["maximum"], Infinity)];
  const above = numberIn(schema["exclusiveMinimum"], -Infinity);
  const below = numberIn(schema["exclusiveMaximum"], Infinity);
  const middle = (Math.max(least, above) + Math.min(most, below)) / 2;
  const fits = (value: number): boolean =>
    value >= least && value <= most && value > above && value < below && (!isWhole || Number.isInteger(value));
  return [numberIn(schema["multipleOf"], 1), least, most, above + 1, below - 1, middle].find(fits) ?? 1;
}
