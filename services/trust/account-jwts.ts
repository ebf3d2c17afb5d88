/**
 * Builds the operator JWT and the JWTs of a space's three accounts.
 *
 * - front: all clients connect here. It has no JetStream.
 * - store: holds all streams and buckets. Only daemons connect.
 * - auth: hosts the auth callout.
 *
 * Invariants
 * 1. Store exports are private. Importing one needs an activation token that the store signed for its own front account;
 *    no other account can use it.
 * 2. Only the exports in `shared/core/contract/exports.ts` reach JetStream. The system account's one export is public,
 *    and user grants control who may call it.
 * 3. The callout can place connections only in its space's front account, or in the auth account itself, which the
 *    broker always allows.
 * 4. Revocation is permanent, whatever a JWT's issue time. This makes it immune to clock skew, and keys are never
 *    reused.
 */
import { type Account, type Export, type Import, encodeAccount, encodeActivation, encodeOperator } from "@nats-io/jwt";
import { MAX_PULL_NS } from "../../shared/core/broker/consumers/durables.ts";
import { INBOX_EXPORTS, SYSTEM_EXPORT, storeExports, streamNamesExport } from "../../shared/core/contract/exports.ts";
import { apiRequests, redirected, redirectedApi } from "../../shared/messaging/contract/jetstream-api.ts";
import { badRequest } from "../../shared/core/contract/errors.ts";
import { ACCOUNT_NKEY, CURVE_NKEY, USER_NKEY } from "../../shared/core/contract/grammar.ts";
import { rolePullSubjects } from "../../shared/messaging/contract/senders.ts";
import { type SigningKey, isPublicKey, newKey } from "../../shared/core/keys/keys.ts";

/** The identity keys of the three accounts, and the provisioner's signing keys for the front and store accounts. */
export type SpaceKeys = {
  readonly front: SigningKey;
  readonly store: SigningKey;
  readonly auth: SigningKey;
  readonly frontSigner: SigningKey;
  readonly storeSigner: SigningKey;
};

export type SpaceAccountOptions = {
  /** The store account's JetStream disk limit, or -1 for the server's own. */
  readonly diskBytes: number;
  /** The front account's connection limit. */
  readonly connections: number;
  /** Identity key of the broker's system account. */
  readonly system: string;
  /** Revoked user nkeys. */
  readonly revoked: readonly string[];
  /** Absent if the space does not use the auth callout. */
  readonly callout?: CalloutAccount;
  /** Public signing keys in addition to the provisioner's, such as the auth service's. */
  readonly moreSigners?: { readonly front: readonly string[]; readonly store: readonly string[] };
};

/** The auth account's callout settings (`authorization` in its JWT). Public keys only. */
export type CalloutAccount = {
  /** Users that answer callout requests. Every other user of the auth account goes through the callout. */
  readonly users: readonly string[];
  /** The curve key that requests are encrypted to. */
  readonly xkey: string;
  /** Keys that sign callout responses, responder users and the sentinel. Defaults to the account's identity key. */
  readonly signers?: readonly string[];
};

export type SpaceAccounts = { readonly front: string; readonly store: string; readonly auth: string };

const UNLIMITED = {
  subs: -1,
  data: -1,
  payload: -1,
  imports: -1,
  exports: -1,
  wildcards: true,
  leaf: 0,
} as const;

/** NATS revokes a key's JWTs issued up to a given time. This one, the end of the year 9999, covers them all. */
const REVOKE_ALL_BEFORE = 253_402_300_799;

/**
 * Each actor needs a consumer per inbox stream. With any limit, a cluster counts a stream's consumers at each creation. But
 * without one, nats-server 2.15 allows only 1,000, unless every broker has a setting that earlier versions refuse.
 */
const MAX_CONSUMERS = 1_000_000;
const NO_JETSTREAM = { mem_storage: 0, disk_storage: 0, streams: 0, consumer: 0 } as const;

export function operatorJwt(operator: SigningKey, system: string): Promise<string> {
  return encodeOperator("cotal", operator.pair, { system_account: system });
}

/**
 * An operator JWT that only `signers` can act for. Strict signing key usage also stops every account's identity key
 * from signing users, which retires those keys without changing the accounts' IDs. The operator's own identity key
 * is generated here and discarded.
 */
export function strictOperatorJwt(signers: readonly string[], system: string): Promise<string> {
  const claims = { system_account: system, signing_keys: [...signers], strict_signing_key_usage: true };
  return encodeOperator("cotal", newKey("operator").pair, claims);
}

export function systemJwt(operator: SigningKey, system: SigningKey, ...signers: SigningKey[]): Promise<string> {
  return encodeAccount(
    "SYS",
    system.pair,
    {
      limits: { ...UNLIMITED, conn: -1, ...NO_JETSTREAM },
      exports: [{ ...SYSTEM_EXPORT, type: "service", response_type: "Stream" }],
      signing_keys: signers.map(({ publicKey }) => publicKey),
    },
    { signer: operator.pair },
  );
}

