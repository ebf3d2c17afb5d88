/**
 * Admits the serving connection of an endpoint instance (§13.1). The instance presents a sentinel that names it, and
 * signs the broker's challenge with its registered key.
 *
 * Invariants
 * 1. The sentinel grants nothing. The key and the permissions come from the ledger, and the signature is verified here,
 *    because the broker leaves that to the callout.
 * 2. An instance may connect only while the actor that hosts it could connect, with the capability `serve`.
 * 3. An attempt with a genuine sentinel is rate-limited by its key, so that a predecessor cannot use up its successor's
 *    allowance. Any other counts against its address.
 */
import { z } from "zod";
import { isOpenFor, readLogin } from "../../../shared/ledger/serving/login.ts";
import { type LedgerStore, readRow } from "../../../shared/ledger/store.ts";
import { CotalError, ErrorCode } from "../../../shared/protocol/base/errors.ts";
import { ACCOUNT_NKEY, LIFECYCLE_UID, USER_NKEY } from "../../../shared/protocol/base/grammar.ts";
import { connId } from "../../../shared/protocol/base/principals.ts";
import { type NatkeyRow, actorKey } from "../../../shared/protocol/ledger/actor-rows.ts";
import {
  EndpointCredentialRow,
  EndpointGateRow,
  endpointKey,
  servingPrincipal,
} from "../../../shared/protocol/ledger/endpoint-rows.ts";
import type { InstanceLoginRow } from "../../../shared/protocol/ledger/login-rows.ts";
import type { CalloutRequest } from "../../../shared/trust/callout.ts";
import { mintInstanceJwt } from "../../../shared/trust/instance-jwt.ts";
import { verifyNative } from "../../../shared/trust/keys.ts";
import { verifiedClaims } from "../../../shared/trust/nats-jwt.ts";
import { MAX_SENTINEL_BYTES } from "../../../shared/trust/sentinel.ts";
import { type AdmissionOptions, type Verdict, denialOf } from "./admission.ts";
import { denials } from "./denials.ts";

export type KeyAdmissionOptions = AdmissionOptions & {
  readonly ledger: LedgerStore;
  /** The public key that signs sentinels now. */
  readonly sentinelSigner: string;
};

export type Claimed = {
  readonly profile: string;
  readonly owner: string;
  readonly instanceId: string;
  readonly userKey: string;
  readonly issuer: string;
};

const SentinelClaims = z.object({
  sub: z.string().regex(USER_NKEY),
  nats: z.object({ tags: z.array(z.string()) }),
});

/** Returns `undefined` unless the client claims to be an instance and holds the key that it names. */
export function admitInstance(request: CalloutRequest, options: KeyAdmissionOptions): Promise<Verdict> | undefined {
  const claimed = claimedInstance(request);
  if (claimed === undefined) return undefined;
  return admit(request, options, claimed).catch((cause: unknown) => ({ kind: "deny", denial: denialOf(cause), cause }));
}

export function claimedInstance({
  options: { auth_token, jwt, sig },
  client: { nonce },
}: CalloutRequest): Claimed | undefined {
  if (auth_token !== undefined || jwt === undefined || sig === undefined || !nonce) return undefined;
  const verified = verifiedClaims(Buffer.from(jwt), MAX_SENTINEL_BYTES, ACCOUNT_NKEY);
  if (!verified.ok) return undefined;
  const claims = SentinelClaims.safeParse(verified.claims).data;
  if (claims === undefined || !verifyNative(claims.sub, Buffer.from(nonce), Buffer.from(sig, "base64")))
    return undefined;
  const tag = (prefix: string): string =>
    claims.nats.tags.find((text) => text.startsWith(prefix))?.slice(prefix.length) ?? "";
  const instanceId = tag("uid:");
  if (!LIFECYCLE_UID.test(instanceId)) return undefined;
  return { profile: tag("profile:"), owner: tag("owner:"), instanceId, userKey: claims.sub, issuer: verified.issuer };
}

export function chargeAttempt(
  request: CalloutRequest,
  { limits, sentinelSigner }: KeyAdmissionOptions,
  claimed: Claimed,
) {
  return claimed.issuer === sentinelSigner
    ? limits.chargePrincipal({ owner: claimed.owner, actor: claimed.userKey })
    : limits.chargeHost(request.client.host);
}

async function admit(request: CalloutRequest, options: KeyAdmissionOptions, claimed: Claimed): Promise<Verdict> {
  const { space, front, ledger, now } = options;
  const startedAt = now();
  const exceeded = chargeAttempt(request, options, claimed);
  if (exceeded !== undefined) return { kind: "deny", denial: denials.limited(exceeded) };
  const login = await requireLogin(options, claimed);
  const issuer = { space, accountKey: front.account, signer: front.signer, limits: options.connection() };
  const userJwt = await mintInstanceJwt({ ...login, userKey: request.userKey }, issuer);
  if (now() - startedAt >= options.answerMs) return { kind: "deny", denial: denials.late };
  const evidence: NatkeyRow = {
    v: 1,
    space,
    ...hostClaims(login),
    view: "service",
    connId: connId(login.instanceId, login.inboxNonce),
    iat: Math.floor(startedAt / 1000),
    exp: login.expires,
  };
  await ledger.create("auth", actorKey.natkey(request.userKey), evidence);
  const recheck = async () => {
    try {
      await requireLogin(options, claimed);
      return { ok: true } as const;
    } catch (error) {
      if (!(error instanceof CotalError)) throw error;
      return { ok: false, code: error.code, reason: error.message } as const;
    }
  };
  return { kind: "allow", userJwt, principal: servingPrincipal(login.host.owner, login.instanceId), recheck };
}

/** Throws unless the ledger allows this key to serve the instance now. */
async function requireLogin({ ledger, authority, now }: KeyAdmissionOptions, { instanceId, userKey }: Claimed) {
  const login = (await readLogin(ledger, instanceId))?.value;
  if (login?.userKey !== userKey) throw new CotalError(ErrorCode.Expired, "this key does not serve the instance");
  const [gate, credential, host] = await Promise.all([
    readRow(ledger, "auth", endpointKey.gate(login.endpoint, instanceId), EndpointGateRow),
    readRow(ledger, "auth", endpointKey.cred(login.endpoint, instanceId, userKey), EndpointCredentialRow),
    authority.check(hostClaims(login)),
  ]);
  if (!host.ok) throw new CotalError(host.code, host.reason);
  if (!host.opened.serves) throw new CotalError(ErrorCode.PermissionDenied, "the instance's host may no longer serve");
  if (!isOpenFor(gate?.value, login) || credential?.value.state !== "active" || credential.value.exp * 1000 <= now()) {
    throw new CotalError(ErrorCode.Expired, `the credential of instance ${instanceId} is revoked or has expired`);
  }
  return { ...login, expires: credential.value.exp };
}

const hostClaims = ({ host: { owner, actor, uid }, hostCredentialId }: InstanceLoginRow) => ({
  owner,
  actor,
  lifecycleUid: uid,
  credentialId: hostCredentialId,
});
