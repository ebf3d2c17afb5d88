/** Derives a request's id from its idempotency key, so that the sender knows it before the delivery service replies. */
import { canonicalDigest, digestHex } from "../../core/contract/canonical.ts";
import type { Principal } from "../../core/contract/principals.ts";

export const shortDigest = (value: unknown): string => digestHex(canonicalDigest(value)).slice(0, 24);

export const requestIdFor = ({ owner, actor }: Principal, key: string): string =>
  `req_${shortDigest([owner, actor, key])}`;
