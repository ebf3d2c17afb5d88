/**
 * Credential types, and the session identity for static credentials and open spaces. Identities that need the token
 * exchange are resolved in `user-identity.ts`.
 *
 * Invariants
 * 1. A static credential determines the principal. A conflicting option fails before connecting (§2).
 * 2. The credential file is read for every connection attempt. It is rejected if its identity has changed, because the
 *    session's consumers, subjects and inbox belong to the original one.
 * 3. The nkey only authenticates the connection. The inbox prefix is derived from the lifecycle UID.
 */
import type { Authenticator, ConnectOptions } from "../../core/broker/connection/connect.ts";
import { type CotalError, ErrorCode, badRequest, notExecuted } from "../../core/contract/errors.ts";
import {
  OPEN_OWNER,
  type Principal,
  type RandomBytes,
  dotForm,
  generateLifecycleUid,
  generateNonce,
  isLifecycleUid,
  principal,
  checkName,
} from "../../core/contract/principals.ts";
import { inboxOf, inboxPrefix } from "../../core/contract/broker-subjects.ts";
import { isStrict } from "../../core/strict.ts";
import { spaceToken } from "../../core/contract/subjects.ts";
import { roleDurable } from "../../core/contract/names.ts";
import type { LinkSecret } from "../contract/join-link.ts";
import type { CredentialProvider } from "../../core/broker/connection/credential-provider.ts";
import type { AgentView, AskedView } from "../contract/exchange.ts";
import { type Credential, parseCreds, readCredsFile } from "../keys/creds.ts";
import type { AgentSecret } from "./agent-secret.ts";
import type { ExchangeAt, ExchangedBearer } from "./exchange.ts";
import { subscribeSubjects } from "../keys/user-jwt.ts";

/** Credentials that need no sign-in. */
export type LocalCredentials =
  /** A credential created by `cotal mint`, as a file path or as the file's content. */
  | { readonly kind: "static"; readonly file: string }
  | { readonly kind: "static"; readonly text: string }
  /**
   * For an open space, where identities are not verified. Save `uid` and pass it again to keep your inbox across
   * restarts. Without it, the session starts with a new, empty inbox.
   */
  | { readonly kind: "open"; readonly actor: string; readonly uid?: string; readonly secret?: LinkSecret };

/** Credentials of a signed-in user. The SDK exchanges the ID token for short-lived bearer tokens (§10). */
export type UserCredentials = {
  readonly kind: "user";
  /** The token exchange's address. A function is called before every request. */
  readonly exchange: ExchangeAt | (() => ExchangeAt);
  /** Returns an ID token from the space's identity provider. Called for every exchange, so it can renew the token. */
  readonly idToken: () => Promise<string>;
  readonly actor: string;
  readonly space: string;
  /** Requests a view: a fixed set of permissions, such as admin, that replaces the agent's usual ones (§10). */
  readonly asks?: AskedView;
  /** A sign-in to another space, which is used instead if the session's options name that space. */
  readonly alternative?: Pick<UserCredentials, "exchange" | "idToken" | "space">;
};

/** Credentials of a managed agent, which authenticates with the secret issued to its manager (§10). */
export type AgentCredentials = {
  readonly kind: "agent";
  /** The token exchange's address. A function is called before every request. */
  readonly exchange: ExchangeAt | (() => ExchangeAt);
  /** The owner token in the agent's grant. */
  readonly owner: string;
  readonly actor: string;
  readonly space: string;
  /** Requests a view: a fixed set of permissions that replaces the agent's usual ones (§10). */
  readonly asks?: AgentView;
} & AgentSecret;

/** Credentials with a custom source of bearer tokens, such as those from `openChatSession`. */
export type BearerCredentials = {
  readonly kind: "bearer";
  readonly space: string;
  readonly actor: string;
  /** Fetches a bearer token. Called again before each token expires. */
  readonly fetch: (signal: AbortSignal) => Promise<ExchangedBearer>;
};

/** A credential file, a name in an open space, or a user's sign-in. */
export type Credentials = LocalCredentials | UserCredentials;

/** Every kind of credentials that `connect` accepts. */
export type SessionCredentials = Credentials | AgentCredentials | BearerCredentials;

export type IdentityOptions<C extends SessionCredentials = SessionCredentials> = {
  readonly credentials: C;
  readonly space?: string;
  /** The expected principal, as `owner.actor`. */
  readonly principal?: string;
  readonly name?: string;
  readonly role?: string;
};

/** `auth` covers both static spaces and spaces with sign-in. */
export type Mode = "open" | "auth";

export type Identity = {
  readonly mode: Mode;
  readonly space: string;
  readonly principal: Principal;
  /** The principal as `owner.actor`. */
  readonly id: string;
  /** The lifecycle UID. It differs for a later actor of the same name. */
  readonly uid: string;
  readonly name: string;
  readonly role?: string;
  /** The role in the actor's grant when it signed in. The session takes its requests only if `role` is set. */
  readonly grantedRole?: string | undefined;
  readonly inboxPrefix: string;
  readonly authenticator?: Authenticator;
  /** Fetches bearer tokens. The connection takes ownership and closes it. */
  readonly credentialProvider?: CredentialProvider;
  /** The connection name that the auth callout requires. */
  readonly connectionName?: string;
  /** Channels that the credential may read, for display only. `undefined` in an open space. */
  readonly allowSubscribe?: readonly string[];
  readonly allowPublish?: readonly string[];
};

