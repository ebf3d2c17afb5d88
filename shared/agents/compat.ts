/** Reads the personas that were written for earlier releases. */
import { A2aFields } from "./files/a2a-fields.ts";
import { PEERS_HINT } from "./files/peers.ts";
import { PersonaFields } from "./files/persona.ts";

/** What each of these fields expects. */
const FORMER_METADATA = {
  promptFormat: "expected text or json",
  peers: PEERS_HINT,
  smallModel: "expected true or false",
  expandsMentions: "expected true or false",
  streaming: "expected true or false",
};

/**
 * Releases up to 0.7.0 take any `promptFormat` for metadata, and those up to 0.8.0 the other fields too. So an unknown value
 * stays metadata and is not an error. Tested in test/agents/runner/unit/prompt-format.test.ts, and in peers.test.ts and
 * a2a-persona.test.ts of test/agents/unit.
 */
export function separateFormerMetadata(
  given: Readonly<Record<string, unknown>>,
  warn: (key: string, problem: string) => void,
  agent: unknown,
): { remaining: Readonly<Record<string, unknown>>; metadata: [string, string][] } {
  const schemas = agent === "a2a" ? [PersonaFields, A2aFields] : [PersonaFields];
  const remaining = { ...given };
  const metadata: [string, string][] = [];
  for (const [field, hint] of Object.entries(FORMER_METADATA)) {
    const value = given[field];
    if (schemas.every((schema) => schema.safeParse({ [field]: value }).success)) continue;
    delete remaining[field];
    warn(field, `this field has no effect; ${hint}`);
    if (typeof value === "string") metadata.push([field, value]);
  }
  return { remaining, metadata };
}
