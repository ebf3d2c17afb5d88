/** Checks that the grant behind an issuance is unchanged (§13.15). */
import { CotalError, ErrorCode, Outcome } from "../../../core/contract/errors.ts";
import { dotForm, principal } from "../../../core/contract/principals.ts";
import { ActorRow, actorKey } from "../../rows/actors.ts";
import type { GrantSource } from "../../rows/sources.ts";
import { type LedgerStore, readRow } from "../store.ts";

/** Throws `expired` if the grant was changed, revoked or given to another lifecycle. */
export async function assertGrantUnchanged(store: Pick<LedgerStore, "read">, source: GrantSource): Promise<void> {
  const who = principal(source.owner, source.actor);
  const row = await readRow(store, "auth", actorKey.actor(who), ActorRow);
  const unchanged = row?.revision === source.revision && row.value.lifecycleUid === source.uid;
  if (unchanged && row.value.state === "active") return;
  throw new CotalError(ErrorCode.Expired, `the grant of ${dotForm(who)} behind this issuance has changed`, {
    outcome: Outcome.NotExecuted,
    next: "request a new issuance from the current grant",
  });
}
