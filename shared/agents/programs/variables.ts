/** The manager's variables that a persona names, and how to compare their values without sending them. */
import { createHmac } from "node:crypto";
import { variablesIn } from "../files/mcp-servers.ts";
import type { Persona } from "../files/persona.ts";

/** Those whose values go to an A2A agent's server, or get the token that does. */
export function credentialVariables({ headers = {}, oauthClient }: Persona): string[] {
  const templates = [...Object.values(headers), oauthClient?.clientId ?? "", oauthClient?.clientSecret ?? ""];
  return [...new Set(templates.flatMap(variablesIn))];
}

export function managerVariables(persona: Persona): string[] {
  const ofServers = Object.values(persona.mcpServers ?? {}).flatMap(({ env = {} }) => Object.values(env));
  return [...new Set([...(persona.env ?? []), ...credentialVariables(persona), ...ofServers.flatMap(variablesIn)])];
}

/** Whoever has both the key and the digest can test guesses, so neither may be stored or logged. */
export const variableDigest = (key: string, name: string, value: string): string =>
  createHmac("sha256", key).update(`${name}=${value}`).digest("hex");
