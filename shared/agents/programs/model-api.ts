/** Which API a model agent calls, and with which key. */
import { ErrorCode, notExecuted } from "../../core/contract/errors.ts";
import { httpUrl } from "../files/a2a-fields.ts";
import type { Provider } from "../files/model-fields.ts";
import type { Persona } from "../files/persona.ts";
import { ORIGINS_VARIABLE, parseOrigins } from "./a2a-server.ts";

/** Each company's own server, and the variable in which its clients expect the key. */
export const OWN_APIS: Readonly<Record<Provider, { readonly url: string; readonly keyVariable: string }>> = {
  openai: { url: "https://api.openai.com/v1", keyVariable: "OPENAI_API_KEY" },
  anthropic: { url: "https://api.anthropic.com/v1", keyVariable: "ANTHROPIC_API_KEY" },
  google: { url: "https://generativelanguage.googleapis.com/v1beta", keyVariable: "GEMINI_API_KEY" },
};

export type ModelApi = {
  readonly provider: Provider;
  readonly url: string;
  readonly model: string;
  /** Absent for a server that needs none. */
  readonly key?: { readonly variable: string; readonly value: string } | undefined;
};

/** A persona with a `url` gets no key by default, so that a company's key never goes to another server unasked. */
export const keyVariableOf = ({ keyVariable, url, provider }: Persona): string | undefined =>
  keyVariable ?? (url === undefined && provider !== undefined ? OWN_APIS[provider].keyVariable : undefined);

/** `env` is the manager's. Throws if the agent may not call its server, or its key is missing. */
export function modelApiOf(persona: Persona, env: NodeJS.ProcessEnv): ModelApi {
  const refusal = (why: string, next: string, code: ErrorCode = ErrorCode.FailedPrecondition): Error =>
    notExecuted(code, `cannot start ${persona.name}: ${why}`, next);
  const { model, provider = "openai", url = persona.provider && OWN_APIS[persona.provider].url } = persona;
  if (model === undefined || url === undefined)
    throw refusal("it has no model", "set model, and url or provider, in its persona");

  const origin = httpUrl(url)?.origin;
  const isAllowed = persona.url === undefined || parseOrigins(env[ORIGINS_VARIABLE] ?? "").includes(origin);
  if (persona.isFromClient === true && !isAllowed) {
    const next = `ask the operator to add it to ${ORIGINS_VARIABLE}, or use a persona file on the manager's host`;
    throw refusal(`a stored persona may not call ${origin}`, next, ErrorCode.PermissionDenied);
  }

  const variable = keyVariableOf(persona);
  if (variable === undefined) return { provider, url, model };
  const value = env[variable]?.trim() ?? "";
  if (value === "")
    throw refusal(`${variable} is not set in the manager's environment`, "set it and restart the space");
  if (!/^[\x21-\x7e]+$/.test(value))
    throw refusal(`${variable} has a character that no key has`, "copy the key again, and restart the space");
  return { provider, url, model, key: { variable, value } };
}
