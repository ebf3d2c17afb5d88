/** Generates the schema limits and keywords at the end of the protocol reference. The text above is edited by hand. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { KEYWORDS } from "../../shared/endpoints/contract/schema/keywords.ts";
import { SchemaLimit } from "../../shared/endpoints/contract/schema/limits.ts";
import { type Generated, ROOT } from "./generated.ts";
import { code, generatedNotice, table } from "./markdown.ts";

const FILE = "docs/reference/protocol.md";
const MARKER = `${generatedNotice("The rest of this page")}\n`;

const LIMITS: Record<keyof typeof SchemaLimit, string> = {
  documentBytes: "Bytes in one schema document, in canonical form",
  closureBytes: "Bytes in a schema and everything it references",
  nesting: "Nesting depth",
  refChain: "Consecutive references that apply to one value",
  compileWork: "Work units to compile a schema",
  validationWork: "Work units to validate a value",
  patternLength: "Pattern length, in UTF-16 code units",
  patternProgram: "RE2 instructions in a compiled pattern",
  patternSteps: "RE2 instructions × text length, for one match",
  patternStates: "Bytes in one pattern's state cache",
  compiled: "Cached compiled schemas",
  compiledBytes: "Bytes of cached compiled schemas, estimated",
};

export function generateProtocol(): Generated[] {
  const [intro = ""] = readFileSync(join(ROOT, FILE), "utf8").split(MARKER);
  const limits = (Object.keys(LIMITS) as (keyof typeof LIMITS)[]).map((name) => [
    LIMITS[name],
    SchemaLimit[name].toLocaleString("en"),
  ]);
  const keywords = (annotations: boolean): string =>
    Object.entries(KEYWORDS)
      .filter(([, { annotation = false }]) => annotation === annotations)
      .map(([name]) => code(name))
      .join(", ");
  const text = [
    intro + MARKER,
    table(["Limit", "Maximum"], limits),
    "### Allowed keywords\n",
    `Used in validation: ${keywords(false)}.\n`,
    `Annotations, which do not affect validation: ${keywords(true)}.\n`,
  ].join("\n");
  return [{ file: FILE, text }];
}