export async function spaceAccounts(
  operator: SigningKey,
  space: string,
  keys: SpaceKeys,
  options: SpaceAccountOptions,
): Promise<SpaceAccounts> {
  const exports = exportsOf(space);
  // Several clients may use each of these subjects, so only the broker can tell who did. `share` makes it add the
  // client's identity to each request.
  const shared = [...rolePullSubjects(space), apiRequests(space)];
  const names = streamNamesExport(space);
  const systemImport: Import = {
    ...SYSTEM_EXPORT,
    local_subject: SYSTEM_EXPORT.subject,
    type: "service",
    account: options.system,
  };
  const imports: Import[] = await Promise.all(
    exports.map(async ({ name, subject, type }) => ({
      name,
      subject,
      type,
      account: keys.store.publicKey,
      ...(type === "service" && {
        local_subject: name === names.name ? names.localSubject : subject,
        share: shared.includes(subject),
      }),
      token: await encodeActivation(
        name,
        keys.front.publicKey,
        keys.store.publicKey,
        type,
        { subject },
        { signer: keys.storeSigner.pair },
      ),
    })),
  );
  const base = { ...UNLIMITED, conn: -1 };
  const signingOptions = { signer: operator.pair };
  const revocations = { revocations: Object.fromEntries(options.revoked.map((user) => [user, REVOKE_ALL_BEFORE])) };
  const [front, store, auth] = await Promise.all([
    encodeAccount(
      `${space}.front`,
      keys.front.pair,
      {
        limits: { ...base, conn: options.connections, ...NO_JETSTREAM },
        imports: [...imports, systemImport],
        ...redirects(space),
        signing_keys: [keys.frontSigner.publicKey, ...(options.moreSigners?.front ?? [])],
        ...revocations,
      },
      signingOptions,
    ),
    encodeAccount(
      `${space}.store`,
      keys.store.pair,
      {
        limits: { ...base, mem_storage: 0, disk_storage: options.diskBytes, streams: -1, consumer: MAX_CONSUMERS },
        exports,
        imports: [systemImport],
        signing_keys: [keys.storeSigner.publicKey, ...(options.moreSigners?.store ?? [])],
        ...revocations,
      },
      signingOptions,
    ),
    encodeAccount(
      `${space}.auth`,
      keys.auth.pair,
      { limits: { ...base, ...NO_JETSTREAM }, ...calloutClaims(options.callout, keys.front.publicKey) },
      signingOptions,
    ),
  ]);
  return { front, store, auth };
}

/** Replaces the JWT of a removed space's account, which the resolver cannot delete. It admits nobody. */
export function disabledAccount(operator: SigningKey, account: SigningKey, name: string): Promise<string> {
  const claims = { limits: { ...UNLIMITED, conn: 0, ...NO_JETSTREAM }, revocations: { "*": REVOKE_ALL_BEFORE } };
  return encodeAccount(name, account.pair, claims, { signer: operator.pair });
}

/** The broker keeps a route for the replies to each request. It drops one that is unused for 1 to 2 times this long. */
const ROUTE_NS = { pull: MAX_PULL_NS + 5e9, unanswered: 1e9 };

function exportsOf(space: string): Export[] {
  const service = { type: "service", token_req: true, response_type: "Singleton" } as const;
  const names = streamNamesExport(space);
  return [
    ...storeExports(space).map(({ name, subject, isBatched }): Export => {
      const batched = { response_type: "Stream", response_threshold: ROUTE_NS.pull } as const;
      return { name, subject, ...service, ...(isBatched === true && batched) };
    }),
    { name: names.name, subject: names.subject, ...service },
    // This copy of each request only identifies its sender. The delivery service answers in the front account.
    { name: "api-senders", subject: apiRequests(space), ...service, response_threshold: ROUTE_NS.unanswered },
    ...INBOX_EXPORTS.map((subject, n): Export => ({ name: `inbox-${n}`, subject, type: "stream", token_req: true })),
  ];
}

/** The library's account type lacks `mappings`. */
function redirects(space: string): object {
  const entries = redirectedApi(space).map((subject) => [
    subject,
    [{ subject: redirected(space, subject), weight: 100 }],
  ]);
  return { mappings: Object.fromEntries(entries) as unknown };
}

function calloutClaims(callout: CalloutAccount | undefined, front: string): Partial<Account> {
  if (callout === undefined) return {};
  const { users, xkey, signers = [] } = callout;
  const invalid =
    users.length === 0 ||
    !users.every((user) => isPublicKey(USER_NKEY, user)) ||
    !signers.every((signer) => isPublicKey(ACCOUNT_NKEY, signer)) ||
    !isPublicKey(CURVE_NKEY, xkey);
  // Without a user the broker skips the callout and admits the sentinel. Without a curve key it sends requests
  // unencrypted.
  if (invalid)
    throw badRequest("a callout needs valid public keys for at least one user, its curve key and each signer");
  return {
    authorization: { auth_users: [...users], allowed_accounts: [front], xkey },
    ...(signers.length === 0 ? {} : { signing_keys: [...signers] }),
  };
}