/** Resolves an identity that needs no network request. */
export function resolveIdentity(options: IdentityOptions<LocalCredentials>, random: RandomBytes): Identity {
  const identity =
    options.credentials.kind === "static"
      ? fromCredential(options, options.credentials)
      : fromOpenCredentials(options, options.credentials, random);
  return validateIdentity(identity, options);
}

export function validateIdentity(identity: Identity, options: Omit<IdentityOptions, "credentials">): Identity {
  if (options.principal !== undefined && options.principal !== identity.id) {
    throw identityMismatchError(
      `the credential is for ${identity.id}, but the principal option is ${options.principal}`,
      "omit the principal option, or use that principal's credential",
    );
  }
  checkName(identity.name);
  // Called only because it throws for an invalid role name.
  if (identity.role !== undefined) roleDurable(identity.role);
  return identity;
}

export function identityConnectOptions(
  identity: Identity,
): Pick<ConnectOptions, "inboxPrefix" | "name" | "authenticator" | "credentialProvider"> {
  const { inboxPrefix: prefix, id, connectionName, authenticator, credentialProvider } = identity;
  return {
    inboxPrefix: prefix,
    name: connectionName ?? id,
    ...(authenticator === undefined ? {} : { authenticator }),
    ...(credentialProvider === undefined ? {} : { credentialProvider }),
  };
}

function fromCredential(options: IdentityOptions, source: Extract<Credentials, { kind: "static" }>): Identity {
  let parsed: Credential | undefined;
  const read = (): Credential => ("file" in source ? readCredsFile(source.file) : (parsed ??= parseCreds(source.text)));
  // `view` is the identity and permissions that the credential states. It is not a view in the sense of `asks`.
  const { view, jwt } = read();
  if (options.space !== undefined && spaceToken(options.space) !== view.space) {
    throw identityMismatchError(
      `the credential is for space ${view.space}, but the space option is ${options.space}`,
      "omit the space option, or use a credential for that space",
    );
  }
  if (options.role !== undefined && options.role !== view.role) {
    throw identityMismatchError(
      view.role === undefined ? "the credential has no role" : `the credential is for the role ${view.role}`,
      "mint a credential with the role that you want to serve",
    );
  }
  // §10 names the inbox after the key. A session cannot change its inbox, so one that may outlive a renewal of its file,
  // and so of its key, uses the inbox of its lifecycle.
  const keyInbox = inboxOf(view.userKey);
  // A stored credential may permit only the inbox of its lifecycle.
  const usesKeyInbox = ("text" in source || isStrict()) && subscribeSubjects(jwt).includes(`${keyInbox}.>`);
  return {
    mode: "auth",
    space: view.space,
    principal: view.principal,
    id: dotForm(view.principal),
    uid: view.uid,
    name: options.name ?? view.name ?? view.principal.actor,
    ...(view.role === undefined ? {} : { role: view.role }),
    inboxPrefix: usesKeyInbox ? keyInbox : inboxPrefix(view.uid, view.inboxNonce),
    authenticator: reloadingAuthenticator(read, view, usesKeyInbox),
    allowSubscribe: view.allowSubscribe,
    allowPublish: view.allowPublish,
  };
}

/**
 * nats.js requests the JWT and then the signature. Both must come from the same read of the file. `connId` combines a
 * credential's lifecycle UID and inbox nonce.
 */
function reloadingAuthenticator(
  read: () => Credential,
  original: Credential["view"],
  needsSameKey: boolean,
): Authenticator {
  let current: Credential | undefined;
  return {
    jwt: () => {
      current = read();
      const { view } = current;
      if (dotForm(view.principal) !== dotForm(original.principal) || view.connId !== original.connId) {
        throw identityMismatchError(
          "the credential file now contains a different identity",
          "open a new session with it",
        );
      }
      if (needsSameKey && view.userKey !== original.userKey) {
        throw identityMismatchError(
          "the credential file now has another key, and in strict mode the session's inbox depends on its key",
          "open a new session with it",
        );
      }
      return current.jwt;
    },
    sign: (nonce) => (current ?? read()).sign(nonce),
    expires: () => read().view.expires,
  };
}

function fromOpenCredentials(
  options: IdentityOptions,
  credentials: Extract<Credentials, { kind: "open" }>,
  random: RandomBytes,
): Identity {
  const me = principal(OPEN_OWNER, credentials.actor);
  const uid = credentials.uid ?? generateLifecycleUid(random);
  if (!isLifecycleUid(uid)) throw badRequest("the uid is malformed", "use the 26-character uid from the first session");
  const space = spaceToken(options.space ?? "main");
  const authenticator = linkAuthenticator(credentials.secret);
  return {
    mode: "open",
    space,
    principal: me,
    id: dotForm(me),
    uid,
    name: options.name ?? credentials.actor,
    ...(options.role === undefined ? {} : { role: options.role }),
    inboxPrefix: inboxPrefix(uid, generateNonce(random)),
    ...(authenticator === undefined ? {} : { authenticator }),
  };
}

function linkAuthenticator(secret: LinkSecret | undefined): Authenticator | undefined {
  if (secret === undefined) return undefined;
  return secret.kind === "token" ? { token: () => secret.token } : { user: secret.user, pass: () => secret.pass };
}

export function identityMismatchError(message: string, next: string): CotalError {
  return notExecuted(ErrorCode.FailedPrecondition, message, next);
}
