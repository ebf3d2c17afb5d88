/**
 * Resolves the identity of a signed-in user or managed agent through the token exchange (§2, §10).
 *
 * Invariants
 * 1. The owner, actor and lifecycle come from the exchange; the client generates only its inbox nonce. These values are
 *    for display and addressing. The broker enforces the grant.
 * 2. At most one `idToken` call runs at a time, however long it takes.
 */
import { z } from "zod";
import { type Authenticator, type ConnectOptions, waitForCredential } from "../../core/broker/connection/connect.ts";
import { parseJson } from "../../core/contract/json.ts";
import { CotalError, ErrorCode, Outcome, notExecuted } from "../../core/contract/errors.ts";
import { type RandomBytes, connId, dotForm, generateNonce, principal } from "../../core/contract/principals.ts";
import { inboxPrefix } from "../../core/contract/broker-subjects.ts";
import { spaceToken } from "../../core/contract/subjects.ts";
import { type BearerSource, createBearerSource } from "./bearer-source.ts";
import type { AskedView, ExchangeAuthentication } from "../contract/exchange.ts";
import { agentSecret } from "./agent-secret.ts";
import { type ExchangedBearer, requestBearer } from "./exchange.ts";
import {
  type AgentCredentials,
  type BearerCredentials,
  type Identity,
  type IdentityOptions,
  type UserCredentials,
  validateIdentity,
  identityMismatchError,
  resolveIdentity,
} from "./identity.ts";

export type Waiting = Pick<ConnectOptions, "reconnect" | "signal" | "onStatus">;

/** Resolves any kind of credentials. If the result has a credential provider, the caller must close it. */
export async function openIdentity(
  options: IdentityOptions,
  random: RandomBytes,
  waitOptions: Waiting,
): Promise<Identity> {
  const credentials = chooseSignIn(options);
  if (credentials.kind === "static" || credentials.kind === "open") {
    return resolveIdentity({ ...options, credentials }, random);
  }
  const space = resolveSpace(options, credentials);
  // Validates the actor name. The owner is a placeholder until the exchange responds.
  const { actor } = principal("local", credentials.actor);
  const source = createBearerSource({ fetch: fetcher({ ...credentials, actor }, space) });
  try {
    await waitForCredential(source, { ...waitOptions, name: actor });
    return validateIdentity(identityOf(source, space, generateNonce(random), options), options);
  } catch (thrown) {
    source.close();
    throw thrown;
  }
}

export function chooseSignIn({ credentials, space }: IdentityOptions): IdentityOptions["credentials"] {
  if (credentials.kind !== "user" || credentials.alternative === undefined) return credentials;
  const { exchange, idToken, space: other } = credentials.alternative;
  return other === space ? { ...credentials, exchange, idToken, space } : credentials;
}

export function resolveSpace(options: IdentityOptions, credentials: Pick<UserCredentials, "space">): string {
  const space = spaceToken(credentials.space);
  if (options.space === undefined || spaceToken(options.space) === space) return space;
  throw identityMismatchError(
    `the sign-in is for space ${space}, but the space option is ${options.space}`,
    "omit the space option, or sign in to that space",
  );
}

function identityOf(source: BearerSource, space: string, nonce: string, options: IdentityOptions): Identity {
  const { owner, actor, lifecycleUid: uid, bearer, grant } = source.current();
  const me = principal(owner, actor);
  return {
    mode: "auth",
    space,
    principal: me,
    id: dotForm(me),
    uid,
    name: options.name ?? displayName(bearer) ?? actor,
    ...(options.role === undefined ? {} : { role: options.role }),
    grantedRole: grant?.role,
    inboxPrefix: inboxPrefix(uid, nonce),
    connectionName: connId(uid, nonce),
    authenticator: bearerAuthenticator(source),
    credentialProvider: source,
  };
}

/** The sentinel and bearer of one connection attempt must come from the same exchange response. */
function bearerAuthenticator(source: BearerSource): Authenticator {
  let current: ExchangedBearer | undefined;
  return {
    jwt: () => {
      current = source.current();
      return current.sentinel;
    },
    token: () => (current ?? source.current()).bearer,
    expires: () => source.current().expiresAt,
  };
}

const NameClaim = z.object({ act: z.object({ name: z.string() }) });

/** Reads the display name from the bearer without verifying it. */
export function displayName(bearer: string): string | undefined {
  const claims = parseJson(Buffer.from(bearer.split(".")[1] ?? "", "base64url"));
  return NameClaim.safeParse(claims).data?.act.name;
}

/** Returns a function that fetches a bearer. It resolves the address each time, because a restart can change it. */
function fetcher(
  credentials: UserCredentials | AgentCredentials | BearerCredentials,
  space: string,
): BearerCredentials["fetch"] {
  if (credentials.kind === "bearer") return credentials.fetch;
  const { exchange, actor } = credentials;
  const authFields = authFieldsProvider(credentials);
  return async (signal) => {
    const request = await authFields();
    const address = typeof exchange === "function" ? exchange() : exchange;
    return requestBearer(address, { space, actor, ...request }, signal);
  };
}

/** Returns a function that supplies the ID token or agent secret, together with the requested view. */
function authFieldsProvider(
  credentials: UserCredentials | AgentCredentials,
): () => Promise<ExchangeAuthentication & AskedView> {
  if (credentials.kind === "agent") {
    const { owner, asks } = credentials;
    return async () => ({ owner, secret: agentSecret(credentials), ...asks });
  }
  let pendingToken: Promise<string> | undefined;
  return async () => {
    pendingToken ??= fetchIdToken(credentials).finally(() => {
      pendingToken = undefined;
    });
    return { idToken: await pendingToken, ...credentials.asks };
  };
}

/** Calls the application's `idToken`. Errors other than `CotalError` are replaced, not wrapped. */
export async function fetchIdToken({ idToken }: Pick<UserCredentials, "idToken">): Promise<string> {
  let token: string;
  try {
    token = await idToken();
  } catch (thrown) {
    if (thrown instanceof CotalError) throw thrown;
    // Omit the cause, which may contain secrets.
    throw new CotalError(ErrorCode.Unavailable, "cannot get an ID token", {
      outcome: Outcome.NotExecuted,
      next: "sign in again (cotal login), or check your idToken function",
    });
  }
  if (typeof token === "string" && token !== "") return token;
  throw notExecuted(ErrorCode.Unauthenticated, "the idToken function returned no token", "sign in (cotal login)");
}
