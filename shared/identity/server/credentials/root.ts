/**
 * The root credential is the ledger row behind all bearers of one lifecycle and epoch (§10).
 *
 * Its ID is deterministic, so retries and concurrent exchanges use the same row. The ID is not secret: trust comes from
 * the bearer's signature and the row's state. A takeover changes the epoch and so rotates the root (§13.1).
 */
import { createHash } from "node:crypto";
import { encodeToken } from "../../../core/contract/principals.ts";

/** A sign-in extends the root credential to this lifetime. */
export const ROOT_LIFE_SECONDS = 30 * 86_400;
/** It does so only below this fraction of the lifetime, which is once a day, so that other sign-ins write nothing. */
export const ROOT_EXTENDED_BELOW = 29 / 30;

export function rootCredentialId(lifecycleUid: string, processEpoch: number): string {
  const digest = createHash("sha256").update(`root\0${lifecycleUid}\0${processEpoch}`).digest();
  return `r_${encodeToken(digest, 26)}`;
}
