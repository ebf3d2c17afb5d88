/**
 * A space's real authority, exchange and keys on an in-memory ledger. Tests can inspect writes, inject ledger faults
 * and move the clock.
 */
import { createKeyedQueue } from "../../../shared/core/async/keyed-queue.ts";
import { randomBytes } from "node:crypto";
import {
  type ConnectLimits,
  DEFAULT_LIMIT_SIZES,
  createConnectLimits,
} from "../../../services/auth/edge/connect-limits.ts";
import { type ExchangeEvent, type ExchangeOptions, createExchange } from "../../../services/auth/edge/exchange.ts";
import type { IdentityProvider } from "../../../services/auth/edge/idp.ts";
import { DEFAULT_PROBES, createProbingBudget } from "../../../services/auth/edge/probing-budget.ts";
import { DEFAULT_WINDOW, createSelectionWindows } from "../../../services/auth/edge/selection-windows.ts";
import type { ActorAdministration, Authority } from "../../../services/auth/authority/authority-type.ts";
import { createAuthority } from "../../../services/auth/authority/authority.ts";
import { type Chat, createChat } from "../../../services/auth/authority/chat/chat.ts";
import { LIVE } from "../../../services/auth/authority/liveness.ts";
import type { EnrolPolicy, AuthorityDeps } from "../../../services/auth/authority/dependencies.ts";
import { Account } from "../../../shared/core/contract/permission-row.ts";
import { resolveCapabilities } from "../../../shared/identity/server/capabilities.ts";
import type { LedgerStore } from "../../../shared/identity/server/store.ts";
import { type Principal, generateNonce } from "../../../shared/core/contract/principals.ts";
import { ListenerKind } from "../../../shared/endpoints/contract/wire/views.ts";
import { bearerAudience, bearerIssuer } from "../../../shared/identity/keys/auth-folder.ts";
import { type BearerSigner, bearerSigner, newBearerJwk } from "../../../shared/identity/keys/bearer.ts";
import { mintUser } from "../../../shared/profiles/jwt.ts";
import { newKey } from "../../../shared/core/keys/keys.ts";
import { ownerToken } from "../../../shared/identity/keys/owner.ts";
import { memoryHolderPage } from "./chat-dependencies.ts";
import { type MemoryLedger, memoryLedger } from "./memory-ledger.ts";
import { EXECUTOR, delegatedActorsIn } from "./authority-dependencies.ts";
import type { ActorPermissions } from "../../../services/auth/authority/envelope.ts";

export type MemoryAuth = {
  readonly space: string;
  readonly ledger: MemoryLedger;
  readonly authority: Authority & ActorAdministration;
  readonly chat: Chat;
  readonly ownerSecret: Uint8Array;
  readonly idp: IdentityProvider;
  readonly limits: ConnectLimits;
  readonly signer: BearerSigner;
  readonly issuer: string;
  readonly audience: string;
  readonly events: ExchangeEvent[];
  readonly clock: { now: number };
  readonly ownerOf: (subject: string) => string;
  readonly exchange: ReturnType<typeof createExchange>;
  /** Creates the same exchange with some dependencies overridden. */
  readonly exchangeWith: (over: Partial<ExchangeOptions>) => ReturnType<typeof createExchange>;
};

export type MemoryAuthOptions = {
  readonly space?: string;
  readonly authAccount?: string;
  readonly idp?: IdentityProvider;
  readonly policy?: EnrolPolicy;
  readonly limits?: ConnectLimits;
  /** The grant that an actor gets at first sign-in. */
  readonly defaults?: Partial<ActorPermissions>;
  /** Overrides the default space rules. */
  readonly authority?: Partial<AuthorityDeps>;
  /** Wraps the ledger to inject faults, add delays or observe it. */
  readonly around?: (store: LedgerStore) => LedgerStore;
};

const IDP_ISSUER = "https://idp.test";

/** Accepts `subject:<name>` as an ID token. The tests of `idp.ts` cover real tokens. */
export const ACCEPT_ALL_PROVIDER: IdentityProvider = {
  verify: (idToken) => {
    const seconds = Math.floor(Date.now() / 1000);
    return Promise.resolve(
      idToken.startsWith("subject:")
        ? {
            ok: true,
            person: { issuer: IDP_ISSUER, subject: idToken.slice(8) },
            issued: seconds,
            expires: seconds + 3600,
          }
        : { ok: false, fault: "malformed" },
    );
  },
};

