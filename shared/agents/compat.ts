/** Reads the personas that were written for earlier releases. */
import { PersonaFields } from "./files/persona.ts";

/**
 * Releases up to 0.7.0 take any `promptFormat` for metadata, so an unknown value stays metadata and is not an error.
 * Tested in test/agents/runner/unit/prompt-format.test.ts.
 */
export function separateUnknownPromptFormat(
  given: Readonly<Record<string, unknown>>,
  warn: (key: string, problem: string) => void,
): { remaining: Readonly<Record<string, unknown>>; metadata: [string, string][] } {
  const { promptFormat, ...remaining } = given;
  if (PersonaFields.shape.promptFormat.safeParse(promptFormat).success) return { remaining: given, metadata: [] };
  warn("promptFormat", "this field has no effect; expected text or json");
  return { remaining, metadata: typeof promptFormat === "string" ? [["promptFormat", promptFormat]] : [] };
}
