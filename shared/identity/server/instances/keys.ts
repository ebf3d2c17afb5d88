/**
 * Identifies an endpoint registration or takeover by the public nkey of the process that requested it (§13.1).
 *
 * Only the key that started an instance's current epoch can serve it. A key replaced by a takeover never can again.
 */
import { type CotalError, ErrorCode, notExecuted } from "../../../core/contract/errors.ts";
import { type EndpointGateRow, RegistrationStage, endpointKey } from "../../rows/endpoints.ts";
import type { ServeCredentialRequest, RegistrationLedgerDeps } from "./types.ts";
import { readRow } from "../store.ts";

// The operation IDs of a first registration and of a takeover.
export const instanceActivationId = (userKey: string): string => `serve-${userKey}`;
export const instanceTakeoverId = (userKey: string): string => `take-${userKey}`;

/** Whether this nkey made the latest takeover or, if there was none, the first registration. */
export async function startedCurrentEpoch(
  { ledger }: Pick<RegistrationLedgerDeps, "ledger">,
  { lastTakeoverOpId }: EndpointGateRow,
  { instanceId, userKey }: Pick<ServeCredentialRequest, "instanceId" | "userKey">,
): Promise<boolean> {
  if (lastTakeoverOpId !== undefined) return lastTakeoverOpId === instanceTakeoverId(userKey);
  const registration = await readRow(
    ledger,
    "auth",
    endpointKey.stage(instanceActivationId(userKey)),
    RegistrationStage,
  );
  return registration?.value.instanceId === instanceId;
}

export function instanceReplacedError(endpoint: string, instanceId: string): CotalError {
  return notExecuted(
    ErrorCode.Expired,
    `another process has taken over instance ${instanceId} of ${endpoint}`,
    "stop this process, or register again",
  );
}
