/** Signs a space's three account JWTs from its stored keys, limits and revocations. */
import { spaceAccounts } from "./account-jwts.ts";
import { accountLimits } from "./account-limits.ts";
import { ensureAuthTrust } from "./auth-trust.ts";
import type { BrokerTrust } from "./broker-trust.ts";
import { SIGNING_DAEMONS, ensureKeyFolder } from "./daemon-trust.ts";
import { rotatingSigners } from "./rotation.ts";
import { type SpaceTrust, activeRevocations, ensureSpaceTrust } from "./space-trust.ts";

export type SignedAccount = { readonly account: string; readonly jwt: string };

export async function signSpaceAccounts(
  stateDir: string,
  space: string,
  { operator, system }: Pick<BrokerTrust, "operator" | "system">,
  nowSeconds: number,
): Promise<Record<"store" | "front" | "auth", SignedAccount>> {
  const trust = ensureSpaceTrust(stateDir, space);
  const jwts = await spaceAccounts(operator, space, trust.keys, {
    ...accountLimits(stateDir, space),
    system: system.publicKey,
    ...ensureSigners(stateDir, trust),
    revoked: activeRevocations(stateDir, space, nowSeconds),
  });
  const signed = (name: keyof typeof jwts): SignedAccount => ({ account: trust.keys[name].publicKey, jwt: jwts[name] });
  return { store: signed("store"), front: signed("front"), auth: signed("auth") };
}

/** Creates missing key folders. Returns the signing keys that the accounts must accept besides the provisioner's. */
function ensureSigners(stateDir: string, trust: SpaceTrust) {
  const daemons = SIGNING_DAEMONS.filter((daemon) => daemon !== "provisioner");
  const current = daemons.map((daemon) => ensureKeyFolder(stateDir, trust, daemon));
  const rotating = rotatingSigners(stateDir, trust.space);
  const all = (account: "front" | "store") => [...current.map((signers) => signers[account]), ...rotating[account]];
  const moreSigners = { front: all("front"), store: all("store") };
  const callout = ensureAuthTrust(stateDir, trust);
  return { moreSigners, callout: { ...callout, signers: [...callout.signers, ...rotating.auth] } };
}
