/** Reads what a credentials file allows, so that a refusal can say how to get a file that allows more. */
import { CotalError, ErrorCode, Outcome } from "../../shared/core/contract/errors.ts";
import { CapabilityName } from "../../shared/endpoints/contract/wire/capabilities.ts";
import type { SessionCredentials } from "../../shared/identity/client/identity.ts";
import { readCredsFile } from "../../shared/identity/keys/creds.ts";
import type { CredentialView } from "../../shared/identity/keys/user-jwt.ts";
import { shellQuote } from "../../shared/core/shell-quote.ts";

/** Most runs spawn agents, and most personas have a role. */
const TEAM_CAPABILITIES = [CapabilityName.Spawn, CapabilityName.AssignRoles];

/** Returns `undefined` unless the credentials are a file that `cotal mint` made for an agent. */
export function mintedGrant(credentials: SessionCredentials): CredentialView | undefined {
  if (credentials.kind !== "static" || !("file" in credentials)) return undefined;
  const { view } = readCredsFile(credentials.file);
  return view.profile === "agent" ? view : undefined;
}

/**
 * Replaces the advice of a refusal if the credentials file lacks `capability`. A file's permissions cannot change, so
 * the advice is to mint another that has them too. Returns `undefined` for any other error.
 */
export function withMintAdvice(
  error: CotalError,
  credentials: SessionCredentials,
  capability: string,
): CotalError | undefined {
  const grant = error.code === ErrorCode.PermissionDenied ? mintedGrant(credentials) : undefined;
  if (grant === undefined || grant.capabilities.includes(capability)) return undefined;
  const options = {
    space: grant.space,
    owner: grant.principal.owner,
    actor: "NAME",
    subscribe: grant.allowSubscribe.join(","),
    publish: grant.allowPublish.join(","),
    capability: [...new Set([...grant.capabilities, capability, ...TEAM_CAPABILITIES])].join(","),
    out: "NAME.creds",
  };
  const flags = Object.entries(options).map(([name, value]) => `--${name} ${shellQuote(value)}`);
  return new CotalError(error.code, error.message, {
    outcome: error.outcome ?? Outcome.NotExecuted,
    details: error.details,
    next: `ask the operator for another credentials file, and pass it with --creds: cotal mint ${flags.join(" ")}`,
  });
}
