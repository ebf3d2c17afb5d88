/**
 * Publishes the space's OIDC issuer, client ID and scopes, so that users only need to know the exchange's URL. These
 * values are public, and the exchange still verifies every token.
 */
import { ExchangePath, type SignInAnswer } from "../../../shared/identity/contract/exchange.ts";
import type { HttpRoute } from "./http.ts";

export type SignInSource = {
  readonly issuer: string;
  readonly audience: string;
  readonly scopes: readonly string[];
  /** `clientSecret` is not confidential: some providers, such as Google, require one even from public clients. */
  readonly login?: Pick<SignInAnswer, "redirectPort" | "prompt" | "clientSecret">;
  /** Whether anyone with an account at the identity provider can join the space. */
  readonly unrestricted?: boolean;
};

/** Without an identity provider, the response has at most the broker's addresses. */
export function signInRoute(idp: SignInSource | undefined, isLoopback = false, servers?: readonly string[]): HttpRoute {
  // An ID token's audience is the client ID (OIDC Core, section 2).
  const body: SignInAnswer =
    idp === undefined ? {} : { issuer: idp.issuer, clientId: idp.audience, scopes: [...idp.scopes], ...idp.login };
  if (isLoopback && idp?.unrestricted === true) body.unrestricted = true;
  if (servers !== undefined) body.servers = [...servers];
  return { method: "GET", path: ExchangePath.SignIn, guarded: false, handle: () => ({ status: 200, body }) };
}