export function memoryAuth(options: MemoryAuthOptions = {}): MemoryAuth {
  const { space = "main", idp = ACCEPT_ALL_PROVIDER, policy = "auto", around = (store) => store } = options;
  const clock = { now: Date.now() };
  const limits = options.limits ?? createConnectLimits(DEFAULT_LIMIT_SIZES, () => clock.now);
  const ledger = memoryLedger();
  const ownerSecret = randomBytes(32);
  const signer = bearerSigner(newBearerJwk());
  const account = newKey("account");
  const issuer = bearerIssuer(space, options.authAccount ?? account.publicKey);
  const audience = bearerAudience(space);
  const events: ExchangeEvent[] = [];
  const store = around(ledger.store());
  const parts: AuthorityDeps = {
    space,
    ledger: store,
    isPrimary: () => true,
    verifyClaim: () => Promise.resolve(true),
    executor: () => EXECUTOR,
    missingServer: () => Promise.resolve(undefined),
    connectionLiveness: () => Promise.resolve(LIVE),
    primary: () => undefined,
    makeDurables: () => Promise.resolve(),
    makeQueue: () => Promise.resolve(),
    waitForCopySweep: () => Promise.resolve(true),
    endConnections: () => Promise.resolve(true),
    evictAndVerify: () => Promise.resolve({ kind: "none" }),
    lifecycleQueue: createKeyedQueue(),
    removeResources: () => Promise.resolve(),
    frontiers: () => Promise.resolve({}),
    maxReplyRowBytes: () => 100_000,
    ledgerPage: () => Promise.resolve({ rows: [] }),
    delegatedActors: (owner) => delegatedActorsIn(store, owner),
    assertPermissionsFitJwt: async (row) => {
      await mintUser({
        profile: "agent",
        scope: {
          space,
          holder: { principal: row, uid: row.lifecycleUid },
          inboxNonce: generateNonce(randomBytes),
          allowSubscribe: row.allowSubscribe,
          allowPublish: row.allowPublish,
          ...(row.role === undefined ? {} : { role: row.role }),
          ...(await resolveCapabilities(store, row.capabilities)),
        },
        account: Account.Front,
        accountKey: account.publicKey,
        signer: account,
        userKey: newKey("user").publicKey,
        expires: 2_000_000_000,
        limits: { subs: 1000, payload: 262_144 },
        name: row.name,
      });
    },
    isReservedOwner: () => false,
    policy,
    defaults: { allowSubscribe: ["general"], allowPublish: ["general"], capabilities: [], ...options.defaults },
    actorsPerOwner: 100,
    frontAccount: `A${"F".repeat(55)}`,
    managerInstance: "i".repeat(26),
    now: () => clock.now,
    random: randomBytes,
    ...options.authority,
  };
  const authority = createAuthority(parts);
  const chat = createChat(
    { ...parts, slotsPerOwner: 8, holderPage: memoryHolderPage(store) },
    { authority, bearer: { issuer, audience, signer } },
  );
  const exchangeWith = (over: Partial<ExchangeOptions>) =>
    createExchange({
      keepInboxAwake: () => Promise.resolve(),
      space,
      ownerSecret,
      idp,
      authority,
      limits,
      bearer: { issuer, audience, signer },
      sentinel: "sentinel.of.tests",
      budget: createProbingBudget(DEFAULT_PROBES, () => clock.now),
      windows: createSelectionWindows(DEFAULT_WINDOW, () => clock.now),
      now: () => clock.now,
      clock: () => clock.now,
      random: randomBytes,
      onEvent: (event) => events.push(event),
      ...over,
    });
  return {
    space,
    ledger,
    authority,
    chat,
    ownerSecret,
    idp,
    limits,
    signer,
    issuer,
    audience,
    events,
    clock,
    ownerOf: (subject) => ownerToken(ownerSecret, IDP_ISSUER, subject),
    exchange: exchangeWith({}),
    exchangeWith,
  };
}

/** Calls an exchange and reads its bearer; throws if it gave none. */
export async function bearerOf(
  auth: Pick<MemoryAuth, "exchange" | "space">,
  actor: string,
  idToken = "subject:person",
): Promise<{
  readonly bearer: string;
  readonly principal: Principal;
  readonly uid: string;
  readonly sentinel: string;
}> {
  const { status, body } = await auth.exchange(
    { space: auth.space, idToken, actor },
    { listener: ListenerKind.Loopback, address: "127.0.0.1" },
  );
  if (status !== 200) throw new Error(`the exchange refused: ${JSON.stringify(body)}`);
  const said = body as { bearer: string; owner: string; actor: string; lifecycleUid: string; sentinel: string };
  const principal = { owner: said.owner, actor: said.actor };
  return { bearer: said.bearer, principal, uid: said.lifecycleUid, sentinel: said.sentinel };
}
