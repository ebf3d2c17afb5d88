/**
 * Builds credentials for the signed-in user (§10): finds the space's token exchange and supplies an ID token.
 *
 * A local auth service writes its address and access secret to a file in the state directory. Both change when it
 * restarts, so that file is read again for every token request, as is the login file.
 */
import { existsSync, readFileSync } from "node:fs";
import {
  UNREACHABLE_DETAIL,
  type ExchangeAt,
  type ExchangedBearer,
  requestBearer,
  post,
  exchangeResponseError,
  lacksRoute,
} from "../../identity/client/exchange.ts";
import type { UserCredentials } from "../../identity/client/identity.ts";
import { CotalError, ErrorCode, Outcome, notExecuted } from "../../core/contract/errors.ts";
import { type AskedView, DevToken, ExchangePath, LocalExchangeFile } from "../../identity/contract/exchange.ts";
import type { AuthMode } from "../../core/contract/space-settings.ts";
import { trustPaths } from "../../identity/keys/folder.ts";
import { storedAuthMode } from "../../identity/keys/space-file.ts";
import { wakeSpace } from "../wake.ts";
import { launcherPaths } from "../state-folder.ts";
import {
  type Login,
  type LoginLocation,
  type SignedIn,
  currentToken,
  exchangeUrl,
  hasLogin,
  readLogin,
  idTokenTimes,
} from "./login-file.ts";
import { addSpaceAdvice, deploymentOf, setupCommand } from "../../core/keys/deployment.ts";
import { profileOf } from "../../identity/contract/profile.ts";
import { parseJson } from "../../core/contract/json.ts";
import { PERSON_ACTOR } from "../../identity/contract/people.ts";

/** The actor used when `--as` is omitted (§10). */
export const OWN_ACTOR = PERSON_ACTOR;

const REQUEST_TIMEOUT_MS = 10_000;

/** Whether the space uses sign-in. */
export function isUserSpace(location: LoginLocation): boolean {
  return isOwnSpace(location) || hasLogin(location);
}

/** Whether the space uses sign-in and is hosted from this state directory, which then contains its sentinel JWT. */
export function isOwnSpace({ state, space }: LoginLocation): boolean {
  return existsSync(trustPaths(state).sentinel(space));
}

/** Credentials for one of the signed-in user's actors, optionally with a view (§10). */
export function userCredentials(location: LoginLocation, actor: string, asks: AskedView = {}): UserCredentials {
  return {
    kind: "user",
    space: location.space,
    actor,
    // An unattended service still needs the address after a sign-out.
    exchange: () => exchangeAt(location, exchangeUrl(readLogin(location))),
    idToken: () => idTokenOf(location, loginOf(location)),
    asks,
  };
}

/** Performs one token exchange without connecting to the broker, to learn the user's identity. */
export async function exchangeOnce(
  location: LoginLocation,
  actor: string,
  login = loginOf(location),
): Promise<ExchangedBearer> {
  const idToken = await idTokenOf(location, login);
  const { space } = location;
  return requestBearer(exchangeOf(location, login), { space, idToken, actor }, AbortSignal.timeout(REQUEST_TIMEOUT_MS));
}

export async function signedInOwner(location: LoginLocation): Promise<string> {
  return (await exchangeOnce(location, OWN_ACTOR)).owner;
}

/** The signed-in person as the author of a commit, if their ID token has an email address. */
export async function signedInAuthor(location: LoginLocation): Promise<{ name: string; email: string } | undefined> {
  const login = loginOf(location);
  return login.kind === "dev" ? undefined : authorOfIdToken(await idTokenOf(location, login));
}

export function authorOfIdToken(token: string): { name: string; email: string } | undefined {
  const [, claims = ""] = token.split(".");
  const { fullName, username, email } = profileOf(parseJson(Buffer.from(claims, "base64url")));
  return email === undefined ? undefined : { name: fullName ?? username ?? email, email };
}

/** The value of `--owner` that means the signed-in user. */
export const ME = "me";

/** Resolves an `--owner` that may also be a label. In a space without sign-in, `me` is a label like any other. */
export async function ownerOrLabel(location: LoginLocation, text: string): Promise<string> {
  return text === ME && isUserSpace(location) ? signedInOwner(location) : text;
}

/** Returns the current sign-in. Defaults to the development issuer, so local use needs no login. */
export function loginOf(location: LoginLocation): SignedIn {
  const login = readLogin(location) ?? { v: 1, kind: "dev" };
  if (login.kind !== "out") return login;
  throw notExecuted(ErrorCode.Unauthenticated, `you are not signed in to ${location.space}`, "sign in: cotal login");
}

