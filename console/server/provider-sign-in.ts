/**
 * Sign-in at the space's identity provider, by the authorization code flow with PKCE. The user's tokens stay in
 * memory, and the space's token exchange verifies them.
 */
import type { FastifyInstance, FastifyReply } from "fastify";
import { LRUCache } from "lru-cache";
import * as oidc from "openid-client";
import { OWN_ACTOR } from "../../shared/local/sign-in/sign-in.ts";
import { isInvalidGrant, toProviderError } from "../../shared/local/sign-in/oidc/errors.ts";
import {
  type Provider,
  type Tokens,
  callProvider,
  discoverProvider,
  scopeParameters,
  tokensOf,
} from "../../shared/local/sign-in/oidc/provider.ts";
import { isDue } from "../../shared/local/sign-in/oidc/renew.ts";
import { selectProvider } from "../../cli/identity/oidc/select-provider.ts";
import {
  type CotalError,
  ErrorCode,
  badRequest,
  notExecuted,
  toCotalError,
} from "../../shared/core/contract/errors.ts";
import { readCookie, setCookie } from "./cookies.ts";
import { type Logins, newSecret, signedOutError } from "./logins.ts";

type Options = { readonly space: string; readonly exchange: string; readonly origin: () => string };
type Attempt = { readonly provider: Provider; readonly verifier: string; readonly nonce: string };

const CALLBACK = "/callback";
const ATTEMPT_MS = 600_000;
const LOGIN_MS = 12 * 3_600_000;

export function addProviderSignIn(app: FastifyInstance, logins: Logins, { space, exchange, origin }: Options): void {
  const attempts = new LRUCache<string, Attempt>({ max: 10_000, ttl: ATTEMPT_MS });
  const providers = new LRUCache<string, Provider>({ max: 1, ttl: ATTEMPT_MS, fetchMethod: findProvider });
  const failures = new LRUCache<string, CotalError>({ max: 1000, ttl: ATTEMPT_MS });

  // The sign-in page shows the reason. A cookie names it, because a URL would let anyone put their own text there.
  const errorHandler = (thrown: unknown, _request: unknown, reply: FastifyReply): void => {
    const id = newSecret();
    failures.set(id, toCotalError(thrown));
    setCookie(reply, origin(), "failure", id);
    reply.redirect("/#failed");
  };

  app.post("/api/signInFailure", async (request) => {
    throw failures.get(readCookie(request, origin(), "failure")) ?? badRequest("the sign-in failed");
  });

  app.get("/sign-in", { errorHandler }, async (_request, reply) => {
    const provider = await providers.forceFetch(exchange);
    const [state, nonce, verifier] = [newSecret(), newSecret(), oidc.randomPKCECodeVerifier()];
    attempts.set(state, { provider, verifier, nonce });
    setCookie(reply, origin(), "state", state);
    const challenge = {
      code_challenge: await oidc.calculatePKCECodeChallenge(verifier),
      code_challenge_method: "S256",
    };
    const parameters = { ...scopeParameters(provider), ...challenge, redirect_uri: origin() + CALLBACK, state, nonce };
    return reply.redirect(oidc.buildAuthorizationUrl(provider.config, parameters).href);
  });

  app.get(CALLBACK, { errorHandler }, async (request, reply) => {
    const state = readCookie(request, origin(), "state");
    const attempt = attempts.get(state);
    if (attempt === undefined) throw badRequest("this sign-in has expired, or was started in another browser");
    attempts.delete(state);
    const idToken = renewing(attempt.provider, await redeemCode(attempt, state, new URL(request.url, origin())));
    const close = (): void => void login.session.close();
    // Sign-ins are queued by the first argument, and behind a proxy everyone has one address. The prefix gives users
    // whom the provider has authenticated a queue separate from that of unauthenticated CLI sign-ins.
    const login = await logins.open(
      `provider ${request.ip}`,
      { kind: "user", space, actor: OWN_ACTOR, exchange: { url: exchange }, idToken },
      { onSignOut: close },
    );
    const expiry = setTimeout(close, LOGIN_MS);
    void login.session.closed.then(() => clearTimeout(expiry));
    return reply.redirect(`/${logins.newLink(login)}`);
  });
}

async function findProvider(exchange: string): Promise<Provider> {
  const options = await selectProvider({}, {}, () => ({ url: exchange }));
  if (options !== undefined) return discoverProvider(options);
  throw notExecuted(ErrorCode.FailedPrecondition, "the space has no identity provider", "use cotal console");
}

async function redeemCode({ provider, verifier, nonce }: Attempt, state: string, callback: URL): Promise<Tokens> {
  const { host, config, options } = provider;
  const checks = { pkceCodeVerifier: verifier, expectedState: state, expectedNonce: nonce, idTokenExpected: true };
  const secrets = [verifier, options.clientSecret ?? "", callback.searchParams.get("code") ?? ""];
  return tokensOf(host, await callProvider(host, () => oidc.authorizationCodeGrant(config, callback, checks), secrets));
}

/** Returns a source of ID tokens. The SDK never calls it concurrently, so a rotating refresh token is used once. */
function renewing({ host, config }: Provider, first: Tokens): () => Promise<string> {
  let tokens = first;
  return async () => {
    const { idToken, refreshToken } = tokens;
    if (refreshToken === undefined || !isDue(idToken, 0)) return idToken;
    const response = await oidc.refreshTokenGrant(config, refreshToken).catch((thrown: unknown) => {
      throw isInvalidGrant(thrown) ? signedOutError() : toProviderError(host, thrown, [refreshToken]);
    });
    tokens = { refreshToken, ...tokensOf(host, response) };
    return tokens.idToken;
  };
}
