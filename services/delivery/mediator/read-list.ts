/**
 * A caller's read list: the channel patterns that it may read.
 *
 * The lifecycle's row is read from the leader on every call, so removing a permission takes effect immediately.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { bucketOf } from "../../../shared/core/broker/storage/bucket.ts";
import { CotalError, ErrorCode, Outcome } from "../../../shared/core/contract/errors.ts";
import { containedIn, covers } from "../../../shared/core/contract/channels.ts";
import { AclRow, ledgerKey } from "../../../shared/identity/rows/ledger.ts";
import type { Caller } from "../../../shared/core/contract/principals.ts";
import { grantAdvice } from "../../../shared/core/contract/grant-advice.ts";

export type ReadAcl = {
  readonly list: readonly string[];
  /** The role whose queue the caller may read. */
  readonly role?: string | undefined;
  readonly capabilities?: readonly string[] | undefined;
  /** Throws `permission-denied` unless every channel that the pattern matches is readable. */
  readonly assertReadable: (pattern: string) => void;
  readonly covers: (channel: string) => boolean;
};

export type AclReader = (caller: Caller) => Promise<ReadAcl>;

/** In an open space everyone may read every channel. */
export const openAcl: AclReader = () => Promise.resolve(readAcl([">"]));

export function storedAcl(nc: NatsConnection, space: string): AclReader {
  const acl = bucketOf({ store: nc, space }, "acl");
  return async ({ principal, uid }) => {
    const entry = await acl.get(ledgerKey.acl(principal, uid));
    if (entry === undefined || entry.deleted) throw denied("this actor has no read permissions");
    const row = AclRow.safeParse(entry.value);
    if (!row.success) throw denied("this actor's stored read permissions cannot be parsed");
    return { ...readAcl(row.data.allowSubscribe, principal), role: row.data.role, capabilities: row.data.capabilities };
  };
}

export function readAcl(list: readonly string[], reader?: Caller["principal"]): ReadAcl {
  return {
    list,
    covers: (channel) => covers(list, channel),
    assertReadable: (pattern) => {
      if (containedIn(list, pattern) === undefined)
        throw denied(`this credential may not read #${pattern}`, reader && grantAdvice(reader, "subscribe", pattern));
    },
  };
}

function denied(message: string, next?: string): CotalError {
  return new CotalError(ErrorCode.PermissionDenied, message, {
    outcome: Outcome.NotExecuted,
    next: next ?? "ask the operator for access (cotal actor grant, or cotal mint --subscribe in a static space)",
  });
}
