/** Provides the bearer token for an A2A server, from a file or by OAuth's client credentials grant. */
import { isObject, parseJson } from "../../../../../shared/core/contract/json.ts";
import { readTextFile } from "../../../../../shared/core/text-file.ts";
import type { A2aServer, OAuthClient } from "../../../../../shared/agents/programs/a2a-server.ts";
import { ServerOutage, type TokenSource } from "./http.ts";

const MAX_TOKEN_BYTES = 64 * 1024;
const TOKEN = /^[\x21-\x7e]+$/;
const REQUEST_SECONDS = 10;
/** The part of a token's lifetime after which it is replaced. */
const RENEW_AFTER = 0.8;
/** A server that refuses every token must not cause a flood of requests to the token endpoint. */
const MIN_RENEWAL_INTERVAL_MS = 10_000;

type Grant = { readonly token: string; readonly renewAt: number };

/** `hide` is told of each token, to keep it out of the transcript and of errors. */
export function tokenSourceOf(server: A2aServer, hide: (secret: string) => void): TokenSource | undefined {
  const { bearerTokenFile, oauthClient } = server;
  const obtain = oauthClient ? grantedTokens(oauthClient) : bearerTokenFile && (() => readToken(bearerTokenFile));
  if (!obtain) return undefined;
  return async (refused) => {
    try {
      const token = await obtain(refused);
      // The error of `fetch` would quote the value.
      if (!TOKEN.test(token)) throw new Error("the token is empty or has an invalid character");
      hide(token);
      return token;
    } catch (error) {
      throw new ServerOutage(`Cotal has no token for it: ${(error as Error).message}`, "auth", false);
    }
  };
}

const readToken = (path: string): string => readTextFile(path, MAX_TOKEN_BYTES).trim();

function grantedTokens(client: OAuthClient): TokenSource {
  let grant: Grant | undefined;
  let pending: Promise<Grant> | undefined;
  let refusedAt = -Infinity;
  return async (refused) => {
    if (refused !== undefined && refused === grant?.token && Date.now() - refusedAt >= MIN_RENEWAL_INTERVAL_MS) {
      refusedAt = Date.now();
      grant = undefined;
    }
    if (grant === undefined || Date.now() >= grant.renewAt)
      grant = await (pending ??= requestGrant(client).finally(() => (pending = undefined)));
    return grant.token;
  };
}

/** The library validates every field of a reply. It would refuse an `id_token`, because a persona names no issuer. */
async function withOnlyAccessToken(response: Response): Promise<Response> {
  if (response.status !== 200) return response;
  const reply = parseJson(await response.text());
  if (!isObject(reply)) return Response.json({ error: "its reply is not a JSON object" }, { status: 400 });
  const { access_token: token, token_type: type, expires_in: seconds } = reply;
  return Response.json({ access_token: token, token_type: type ?? "Bearer", expires_in: seconds ?? undefined });
}

async function requestGrant(client: OAuthClient): Promise<Grant> {
  const { tokenUrl, clientId, clientSecret, sendSecretIn, parameters } = client;
  const oauth = await import("openid-client");
  const { origin, protocol } = new URL(tokenUrl);
  const authenticate = sendSecretIn === "body" ? oauth.ClientSecretPost : oauth.ClientSecretBasic;
  const server = { issuer: origin, token_endpoint: tokenUrl };
  const config = new oauth.Configuration(server, clientId, undefined, authenticate(clientSecret));
  config.timeout = REQUEST_SECONDS;
  config[oauth.customFetch] = async (url, init) => withOnlyAccessToken(await fetch(url, init as RequestInit));
  if (protocol === "http:") oauth.allowInsecureRequests(config);
  try {
    const { access_token: token, expires_in: seconds = Infinity } = await oauth.clientCredentialsGrant(
      config,
      parameters,
    );
    return { token, renewAt: Date.now() + seconds * 1000 * RENEW_AFTER };
  } catch (error) {
    // An error's description is left out, because it can repeat the request.
    const why = error instanceof oauth.ResponseBodyError ? error.error : (error as Error).message;
    throw new Error(`the request to ${origin} failed (${why})`, { cause: error });
  }
}
