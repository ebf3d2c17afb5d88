/**
 * §13.1 forbids a takeover that cannot revoke its predecessor, and without sign-in no daemon can. In strict mode, a
 * static space therefore allows a takeover only if there is nothing left to revoke. An open space allows none.
 *
 * Invariant: the refusal comes before the first write, so that the predecessor keeps serving.
 */
import { retry } from "../../../shared/core/async/retry.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { RegistrationStatus } from "../../../shared/endpoints/rows/instances.ts";
import { recordKey } from "../../../shared/endpoints/rows/record-kinds.ts";
import { EndpointGateRow, endpointKey } from "../../../shared/identity/rows/endpoints.ts";
import { instanceTakeoverId } from "../../../shared/identity/server/instances/keys.ts";
import { readLogin } from "../../../shared/identity/server/instances/login.ts";
import { type LedgerStore, readRow } from "../../../shared/identity/server/store.ts";
import type { SpaceContext } from "../context.ts";

type Takeover = { readonly endpoint: string; readonly instanceId: string; readonly userKey: string };

/** A drained instance does not wait for its last status to be stored. */
const STATUS_WAIT = { until: Boolean, delay: 100, timeoutMs: 2000 };

export async function assertTakeoverAllowed(context: SpaceContext, takeover: Takeover): Promise<void> {
  const { isStrict, settings, authority } = context;
  if (isStrict !== true || settings.auth === "user") return;
  if (authority === undefined) {
    throw notExecuted(
      ErrorCode.FailedPrecondition,
      "an open space cannot disconnect an instance, so strict mode allows no takeover",
      "omit the instance ID to register a new instance",
    );
  }
  if (await retry(STATUS_WAIT, () => hasNoPredecessor(authority.ledger, takeover, context.now()))) return;
  throw notExecuted(
    ErrorCode.FailedPrecondition,
    "a static space cannot revoke an instance's credential, so strict mode allows no takeover while it may be in use",
    "drain the previous process or let its credential expire, or omit the instance ID to register a new instance",
  );
}

/** An instance keeps one key for all its renewals and never stores it, so its credentials end with its process. */
async function hasNoPredecessor(ledger: LedgerStore, takeover: Takeover, now: number): Promise<boolean> {
  const { endpoint, instanceId, userKey } = takeover;
  const [gate, status, login] = await Promise.all([
    readRow(ledger, "auth", endpointKey.gate(endpoint, instanceId), EndpointGateRow),
    readRow(ledger, "records", recordKey("svc", { endpoint, instanceId }, "status"), RegistrationStatus),
    readLogin(ledger, instanceId),
  ]);
  // The ledger reports an unknown instance.
  if (gate === undefined) return true;
  const opId = gate.value.state === "frozen" ? gate.value.op.opId : gate.value.lastTakeoverOpId;
  const isRetry = opId === instanceTakeoverId(userKey);
  const isDrained = status?.value.state === "stopped" && status.value.epoch === gate.value.processEpoch;
  const isExpired = login?.value.epoch === gate.value.processEpoch && login.value.expires * 1000 < now;
  return isRetry || isDrained || isExpired;
}
