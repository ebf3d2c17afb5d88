/** What attach sessions and handles need from the auth service. */
import { bucketOf } from "../../../shared/core/broker/storage/bucket.ts";
import type { Connection } from "../../../shared/core/broker/connection/connect.ts";
import type { SessionRow } from "../../../shared/delegation/rows.ts";
import { sentinelUser } from "../../../shared/identity/keys/sentinel.ts";
import type { AuthKeys } from "../keys.ts";
import type { AuthorityDeps } from "../authority/dependencies.ts";
import type { Caller } from "../../../shared/core/contract/principals.ts";
import { sessionKey } from "../../../shared/identity/rows/sources.ts";

/** Marks a sentinel as that of a session or a redeemed handle. */
export const DELEGATED_PROFILE = "delegated";

export type DelegationDeps = AuthorityDeps & {
  readonly maxHandleSeconds: number;
  /** Creates the row, or with `revision` updates it. Returns its new revision, or throws `conflict`. */
  readonly writeSession: (row: SessionRow, revision?: number) => Promise<number>;
  /** Signs a JWT that grants nothing, and tells the auth callout which credential row to check. */
  readonly sentinel: (holder: Caller, userKey: string, expires: number) => string;
};

/** Opens a connection per write, because the connection that admits clients must not write session rows (§10). */
export function sessionWriter(space: string, connect: () => Promise<Connection>): DelegationDeps["writeSession"] {
  return async (row, revision) => {
    const connection = await connect();
    try {
      const sessions = bucketOf({ store: connection.nc, space }, "sessions");
      return await sessions.put(sessionKey(row.sessionId), row, { ifRevision: revision });
    } finally {
      await connection.close();
    }
  };
}

export function sentinelSigner({ file, authSigner: signer }: AuthKeys): DelegationDeps["sentinel"] {
  return ({ principal, uid }, userKey, expires) => {
    const tags = [`profile:${DELEGATED_PROFILE}`, `owner:${principal.owner}`, `uid:${uid}`];
    return sentinelUser({
      account: file.auth,
      signer,
      userKey,
      nowSeconds: Math.floor(Date.now() / 1000),
      holder: { tags, expires },
    });
  };
}
