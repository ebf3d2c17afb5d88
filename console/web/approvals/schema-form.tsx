/** Makes a form from a JSON Schema. Anything but a simple value is entered as JSON, and the server validates it all. */
import type { VNode } from "preact";
import { isRecord } from "../ui/format.ts";
import { Field, type Values, parseJsonField, parseNumberField } from "../ui/forms.tsx";

type Input = { readonly name: string; readonly schema: Record<string, unknown>; readonly isRequired: boolean };

const recordOf = (value: unknown): Record<string, unknown> => (isRecord(value) ? value : {});
const textOf = (value: unknown): string | undefined => (typeof value === "string" ? value : undefined);
const hasProperties = (schema: unknown): boolean => isRecord(recordOf(schema)["properties"]);
const isText = ({ type, enum: options }: Input["schema"]): boolean => type === "string" && !Array.isArray(options);

function inputsOf(schema: unknown): Input[] {
  if (schema === undefined) return [];
  if (!hasProperties(schema)) return [{ name: "Answer", schema: recordOf(schema), isRequired: true }];
  const { properties, required } = recordOf(schema);
  return Object.entries(recordOf(properties)).map(([name, property]) => ({
    name,
    schema: recordOf(property),
    isRequired: Array.isArray(required) && required.includes(name),
  }));
}

/** Controls are named by position, because in the DOM a control named `action`, say, hides the form's own `action`. */
export function SchemaFields({ schema }: { schema: unknown }): VNode {
  return (
    <>
      {inputsOf(schema).map((input, index) => (
        <Field
          key={input.name}
          label={textOf(input.schema["title"]) ?? input.name}
          hint={textOf(input.schema["description"]) ?? (input.isRequired ? undefined : "optional")}
        >
          <Control {...input} name={`field${index}`} />
        </Field>
      ))}
    </>
  );
}

function Control({ name, schema, isRequired }: Input): VNode {
  const { type, enum: options = type === "boolean" ? [true, false] : undefined } = schema;
  const common = { name, required: isRequired };
  if (Array.isArray(options))
    return (
      <select {...common}>
        <option value="">Choose…</option>
        {options.map((option) => (
          <option value={JSON.stringify(option)}>{optionLabel(option)}</option>
        ))}
      </select>
    );
  if (type === "string") return <input name={name} />;
  if (type === "number" || type === "integer")
    return <input {...common} type="number" step={type === "number" ? "any" : 1} />;
  return <textarea {...common} class="mono" placeholder={`JSON ${textOf(type) ?? "value"}`} />;
}

function optionLabel(option: unknown): string {
  if (typeof option === "boolean") return option ? "Yes" : "No";
  return textOf(option) ?? JSON.stringify(option);
}

export function answerOf(schema: unknown, values: Values): unknown {
  const entries = inputsOf(schema).map((input, index) => [input.name, parse(input, values(`field${index}`))] as const);
  return hasProperties(schema) ? Object.fromEntries(entries) : entries[0]?.[1];
}

function parse({ name, schema, isRequired }: Input, text: string | undefined): unknown {
  if (isText(schema)) return text ?? (isRequired ? "" : undefined);
  return schema["type"] === "number" || schema["type"] === "integer"
    ? parseNumberField(name, text)
    : parseJsonField(name, text);
}
