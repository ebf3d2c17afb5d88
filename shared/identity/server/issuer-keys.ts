/**
 * Fetches and caches the identity provider's signing keys (JWKS).
 *
 * Invariants
 * 1. Keys are fetched again when they are `REFRESH_MS` old or a token has an unknown key ID, but at most once per
 *    `COOLDOWN_MS`.
 * 2. While fetches fail, cached keys are used until they are `maxKeyAgeMs` old. That is also how long a key that the
 *    provider has withdrawn can still be accepted.
 */
import { type JSONWebKeySet, type JWTVerifyGetKey, createLocalJWKSet, errors } from "jose";
import { z } from "zod";
import { fetchBounded } from "../../core/fetch.ts";
import { badRequest } from "../../core/contract/errors.ts";

export const DEFAULT_MAX_KEY_AGE_SECONDS = 86_400;
const REFRESH_MS = 600_000;
const COOLDOWN_MS = 10_000;
const FETCH_TIMEOUT_MS = 5_000;
const MAX_DOCUMENT_BYTES = 256 * 1024;

export type IssuerKeyOptions = {
  readonly issuer: string;
  /** JWKS URL. Defaults to the one in the issuer's discovery document. */
  readonly jwks?: string;
  readonly maxKeyAgeMs?: number;
  /** Called after each fetch, with the error if it failed. */
  readonly onFetch?: (error?: unknown) => void;
  /** Epoch milliseconds. */
  readonly now: () => number;
};

/** The discovery document names an issuer other than the configured one. */
export class IssuerMismatchError extends Error {}

export function issuerKeys(options: IssuerKeyOptions): JWTVerifyGetKey {
  const { issuer, now, onFetch, maxKeyAgeMs = DEFAULT_MAX_KEY_AGE_SECONDS * 1000 } = options;
  let address = options.jwks;
  let keys: JWTVerifyGetKey | undefined;
  let [fetchedAt, triedAt] = [-Infinity, -Infinity];
  let failure: Error | undefined;
  let pending: Promise<void> | undefined;
  // Absolute, so that setting the clock back does not extend a wait by that much.
  const since = (time: number): number => Math.abs(now() - time);

  const load = async (): Promise<void> => {
    try {
      address ??= await discover(issuer);
      keys = createLocalJWKSet((await fetchJson(address)) as JSONWebKeySet);
      [fetchedAt, failure] = [now(), undefined];
    } catch (error) {
      failure = error as Error;
    }
    [triedAt, pending] = [now(), undefined];
    onFetch?.(failure);
  };
  /** Returns `undefined` during the cooldown. */
  const refresh = (): Promise<void> | undefined => (since(triedAt) < COOLDOWN_MS ? undefined : (pending ??= load()));

  return async (header, token) => {
    if (since(fetchedAt) >= REFRESH_MS) {
      const refreshing = refresh();
      // During a known outage, sign-ins do not wait for each retry to time out.
      if (failure === undefined || since(fetchedAt) >= maxKeyAgeMs) await refreshing;
    }
    if (keys === undefined || since(fetchedAt) >= maxKeyAgeMs) throw failure ?? new Error("the keys have expired");
    try {
      return await keys(header, token);
    } catch (error) {
      const refreshing = error instanceof errors.JWKSNoMatchingKey ? refresh() : undefined;
      if (refreshing === undefined) throw error;
      await refreshing;
      if (failure !== undefined) throw failure;
      return keys(header, token);
    }
  };
}

const Discovery = z.object({ issuer: z.string().max(512), jwks_uri: z.string() });

async function discover(issuer: string): Promise<string> {
  const document = Discovery.parse(await fetchJson(`${issuer.replace(/\/$/, "")}/.well-known/openid-configuration`));
  // Prevents issuer mix-up attacks.
  if (document.issuer !== issuer) {
    throw new IssuerMismatchError(`COTAL_IDP_ISSUER is ${issuer}, but the provider's issuer is ${document.issuer}`);
  }
  checkAddress(document.jwks_uri);
  return document.jwks_uri;
}

async function fetchJson(address: string): Promise<unknown> {
  const signal = AbortSignal.timeout(FETCH_TIMEOUT_MS);
  const init = { redirect: "error", signal, headers: { accept: "application/json" } } as const;
  const response = await fetchBounded(new URL(address), init, MAX_DOCUMENT_BYTES);
  if (!response.ok) throw new Error(`the identity provider answered with status ${response.status}`);
  return response.json();
}

const LOOPBACK: ReadonlySet<string> = new Set(["127.0.0.1", "localhost", "[::1]"]);

/** Requires HTTPS except on loopback, because keys fetched over plain HTTP could be forged. */
export function checkAddress(address: string): void {
  const url = URL.canParse(address) ? new URL(address) : undefined;
  const safe = url?.protocol === "https:" || (url?.protocol === "http:" && LOOPBACK.has(url.hostname));
  if (!safe)
    throw badRequest(
      "the identity provider's URL must start with https://",
      "use an https:// URL for COTAL_IDP_ISSUER and COTAL_IDP_JWKS; http:// is allowed only on loopback",
    );
}
