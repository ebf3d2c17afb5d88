/**
 * Admits a client that has no bearer token: an endpoint instance, a side of an attach session, or a handle's holder. It
 * presents a sentinel, and signs the broker's challenge with a key that the ledger has recorded.
 *
 * Invariants
 * 1. The sentinel grants nothing. The signature is verified here, because the broker leaves that to the callout.
 * 2. Permissions come from the ledger at every connect, and are computed again just before the response.
 * 3. An attempt whose sentinel was signed by `sentinelSigner` is rate-limited by the client's key, so that a replaced
 *    process cannot use up its successor's allowance. Any other attempt counts against its network address.
 */
import { z } from "zod";
import type { BuiltProfile } from "../../../shared/profiles/matrix.ts";
import { Account } from "../../../shared/core/contract/permission-row.ts";
import type { LedgerStore } from "../../../shared/identity/server/store.ts";
import { CotalError, ErrorCode } from "../../../shared/core/contract/errors.ts";
import { ACCOUNT_NKEY, LIFECYCLE_UID, USER_NKEY } from "../../../shared/core/contract/grammar.ts";
import type { Principal } from "../../../shared/core/contract/principals.ts";
import { NatkeyRow, actorKey } from "../../../shared/identity/rows/actors.ts";
import type { CalloutRequest } from "./callout-messages.ts";
import { type MintRequest, mintUser } from "../../../shared/profiles/jwt.ts";
import { verifyNative } from "../../../shared/core/keys/keys.ts";
import { verifiedClaims } from "../../../shared/core/keys/nats-jwt.ts";
import { MAX_SENTINEL_BYTES } from "../../../shared/identity/keys/sentinel.ts";
import { type AdmissionOptions, type Verdict, denialOf } from "./admission.ts";
import { denials } from "./denials.ts";

export type KeyAdmissionOptions = AdmissionOptions & {
  readonly ledger: LedgerStore;
  /** The public key that signs sentinels now. */
  readonly sentinelSigner: string;
};

/** What a sentinel says about its client. Only possession of `userKey` has been verified. */
export type ClaimedIdentity = {
  readonly profile: string;
  readonly owner: string;
  /** The `uid:` tag: an instance's ID or, for an attach session or a handle, the holder's lifecycle UID. */
  readonly instanceId: string;
  readonly userKey: string;
  /** The public key that signed the sentinel. */
  readonly issuer: string;
};

const SentinelClaims = z.object({
  sub: z.string().regex(USER_NKEY),
  nats: z.object({ tags: z.array(z.string()) }),
});

/** What the ledger allows a key to do. */
export type KeyLogin = {
  readonly jwt: Pick<MintRequest<BuiltProfile>, "profile" | "scope" | "limits" | "name" | "listedAs">;
  /** Unix seconds. */
  readonly expires: number;
  readonly principal: Principal;
  /** Whom the connection is recorded under. */
  readonly evidence: Pick<NatkeyRow, "owner" | "actor" | "lifecycleUid" | "credentialId" | "connId">;
};

/** Throws unless the key may connect now. */
export type ResolveLogin = (options: KeyAdmissionOptions, claimed: ClaimedIdentity) => Promise<KeyLogin>;

/** Returns `undefined` unless the client presents a sentinel that names a key, and holds that key. */
export function admitByKey(
  request: CalloutRequest,
  options: KeyAdmissionOptions,
  resolve: ResolveLogin,
): Promise<Verdict> | undefined {
  const claimed = claimOf(request);
  if (claimed === undefined) return undefined;
  const exceeded =
    claimed.issuer === options.sentinelSigner
      ? options.limits.chargePrincipal({ owner: claimed.owner, actor: claimed.userKey })
      : options.limits.chargeHost(request.client.host);
  if (exceeded !== undefined) return Promise.resolve({ kind: "deny", denial: denials.limited(exceeded) });
  return admitLogin(request, options, () => resolve(options, claimed));
}

/** Mints and records the login that `resolve` returns, or denies it if `resolve` throws. */
export function admitLogin(
  request: CalloutRequest,
  options: KeyAdmissionOptions,
  resolve: () => Promise<KeyLogin>,
): Promise<Verdict> {
  return admit(request, options, resolve).catch((cause: unknown) => ({ kind: "deny", denial: denialOf(cause), cause }));
}

function claimOf({
  options: { auth_token, jwt, sig },
  client: { nonce },
}: CalloutRequest): ClaimedIdentity | undefined {
  if (auth_token !== undefined || jwt === undefined || sig === undefined || !nonce) return undefined;
  const claimed = readSentinel(jwt);
  if (claimed === undefined) return undefined;
  return verifyNative(claimed.userKey, Buffer.from(nonce), Buffer.from(sig, "base64")) ? claimed : undefined;
}

/** Verifies only the sentinel's own signature, and not that the client holds its key. */
export function readSentinel(jwt: string): ClaimedIdentity | undefined {
  const verified = verifiedClaims(Buffer.from(jwt), MAX_SENTINEL_BYTES, ACCOUNT_NKEY);
  if (!verified.ok) return undefined;
  const claims = SentinelClaims.safeParse(verified.claims).data;
  if (claims === undefined) return undefined;
  const tag = (prefix: string): string =>
    claims.nats.tags.find((text) => text.startsWith(prefix))?.slice(prefix.length) ?? "";
  const instanceId = tag("uid:");
  if (!LIFECYCLE_UID.test(instanceId)) return undefined;
  return { profile: tag("profile:"), owner: tag("owner:"), instanceId, userKey: claims.sub, issuer: verified.issuer };
}

/** Here `userKey` is the key that the broker generated for this connection, not the one in the sentinel. */
async function admit(
  { userKey }: CalloutRequest,
  options: KeyAdmissionOptions,
  resolve: () => Promise<KeyLogin>,
): Promise<Verdict> {
  const { space, front, ledger, now } = options;
  const startedAt = now();
  const login = await resolve();
  const { expires, principal } = login;
  const issuer = { account: Account.Front, accountKey: front.account, signer: front.signer };
  const { jwt } = await mintUser({ ...login.jwt, ...issuer, userKey, expires });
  if (now() - startedAt >= options.answerMs) return { kind: "deny", denial: denials.late };
  const times = { iat: Math.floor(startedAt / 1000), exp: expires };
  const evidence = NatkeyRow.parse({ v: 1, space, ...login.evidence, view: login.jwt.profile, ...times });
  await ledger.create("auth", actorKey.natkey(userKey), evidence);
  const recheck = async () => {
    try {
      if (fingerprint(await resolve()) === fingerprint(login)) return { ok: true } as const;
      return { ok: false, code: ErrorCode.Conflict, reason: "the permissions changed during the login" } as const;
    } catch (error) {
      if (!(error instanceof CotalError)) throw error;
      return { ok: false, code: error.code, reason: error.message } as const;
    }
  };
  return { kind: "allow", userJwt: jwt, principal, recheck };
}

/** Leaves out the expiry, which a concurrent renewal may extend. */
const fingerprint = ({ jwt, evidence }: KeyLogin): string => JSON.stringify([jwt.profile, jwt.scope, evidence]);
