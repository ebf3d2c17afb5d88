/**
 * Says which ledger keys may be deleted, so that a reader knows what a KV delete or purge marker means (§13.1).
 *
 * Invariants
 * 1. A key's first token is its family. Unknown families are treated as permanent.
 * 2. In a permanent family, such a marker means corruption. Treating it as absence would let a retired gate be deleted
 *    and then recreated. In a prunable family it means that the row is gone.
 * 3. Retention removes some rows of retired lifecycles from other families too. It leaves no marker for readers.
 */
import { RECORD_KINDS } from "../../endpoints/rows/record-kinds.ts";

export type FamilyBucket = "auth" | "records" | "acl" | "sessions";

/**
 * Retention of each family in the auth bucket. `with-gate` rows may be pruned after their gate is retired. Nothing
 * reads them after that, so a reader should never find one deleted, and `isPrunable` treats them as permanent.
 */
export const AUTH_FAMILIES = {
  gate: "permanent", // Whether a lifecycle may get credentials.
  epgate: "permanent", // Whether an endpoint instance may get credentials.
  eplogin: "permanent", // An endpoint instance's host and latest credential.
  srcgate: "permanent", // Whether a handle may be used to get credentials.
  servicename: "permanent", // Who owns an endpoint name.
  servicepolicy: "permanent", // Reserved by the specification; not written.
  stage: "permanent", // An operation's inputs, saved for retries.
  actor: "permanent", // An actor's grant.
  rungrant: "permanent", // A workflow run's grant.
  plane: "permanent", // Which auth process is the primary.
  chatholder: "permanent", // Which chat session a secret belongs to.
  chatowner: "permanent", // An owner's chat sessions.
  chatsession: "permanent", // A chat session's permissions.
  cred: "with-gate", // A lifecycle's credential.
  epcred: "with-gate", // An endpoint instance's credential.
  bysrc: "with-gate", // A credential obtained with a handle.
  natkey: "prunable", // The audit record of one connection.
} as const satisfies Readonly<Record<string, "permanent" | "with-gate" | "prunable">>;

/** Whether a delete marker on this key is legitimate. */
export function isPrunable(bucket: FamilyBucket, key: string): boolean {
  const [family = ""] = key.split(".", 1);
  switch (bucket) {
    // A read ACL is deleted when its lifecycle is retired.
    case "acl":
      return true;
    case "sessions":
      return false;
    case "auth":
      return Object.hasOwn(AUTH_FAMILIES, family) && AUTH_FAMILIES[family as keyof typeof AUTH_FAMILIES] === "prunable";
    case "records":
      return Object.hasOwn(RECORD_KINDS, family) && RECORD_KINDS[family as keyof typeof RECORD_KINDS].deletable;
  }
}
