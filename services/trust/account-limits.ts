/**
 * Connection and disk limits of a space's accounts. They are saved because every account update must repeat them.
 *
 * There is no default disk limit: the broker reserves it up front, and no value suits every disk.
 */
import { join } from "node:path";
import { z } from "zod";
import { badRequest } from "../../shared/core/contract/errors.ts";
import { keepStart } from "../../shared/core/contract/shorten.ts";
import { readTrustJson, trustPaths, writePrivate } from "../../shared/identity/keys/folder.ts";

export const AccountLimits = z.strictObject({
  /** For the store account. -1 uses the server's limit. */
  diskBytes: z.number().int().min(-1),
  /** For the front account, where clients connect. -1 means no limit. */
  connections: z.number().int().min(-1),
});
export type AccountLimits = z.infer<typeof AccountLimits>;

const DEFAULT_ACCOUNT_LIMITS: AccountLimits = { diskBytes: -1, connections: 10_000 };

const pathOf = (state: string, space: string): string => join(trustPaths(state).spaceTrust(space), "limits.json");

export function accountLimits(state: string, space: string): AccountLimits {
  return readTrustJson(pathOf(state, space), AccountLimits) ?? DEFAULT_ACCOUNT_LIMITS;
}

/** Omitted limits are unchanged. */
export function setAccountLimits(
  state: string,
  space: string,
  change: { readonly diskBytes: string | undefined; readonly connections: string | undefined },
): void {
  const { diskBytes, connections } = change;
  if (diskBytes === undefined && connections === undefined) return;
  const next = {
    ...accountLimits(state, space),
    ...(diskBytes === undefined ? {} : { diskBytes: parseLimit("disk-bytes", diskBytes) }),
    ...(connections === undefined ? {} : { connections: parseLimit("connections", connections) }),
  };
  writePrivate(pathOf(state, space), JSON.stringify(next));
}

function parseLimit(field: string, text: string): number {
  const value = Number(text);
  if (Number.isSafeInteger(value) && (value === -1 || value > 0)) return value;
  throw badRequest(
    `${field} ${JSON.stringify(keepStart(text, 40))} is not a valid limit`,
    "use a positive integer, or -1 for no limit",
  );
}
