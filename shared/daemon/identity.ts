/**
 * A service's identity in one space. The service signs its own NATS user JWTs, one per connection with only the
 * permissions that it needs, and renews them. Several JWTs can share an nkey; the ledger has one row per nkey.
 *
 * Invariants
 * 1. A credential is recorded before it is used (§13.1). Only those needed to reach the ledger are used before `begin`.
 * 2. A JWT from `credential` never expires later than its ledger row says. All JWTs and rows start with the same
 *    expiry, and a renewal extends the row before the JWT.
 */
import { randomBytes } from "node:crypto";
import { type OwnCredential, ownCredential } from "../profiles/self-minted-credential.ts";
import type { BuiltProfile, ScopeOf } from "../profiles/matrix.ts";
import { Account, type HolderScope } from "../core/contract/permission-row.ts";
import { type Holder, daemonPrincipal } from "../identity/server/lifecycle/daemon-lifecycle.ts";
import { generateNonce } from "../core/contract/principals.ts";
import type { SigningKey } from "../core/keys/keys.ts";
import type { DaemonKeys } from "./keys.ts";
import type { SpaceScope } from "./scope.ts";
import { CredentialLifetime, limitLifetime, nowSeconds } from "../core/keys/lifetimes.ts";

/** A NATS user, with the account and signing key that issue its JWTs. */
export type DaemonUser = {
  readonly account: Account;
  readonly accountKey: string;
  readonly signer: SigningKey;
  readonly user: SigningKey;
  readonly holder: Holder;
};

/** `expires` is in Unix seconds. */
export type LedgerEntry = { readonly holder: Holder; readonly userKey: string; readonly expires: number };

/** Records a service's credentials in the ledger. Implemented in `ledger.ts`. */
export type DaemonLedger = {
  /** Activates the daemon's lifecycle if necessary, records the entries and returns its next process epoch. */
  readonly begin: (entries: readonly LedgerEntry[]) => Promise<number>;
  readonly record: (entry: LedgerEntry) => Promise<void>;
};

/** The arguments of a permission profile, except those that this file supplies. */
export type ProfileArgs<Name extends BuiltProfile> = Omit<ScopeOf<Name>, keyof HolderScope>;

export type Identity = {
  readonly me: Holder;
  readonly front: DaemonUser;
  readonly store: DaemonUser;
  /** Mints a credential that is recorded, and renewed for as long as the space is open. */
  readonly credential: <Name extends BuiltProfile>(
    profile: Name,
    user: DaemonUser,
    args: ProfileArgs<Name>,
  ) => Promise<OwnCredential>;
  /** Mints a credential that is neither recorded nor renewed. */
  readonly mint: <Name extends BuiltProfile>(
    profile: Name,
    user: DaemonUser,
    args: ProfileArgs<Name>,
    lifeSeconds?: number,
  ) => Promise<OwnCredential>;
  /** Call once at startup. Records the user keys so far in the ledger, starts renewals and returns the new epoch. */
  readonly begin: (ledger: DaemonLedger) => Promise<number>;
};

/** `storeHolder`, if given, is the principal and UID to use in the store account instead of the service's own. */
export function createIdentity(scope: SpaceScope, keys: DaemonKeys, storeHolder?: Holder): Identity {
  const { space, users, lifeSeconds = limitLifetime(CredentialLifetime.Host) } = scope;
  const me = { principal: daemonPrincipal(keys.ownerSecret, space, scope.daemon), uid: keys.uid };
  const userIn = (account: "front" | "store", signer: SigningKey, holder: Holder = me): DaemonUser => ({
    account,
    accountKey: keys.file[account],
    signer,
    user: users.of(space, account),
    holder,
  });
  const front = userIn(Account.Front, keys.frontSigner);
  const store = userIn(Account.Store, keys.storeSigner, storeHolder);
  const firstExpiry = nowSeconds() + lifeSeconds;
  const holders = new Map([front, store].map(({ user, holder }) => [user.publicKey, holder]));
  const credentials: OwnCredential[] = [];
  let activeLedger: DaemonLedger | undefined;

  const mintOptions = <Name extends BuiltProfile>(profile: Name, user: DaemonUser, args: ProfileArgs<Name>) => {
    const profileScope: HolderScope = { ...args, space, holder: user.holder, inboxNonce: generateNonce(randomBytes) };
    return { ...user, profile, scope: profileScope as ScopeOf<Name>, nowSeconds };
  };
  const renewIfDue = async ({ holder, userKey, expires, renew }: OwnCredential, ledger: DaemonLedger) => {
    if (expires() - nowSeconds() > lifeSeconds / 2) return;
    await renew((next) => ledger.record({ holder, userKey, expires: next }));
  };
  return {
    me,
    front,
    store,
    mint: (profile, user, args, seconds = lifeSeconds) =>
      ownCredential({ ...mintOptions(profile, user, args), lifeSeconds: seconds }),
    credential: async (profile, user, args) => {
      const credential = await ownCredential({ ...mintOptions(profile, user, args), lifeSeconds, firstExpiry });
      const { holder, userKey } = credential;
      if (!holders.has(userKey)) await activeLedger?.record({ holder, userKey, expires: firstExpiry });
      holders.set(userKey, holder);
      // The first lifetime counts from the start of the process, which may be long ago.
      if (activeLedger !== undefined) await renewIfDue(credential, activeLedger);
      credentials.push(credential);
      return credential;
    },
    begin: async (ledger) => {
      const entries = [...holders].map(([userKey, holder]) => ({ holder, userKey, expires: firstExpiry }));
      const epoch = await users.recordOrDiscard(space, () => ledger.begin(entries));
      activeLedger = ledger;
      scope.onRenew(async () => {
        for (const credential of credentials) {
          await renewIfDue(credential, ledger);
        }
      });
      return epoch;
    },
  };
}
