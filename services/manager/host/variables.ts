/** Keeps an agent from starting with variables that would send its prompts or its token to the wrong server. */
import { httpUrl } from "../../../shared/agents/files/a2a-fields.ts";
import type { Persona } from "../../../shared/agents/files/persona.ts";
import { agentEnvironment } from "../../../shared/agents/programs/environment.ts";
import {
  URL_VARIABLE_FIELD,
  credentialVariables,
  managerVariables,
  originOf,
  variableDigest,
} from "../../../shared/agents/programs/variables.ts";
import { isGitVariable } from "../../../shared/agents/programs/git-variables.ts";
import { type CotalError, ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import type { AgentRecord } from "./agent-files.ts";
import type { HostContext } from "./context.ts";
import { currentPersona } from "./fallback.ts";

/** Without its space's key or address, a program could sign in to its default provider instead. */
export function missingVariablesError({ space, variables }: HostContext, persona: Persona): CotalError | undefined {
  const { env, missing } = variables();
  if (missing.length === 0) return undefined;
  const withMissing = { ...env, ...Object.fromEntries(missing.map((name) => [name, "1"])) };
  const passed = Object.keys(agentEnvironment(persona, persona.agent ?? "program", withMissing, false));
  const used = [...passed, ...managerVariables(persona)];
  const names = missing.filter((name) => used.includes(name) && !isGitVariable(name));
  if (names.length === 0) return undefined;
  return notExecuted(
    ErrorCode.FailedPrecondition,
    `space ${space} has yet to get its own ${names.join(", ")}, because the broker was started for another space`,
    `set that in a shell, and run cotal up --detach --space ${space} there`,
  );
}

/** A digest of the values with which an A2A agent would sign in at its server. Its key is as secret as the values. */
export function credentialDigest({ variables }: HostContext, record: AgentRecord): string | undefined {
  const values = credentialVariables(record.persona).map((name) => variables().env[name]);
  return values.length === 0 ? undefined : variableDigest(record.secret, "credential", JSON.stringify(values));
}

/** After a restart with a new address and a new token, the stored agent still has the old address. */
function movedServerError(context: HostContext, record: AgentRecord): CotalError | undefined {
  const { persona, name, credentialDigest: lastDigest } = record;
  const variable = persona.metadata[URL_VARIABLE_FIELD];
  if (variable === undefined || lastDigest === undefined) return undefined;
  const origin = httpUrl(context.variables().env[variable] ?? "")?.origin;
  if (origin === undefined || origin === originOf(persona) || credentialDigest(context, record) === lastDigest)
    return undefined;
  return notExecuted(
    ErrorCode.FailedPrecondition,
    `${variable} and the credential of ${name} have both changed, and its old server must not get the new credential`,
    `run cotal team up to use the new address, or cotal agent update ${name} to keep the old one`,
  );
}

/** Says why an agent that has run before must wait. */
export const variablesError = (context: HostContext, record: AgentRecord): CotalError | undefined =>
  missingVariablesError(context, currentPersona(record)) ?? movedServerError(context, record);
