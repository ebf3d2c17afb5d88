/** Activates the lifecycles whose UIDs are chosen in advance: daemons, and identities created by the trust program. */
import { randomBytes } from "node:crypto";
import { DAEMON_NAMES } from "../../keys/daemons.ts";
import { activate } from "./activation.ts";
import type { LedgerStore } from "../store.ts";
import { canonicalDigest } from "../../../core/contract/canonical.ts";
import { type Principal, dotForm, principal } from "../../../core/contract/principals.ts";
import type { EndpointName } from "../../../endpoints/contract/wire/names.ts";
import { systemOwner } from "../../keys/owner.ts";

export type Holder = { readonly principal: Principal; readonly uid: string };

/** The provisioner writes the ledger as `ledger`, and the auth service as `auth_ledger`. */
const DAEMONS = [...DAEMON_NAMES, "ledger", "auth_ledger"] as const;
export type DaemonActor = (typeof DAEMONS)[number];

/** `secret` is the key from which the space's owner tokens are derived. */
export function daemonPrincipal(secret: Uint8Array, space: string, actor: DaemonActor | EndpointName): Principal {
  return principal(systemOwner(secret, space), actor);
}

/** True for a daemon's principal. Retiring one would stop the space. */
export function isDaemon(secret: Uint8Array, space: string, { owner, actor }: Principal): boolean {
  return owner === systemOwner(secret, space) && DAEMONS.some((daemon) => daemon === actor);
}

/** Idempotent: every start uses the same operation ID. */
export async function activateSelf(ledger: LedgerStore, { principal: who, uid }: Holder): Promise<void> {
  await activate(
    ledger,
    {
      opId: `self-${uid}`,
      principal: who,
      requestDigest: canonicalDigest({ principal: dotForm(who), uid }),
      managerInstance: uid,
      uid,
      now: Date.now(),
      random: randomBytes,
    },
    // No resources, such as consumers or an ACL row, are created for these lifecycles.
    () => Promise.resolve(),
  );
}