function exchangeOf(location: LoginLocation, login: Login): ExchangeAt {
  return exchangeAt(location, exchangeUrl(login));
}

export function exchangeAt(location: LoginLocation, url: string | undefined): ExchangeAt {
  return url === undefined ? readLocalExchange(location) : { url };
}

/** Reads the address and access secret (`capability`) that the local auth service wrote when it started. */
function readLocalExchange({ state, space }: LoginLocation): ExchangeAt {
  const path = launcherPaths(state).exchangeFile(space);
  let text: string;
  try {
    text = readFileSync(path, "utf8");
  } catch (cause) {
    throw new CotalError(ErrorCode.Unavailable, `the auth service for space ${space} is not running on this machine`, {
      outcome: Outcome.NotExecuted,
      next:
        addSpaceAdvice({ state, space }) ??
        "start the space with cotal up, or sign in to a remote space with cotal login --exchange URL",
      details: [{ kind: UNREACHABLE_DETAIL }],
      cause,
    });
  }
  try {
    const { url, capability } = LocalExchangeFile.parse(JSON.parse(text));
    return { url, capability };
  } catch {
    // Omit the cause, which may quote the access secret.
    throw new CotalError(ErrorCode.FailedPrecondition, `${path} does not contain a valid exchange address`, {
      outcome: Outcome.NotExecuted,
      next:
        deploymentOf(state) === "local"
          ? "restart the space: cotal down, then cotal up"
          : `write it again with ${setupCommand(state)}`,
    });
  }
}

/** Throws unless the local exchange works. A 404 only means no development issuer. Skips a remote exchange. */
export async function checkLocalExchange(location: LoginLocation): Promise<void> {
  if (exchangeUrl(readLogin(location)) !== undefined) return;
  await wakeSpace(location);
  const exchange = readLocalExchange(location);
  const response = await requestDevToken(exchange);
  const { status, retryAfter, body } = response;
  if (status !== 200 && !lacksRoute(response))
    throw exchangeResponseError(status, retryAfter, body, [exchange.capability]);
}

function requestDevToken(exchange: ExchangeAt) {
  return post(exchange, ExchangePath.DevToken, {}, [exchange.capability], AbortSignal.timeout(REQUEST_TIMEOUT_MS));
}

async function idTokenOf(location: LoginLocation, login: SignedIn): Promise<string> {
  // Every exchange starts here, also those with which a connected program renews its sign-in.
  if (exchangeUrl(login) === undefined) await wakeSpace(location);
  if (login.kind === "token") return requireUnexpired(currentToken(login));
  if (login.kind === "provider") {
    // Imported on demand, because most commands do not need the OIDC libraries.
    const { freshIdToken } = await import("./oidc/renew.ts");
    return freshIdToken(location, login);
  }
  const exchange = readLocalExchange(location);
  const response = await requestDevToken(exchange);
  const { status, retryAfter, body } = response;
  if (lacksRoute(response)) {
    throw new CotalError(ErrorCode.Unauthenticated, `space ${location.space} has no development issuer`, {
      outcome: Outcome.NotExecuted,
      next: "sign in at its identity provider: cotal login",
    });
  }
  const parsed = DevToken.safeParse(body);
  if (status !== 200 || !parsed.success) throw exchangeResponseError(status, retryAfter, body, [exchange.capability]);
  return parsed.data.idToken;
}

/** Returns the token, or throws if it is known to have expired. */
function requireUnexpired(idToken: string): string {
  const { expires } = idTokenTimes(idToken);
  if (expires === undefined || expires * 1000 > Date.now()) return idToken;
  throw new CotalError(ErrorCode.Unauthenticated, `your sign-in expired at ${new Date(expires * 1000).toISOString()}`, {
    outcome: Outcome.NotExecuted,
    next: "sign in again: cotal login",
  });
}

export function noSignInError({ state, space }: LoginLocation): CotalError {
  const isStatic = storedAuthMode(state, space) === "static";
  const [message, next] = isStatic
    ? [
        `space ${space} uses credential files instead of sign-in`,
        "create a credential with cotal mint, or revoke one with cotal deprovision",
      ]
    : [
        `sign-in is not set up for space ${space} in this state directory`,
        addSpaceAdvice({ state, space }) ??
          "pass --exchange URL for a remote space, or start your own with cotal up --auth user",
      ];
  return notExecuted(ErrorCode.FailedPrecondition, message, next);
}

/** Throws if the space is known to be open or static. For commands that require sign-in. */
export function assertUsesSignIn(location: LoginLocation & { readonly auth?: AuthMode }): void {
  if (
    !isUserSpace(location) &&
    (location.auth === "open" || storedAuthMode(location.state, location.space) === "static")
  )
    throw noSignInError(location);
}
