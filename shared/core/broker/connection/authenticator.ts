/**
 * Builds the authenticator that nats.js calls on every connection attempt.
 *
 * Invariants
 * 1. The credential source is read on every attempt, so a reconnect picks up a renewed credential.
 * 2. It never throws, because that would permanently stop the nats.js reconnect loop. If the source fails, the error is
 *    recorded and the attempt presents a credential that no server accepts.
 * 3. Secrets are not retained or logged. Only the size of the CONNECT line is recorded.
 */
import type { Auth } from "@nats-io/transport-node";

export type Authenticator =
  /** A user JWT. `sign` signs the server's nonce, and `token` is passed to the auth callout. */
  | {
      readonly jwt: () => string;
      /** Omitted for a bearer JWT, such as the callout's sentinel. */
      readonly sign?: (nonce: Uint8Array) => Uint8Array;
      readonly token?: () => string;
      /** When a login made now would expire, in Unix seconds. If that moves later, the connection is handed over. */
      readonly expires?: () => number | undefined;
    }
  | { readonly token: () => string }
  | { readonly user: string; readonly pass: () => string };

export type TrackedAuthenticator = {
  readonly authenticate: (nonce?: string) => Auth;
  /** Number of CONNECT lines built so far. If it rose during an attempt, that attempt got as far as logging in. */
  readonly count: () => number;
  readonly sinceLoginMs: () => number;
  /** Size of the last CONNECT line, in bytes. */
  readonly connectBytes: () => number;
  /** The error thrown by the source on the last attempt, if any. */
  readonly failure: () => unknown;
  /** When the credential of the last attempt expires, in Unix seconds, if the source says so. */
  readonly presentedExpiry: () => number | undefined;
  /** The same for the credential that the source has now. */
  readonly currentExpiry: () => number | undefined;
};

/** Sent when the source fails. Without a user name, the server could fall back to `no_auth_user`. */
const NO_CREDENTIAL = "credential-unavailable";

export function trackAuthenticator(source: Authenticator | undefined, name: string): TrackedAuthenticator {
  let count = 0;
  let bytes = 0;
  let loginAt = 0;
  let failure: unknown;
  let presentedExpiry: number | undefined;
  const currentExpiry = (): number | undefined => {
    try {
      return source !== undefined && "jwt" in source ? source.expires?.() : undefined;
    } catch {
      // The source has no usable credential. The next login reports why.
      return undefined;
    }
  };
  return {
    authenticate: (nonce) => {
      count += 1;
      loginAt = performance.now();
      failure = undefined;
      presentedExpiry = currentExpiry();
      let auth: Auth = undefined;
      try {
        auth = source === undefined ? undefined : buildAuth(source, nonce);
      } catch (thrown) {
        failure = thrown;
        auth = { user: NO_CREDENTIAL };
      }
      bytes = connectBytes(name, auth);
      return auth;
    },
    count: () => count,
    sinceLoginMs: () => performance.now() - loginAt,
    connectBytes: () => bytes,
    failure: () => failure,
    presentedExpiry: () => presentedExpiry,
    currentExpiry,
  };
}

function buildAuth(source: Authenticator, nonce: string | undefined): Auth {
  if ("user" in source) return { user: source.user, pass: source.pass() };
  if (!("jwt" in source)) return { auth_token: source.token() };
  const challenge = new TextEncoder().encode(nonce ?? "");
  return {
    jwt: source.jwt(),
    ...(source.sign === undefined || nonce === undefined
      ? {}
      : { sig: Buffer.from(source.sign(challenge)).toString("base64url") }),
    ...(source.token === undefined ? {} : { auth_token: source.token() }),
  };
}

/** Length of the CONNECT line that nats.js sends, give or take a few bytes for its version string. */
export function connectBytes(name: string, auth?: Auth): number {
  const fixed = { protocol: 1, version: "0.0.0", lang: "nats.js", verbose: false, pedantic: false };
  const line = `CONNECT ${JSON.stringify({ ...fixed, headers: true, no_responders: true, name, ...auth })}`;
  return Buffer.byteLength(line);
}
