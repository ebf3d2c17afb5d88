/**
 * Fixture for view tests (§10), without a broker: real ID tokens, managed agents, manager and session rows, and the
 * callout's connect decision.
 */
import { createHash, randomBytes } from "node:crypto";
import { decode } from "@nats-io/jwt";
import { SignJWT, createLocalJWKSet, exportJWK, generateKeyPair } from "jose";
import { type Verdict, decideAdmission } from "../../../services/auth/edge/admission.ts";
import { createConnectLimits } from "../../../services/auth/edge/connect-limits.ts";
import type { ExchangeOptions } from "../../../services/auth/edge/exchange.ts";
import { type IdpOptions, createDmReaderVerifier, createIdentityProvider } from "../../../services/auth/edge/idp.ts";
import type { RouteResponse } from "../../../services/auth/edge/refusals.ts";
import type { Grant } from "../../../services/auth/authority/authority-type.ts";
import {
  type Principal,
  connId,
  generateLifecycleUid,
  generateNonce,
} from "../../../shared/core/contract/principals.ts";
import { ListenerKind, Scope } from "../../../shared/endpoints/contract/wire/views.ts";
import type { ActorRow } from "../../../shared/identity/rows/actors.ts";
import { endpointKey } from "../../../shared/identity/rows/endpoints.ts";
import type { SessionRow } from "../../../shared/delegation/rows.ts";
import { type BearerClaims, verifyBearer } from "../../../shared/identity/keys/bearer.ts";
import { newKey } from "../../../shared/core/keys/keys.ts";
import { type MemoryAuth, type MemoryAuthOptions, memoryAuth } from "../../support/identity/memory-auth.ts";
import { SYSTEM } from "../../support/identity/authority-dependencies.ts";
import { sessionKey } from "../../../shared/identity/rows/sources.ts";

const ISSUER = "https://idp.test";
export const AUDIENCE = "cotal";
export const DM_AUDIENCE = "cotal-dm";
/** The space's own owner token, which owns the host's managers. */
export const HOST = SYSTEM;
export const EVERY_SCOPE: readonly string[] = Object.values(Scope);

export type TokenClaims = Readonly<Record<string, unknown>>;

export type Registered = {
  readonly owner: string;
  readonly epoch?: number;
  /** Overrides for a ready manager. */
  readonly gate?: object;
  readonly spec?: object;
  readonly status?: object;
};

export type MemoryViews = MemoryAuth & {
  readonly owner: string;
  /** An ID token of the issuer; a claim that is `undefined` is left out. */
  readonly token: (claims?: TokenClaims) => Promise<string>;
  /** A token for the inbox of `actor` in its current lifecycle. */
  readonly dmToken: (actor: string, lifecycle: string, claims?: TokenClaims) => Promise<string>;
  readonly grant: (actor: string, over?: Partial<Grant>) => Promise<ActorRow>;
  /** A managed agent, and its secret. */
  readonly agent: (
    actor: string,
    over?: Partial<Grant>,
  ) => Promise<{ readonly row: ActorRow; readonly secret: string }>;
  /** Records a manager instance, ready by default, and returns its id. */
  readonly manager: (registered: Registered, instanceId?: string) => Promise<string>;
  readonly session: (row: Partial<SessionRow> & Pick<SessionRow, "holder" | "serving">) => SessionRow;
  readonly ask: (body: object, listener?: ListenerKind) => Promise<RouteResponse>;
  readonly askWith: (over: Partial<ExchangeOptions>) => MemoryViews["ask"];
  /** Returns the issued token. Throws if the exchange rejected the request. */
  readonly bearer: (
    body: object,
    listener?: ListenerKind,
  ) => Promise<{ readonly bearer: string; readonly claims: BearerClaims }>;
  readonly claimsOf: (bearer: string) => BearerClaims;
  /** What the callout decides about this bearer, now. */
  readonly connect: (bearer: string) => Promise<Verdict>;
};

