/**
 * Validates the identity provider settings at startup. An error found later, while opening a space, would be retried
 * forever, opening connections and writing rows each time.
 */
import { badRequest } from "../../shared/core/contract/errors.ts";
import type { EnrolPolicy } from "./authority/dependencies.ts";
import { parseClaimRule } from "../../shared/identity/contract/claim-rules.ts";
import { checkAddress } from "../../shared/identity/server/issuer-keys.ts";
import type { ListenerSettings } from "./open-listeners.ts";
import type { AuthValues } from "./config.ts";

const SET_BOTH = "set COTAL_IDP_ISSUER and COTAL_IDP_AUDIENCE";

/** A provider's users are admitted without a grant only if the operator says so. */
export const enrolPolicy = ({ policy, idpIssuer, devIssuer }: AuthValues): EnrolPolicy =>
  policy ?? (devIssuer && idpIssuer === undefined ? "auto" : "granted");

/** Returns `undefined` if no provider is configured or needed. Throws `bad-request` if the settings conflict. */
export function idpSettings(values: AuthValues): ListenerSettings["idp"] {
  const { idpIssuer: issuer, idpAudience: audience, idpJwks: jwks, idpDmReaderAudience: dmReaderAudience } = values;
  if (issuer === undefined || audience === undefined) {
    if (issuer !== undefined) throw badRequest("COTAL_IDP_ISSUER is set, but COTAL_IDP_AUDIENCE is not", SET_BOTH);
    if (audience !== undefined) throw badRequest("COTAL_IDP_AUDIENCE is set, but COTAL_IDP_ISSUER is not", SET_BOTH);
    // A process that runs only the primary serves no token exchange, so it needs no provider. Nor do static spaces.
    if (values.devIssuer || values.roles === "primary" || values.spaceAuth === "static") return undefined;
    throw badRequest(
      "cannot authenticate users: there is no identity provider",
      `${SET_BOTH}; for local development, set COTAL_AUTH_DEV_ISSUER=true; if every space is static, set COTAL_SPACE_AUTH=static`,
    );
  }
  for (const address of [issuer, ...(jwks === undefined ? [] : [jwks])]) checkAddress(address);
  return {
    issuer,
    audience,
    algorithms: values.idpAlgorithms,
    scopes: values.idpScopes,
    clients: values.idpClients ?? [],
    rules: values.idpRequiredClaims?.map((rule) => parseClaimRule(rule)) ?? [],
    // True if every user of the issuer can create actors.
    unrestricted: values.policy === "auto" && values.idpRequiredClaims === undefined,
    maxKeyAgeMs: values.idpMaxKeyAgeSeconds * 1000,
    login: {
      redirectPort: values.idpRedirectPort,
      prompt: values.idpPrompt,
      clientSecret: values.idpPublicClientSecret,
    },
    ...(jwks === undefined ? {} : { jwks }),
    ...(dmReaderAudience === undefined ? {} : { dmReaderAudience }),
  };
}
