/** Reads a persona whose text Cotal has stored, so that its author cannot simply correct it. */
import { A2aFields } from "./a2a-fields.ts";
import { type ParsedPersona, parsePersona } from "./persona-file.ts";
import { PersonaFields } from "./persona.ts";
import type { YamlFile } from "./yaml-file.ts";

type Fields = Readonly<Record<string, unknown>>;

/** In stored text, these fields can have any value. */
const UNCHECKED_FIELDS: readonly string[] = [
  "promptFormat",
  "peers",
  "smallModel",
  "expandsMentions",
  "streaming",
  "approvers",
];

/** Like `parsePersona`, but leaves out an invalid value of those fields, with a warning. */
export const parseLenientPersona = (text: string, file: string): ParsedPersona =>
  parsePersona(text, file, withoutInvalidValues);

function withoutInvalidValues(fields: Fields, yaml: YamlFile): Fields {
  const schemas = fields["agent"] === "a2a" ? [PersonaFields, A2aFields] : [PersonaFields];
  const valid = { ...fields };
  for (const field of UNCHECKED_FIELDS) {
    if (schemas.every((schema) => schema.safeParse({ [field]: fields[field] }).success)) continue;
    delete valid[field];
    yaml.warnings.push(yaml.describe([field], "this field has no effect, because its value is invalid"));
  }
  return valid;
}
