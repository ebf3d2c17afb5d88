/**
 * Records the credential with which an endpoint instance serves requests (§13.1). After writing its row, this rewrites
 * the instance's gate unchanged. That fails if a takeover has begun, and the credential must then not be handed out.
 */
import { unlessConflict } from "../../../core/broker/storage/write.ts";
import { dotForm } from "../../../core/contract/principals.ts";
import { EndpointCredentialRow, EndpointGateRow, endpointKey, instancePrincipal } from "../../rows/endpoints.ts";
import { startedCurrentEpoch, instanceReplacedError } from "./keys.ts";
import type { ServeCredentialRequest, RegistrationLedgerDeps } from "./types.ts";
import { type LedgerStore, type Row, readRow } from "../store.ts";

/** Makes one attempt, and throws `conflict` to request a retry. `wrote` tracks whether any attempt created the row. */
export async function recordServeCredential(
  deps: RegistrationLedgerDeps,
  request: ServeCredentialRequest,
  wrote: { row: boolean },
): Promise<void> {
  const { ledger } = deps;
  const { endpoint, owner, instanceId, epoch, userKey, expires } = request;
  const gateKey = endpointKey.gate(endpoint, instanceId);
  const rowKey = endpointKey.cred(endpoint, instanceId, userKey);
  const [gate, found] = await Promise.all([
    readRow(ledger, "auth", gateKey, EndpointGateRow),
    readRow(ledger, "auth", rowKey, EndpointCredentialRow),
  ]);
  const who = dotForm(instancePrincipal(owner, instanceId));
  if (gate?.value.state !== "open" || gate.value.principal !== who || gate.value.processEpoch !== epoch) {
    const obsolete = wrote.row || (found?.value.processEpoch ?? 0) < (gate?.value.processEpoch ?? 0);
    // The gate is closed or has moved on. Revoke the row if this call created it or an earlier epoch left it behind.
    if (obsolete && found?.value.state === "active") await rollBack(ledger, rowKey, found);
    throw instanceReplacedError(endpoint, instanceId);
  }
  const row: EndpointCredentialRow = {
    credentialId: userKey,
    endpoint,
    holderPrincipal: who,
    lifecycleUid: instanceId,
    processEpoch: epoch,
    sourceChain: ["root"],
    state: "active",
    exp: expires,
  };
  // Only the user nkey that started this epoch may get a new row. An existing row can only have its expiry extended.
  if (found === undefined && !(await startedCurrentEpoch(deps, gate.value, request)))
    throw instanceReplacedError(endpoint, instanceId);
  if (found === undefined) await ledger.create("auth", rowKey, row);
  else if (found.value.state !== "active" || found.value.processEpoch !== epoch)
    throw instanceReplacedError(endpoint, instanceId);
  else if (found.value.exp < expires) await ledger.cas("auth", rowKey, row, found.revision);
  wrote.row ||= found === undefined;
  await ledger.cas("auth", gateKey, gate.value, gate.revision);
}

/** Revokes the row of a mint that lost to a takeover. A concurrent change to the row takes precedence. */
async function rollBack(ledger: LedgerStore, key: string, row: Row<EndpointCredentialRow>): Promise<void> {
  await unlessConflict(ledger.cas("auth", key, { ...row.value, state: "revoked" }, row.revision));
}