export async function memoryViews(options: MemoryAuthOptions = {}): Promise<MemoryViews> {
  const { privateKey, publicKey } = await generateKeyPair("ES256");
  const keys = createLocalJWKSet({ keys: [{ ...(await exportJWK(publicKey)), kid: "k1", alg: "ES256" }] });
  const now = (): number => auth.clock.now;
  const of = (audience: string): IdpOptions => ({ issuer: ISSUER, audience, keys, now });
  const idp = createIdentityProvider(of(AUDIENCE));
  const dmReader = createDmReaderVerifier(of(DM_AUDIENCE));
  const rate = { burst: 1e6, perMinute: 1e6 };
  const auth = memoryAuth({
    idp,
    policy: "granted",
    limits: createConnectLimits({ actor: rate, owner: rate, host: rate, keys: 1000 }, () => 0),
    ...options,
    authority: { isReservedOwner: (owner) => owner === HOST, ...options.authority },
  });
  const owner = auth.ownerOf("person");
  const seconds = (): number => Math.floor(auth.clock.now / 1000);
  const token = (claims: TokenClaims = {}): Promise<string> => {
    const whole = { iss: ISSUER, aud: AUDIENCE, sub: "person", iat: seconds(), exp: seconds() + 3600, ...claims };
    return new SignJWT(JSON.parse(JSON.stringify(whole)) as TokenClaims)
      .setProtectedHeader({ alg: "ES256", kid: "k1", typ: "JWT" })
      .sign(privateKey);
  };
  const grant = (actor: string, over: Partial<Grant> = {}): Promise<ActorRow> =>
    auth.authority.grant({
      owner,
      actor,
      name: actor,
      kind: "interactive",
      allowSubscribe: ["general"],
      allowPublish: ["general"],
      capabilities: [...EVERY_SCOPE],
      ...over,
    });
  const askWith = (over: Partial<ExchangeOptions>): MemoryViews["ask"] => {
    const exchange = auth.exchangeWith({ dmReader, ...over });
    return (body, listener = ListenerKind.Loopback) =>
      exchange({ space: auth.space, ...body }, { listener, address: "192.0.2.7" });
  };
  const ask = askWith({});
  const claimsOf = (bearer: string): BearerClaims => {
    const { issuer, audience, signer: key } = auth;
    const verified = verifyBearer(bearer, { issuer, audience, keys: [key], nowSeconds: seconds() });
    if (!verified.ok) throw new Error(verified.fault);
    return verified.claims;
  };
  const front = newKey("account");
  return {
    ...auth,
    exchange: (body, peer) => auth.exchangeWith({ dmReader })(body, peer),
    owner,
    token,
    dmToken: (actor, lifecycle, claims = {}) =>
      token({ aud: DM_AUDIENCE, purpose: "dm-reader", actor, lifecycle, space: auth.space, ...claims }),
    grant,
    agent: async (actor, over = {}) => {
      const secret = randomBytes(24).toString("hex");
      const secretDigest = createHash("sha256").update(secret).digest("hex");
      return { row: await grant(actor, { kind: "managed", secretDigest, ...over }), secret };
    },
    manager: async (registered, instanceId = generateLifecycleUid(randomBytes)) => {
      const { epoch = 1 } = registered;
      const spec = endpointKey.spec("manager", instanceId);
      auth.ledger.put("records", spec, { endpoint: "manager", owner: registered.owner, ...registered.spec });
      auth.ledger.put("records", endpointKey.status("manager", instanceId), {
        epoch,
        state: "ready",
        ...registered.status,
      });
      auth.ledger.put("auth", endpointKey.gate("manager", instanceId), {
        state: "open",
        generation: 1,
        processEpoch: epoch,
        registrationRevision: ((await auth.ledger.store().read("records", spec)) as { revision: number }).revision,
        nameAuthorityRevision: 1,
        principal: `${registered.owner}.manager`,
        ...registered.gate,
      });
      return instanceId;
    },
    session: (over) => {
      const row: SessionRow = {
        sessionId: "s".repeat(26),
        endpoint: "manager",
        credentials: { holder: "one", serving: "other" },
        revoked: { holder: false, serving: false },
        state: "active",
        exp: seconds() + 7200,
        grantSig: "the.signature",
        ...over,
      };
      auth.ledger.put("sessions", sessionKey(row.sessionId), row);
      return row;
    },
    ask,
    askWith,
    bearer: async (body, listener) => {
      const answer = await ask(body, listener);
      if (answer.status !== 200) throw new Error(`${answer.status} ${JSON.stringify(answer.body)}`);
      const bearer = String(Reflect.get(answer.body, "bearer"));
      return { bearer, claims: claimsOf(bearer) };
    },
    claimsOf,
    connect: (bearer) => {
      const { lifecycleUid } = claimsOf(bearer).act;
      return decideAdmission(
        {
          userKey: newKey("user").publicKey,
          server: { id: "N", name: "test", host: "127.0.0.1" },
          client: { host: "192.0.2.7" },
          options: { auth_token: bearer, name: connId(lifecycleUid, generateNonce(randomBytes)) },
          expires: seconds() + 2,
          encryptionKey: undefined,
        },
        {
          space: auth.space,
          bearer: { issuer: auth.issuer, audience: auth.audience, keys: [auth.signer] },
          front: { account: front.publicKey, signer: front },
          connection: () => ({ subs: 1000, payload: 262_144 }),
          limits: auth.limits,
          authority: auth.authority,
          now,
          answerMs: 60_000,
        },
      );
    },
  };
}

export type MintedJwt = {
  readonly exp?: number;
  readonly profile: string | undefined;
  readonly pub: readonly string[];
  readonly sub: readonly string[];
};

/** Returns what an allowing verdict grants. Throws the message of a denial. */
export function minted(verdict: Verdict): MintedJwt {
  if (verdict.kind !== "allow") throw new Error(`${verdict.denial.reason}: ${verdict.denial.text}`);
  const { exp, nats } = decode<{
    readonly tags?: readonly string[];
    readonly pub?: { readonly allow?: readonly string[] };
    readonly sub?: { readonly allow?: readonly string[] };
  }>(verdict.userJwt);
  const profile = nats.tags?.find((tag) => tag.startsWith("profile:"))?.slice("profile:".length);
  return { ...(exp === undefined ? {} : { exp }), profile, pub: nats.pub?.allow ?? [], sub: nats.sub?.allow ?? [] };
}

/** A denial's reason and message, or `let in`. */
export function deniedAs(verdict: Verdict): string {
  return verdict.kind === "allow" ? "let in" : `${verdict.denial.code}: ${verdict.denial.text}`;
}

export const reasonOf = ({ status, body }: RouteResponse): string => `${status} ${String(Reflect.get(body, "reason"))}`;

/** A session's grant as its holder presents it. */
export const grantOf = ({ endpoint, sessionId, serving, grantSig }: SessionRow) => ({
  endpoint,
  sessionId,
  epoch: serving.epoch,
  sig: grantSig,
});

export const holderOf = ({ owner, actor, lifecycleUid }: Principal & { readonly lifecycleUid: string }) => ({
  owner,
  actor,
  lifecycleUid,
});
