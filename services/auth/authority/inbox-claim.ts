/**
 * Reserves a plain inbox nonce for one lifecycle (§10). Reply subjects show the nonce to other clients, and one that
 * could connect with it would receive the holder's direct messages.
 *
 * A claim is an evidence row under a key made from the nonce's hash, so it is pruned like the others, once the last JWT
 * with that inbox has expired. It is written before the JWT is sent, by create or compare-and-set.
 */
import { createHash } from "node:crypto";
import { retryOnConflict } from "../../../shared/core/broker/errors.ts";
import { CotalError, ErrorCode, Outcome } from "../../../shared/core/contract/errors.ts";
import { encodeToken } from "../../../shared/core/contract/principals.ts";
import { NatkeyRow, actorKey } from "../../../shared/identity/rows/actors.ts";
import { type LedgerStore, parseLedgerRow, putRow } from "../../../shared/identity/server/store.ts";

const MAX_ATTEMPTS = 4;

export class InboxInUse extends CotalError {
  constructor() {
    super(ErrorCode.PermissionDenied, "another actor uses this inbox nonce", { outcome: Outcome.NotExecuted });
  }
}

/** 55 lower-case letters and digits. */
export const inboxHash = (nonce: string): string => encodeToken(createHash("sha512").update(nonce).digest(), 55);

/** `row` is the connection's evidence row. Throws `InboxInUse` if another lifecycle holds the nonce. */
export function claimInbox(ledger: LedgerStore, nonce: string, row: NatkeyRow): Promise<void> {
  const key = actorKey.natkey(`U${inboxHash(nonce).toUpperCase()}`);
  return retryOnConflict(MAX_ATTEMPTS, async () => {
    const raw = await ledger.read("auth", key);
    const held = parseLedgerRow("auth", key, raw, NatkeyRow)?.value;
    if (held !== undefined && held.lifecycleUid !== row.lifecycleUid) throw new InboxInUse();
    // Written even if it does not change, because the claim may have expired and be about to be pruned.
    const claim = { ...row, exp: Math.max(row.exp, held?.exp ?? 0) };
    await putRow(ledger, "auth", key, claim, raw.kind === "absent" ? undefined : raw);
  });
}
