/**
 * The ledger operations behind endpoint registration (§13.1): name ownership, instance gates (`gate.ts`) and instance
 * credentials (`credential.ts`). "Serving" here means serving an endpoint, not the HTTP feature of that name.
 *
 * A first registration records its intent, reserves an instance ID and creates the gate frozen. A takeover freezes the
 * existing gate, revokes every credential and checks that the old process is gone (`barrier.ts`). In both cases the
 * caller then stores the registration, opens the gate and sets its epoch in one compare-and-set, and records a
 * credential.
 *
 * Invariants
 * 1. A name has one permanent owner (§13.2). Instance IDs are generated here, reserved like lifecycle UIDs and never
 *    reused.
 * 2. The operation ID is derived from the caller's public nkey (`userKey`), so retries are idempotent. If two processes
 *    take over one instance at once, the last one serves and the other is rejected.
 */
import { retryOnConflict } from "../../../core/broker/errors.ts";
import { canonicalDigest } from "../../../core/contract/canonical.ts";
import { ErrorCode, notExecuted } from "../../../core/contract/errors.ts";
import { dotForm } from "../../../core/contract/principals.ts";
import { EndpointNameRow, endpointKey } from "../../rows/endpoints.ts";
import { recordServeCredential } from "./credential.ts";
import { freezeInstanceGate, openInstanceGate } from "./gate.ts";
import { frozenGatesIn } from "./frozen-gates.ts";
import type { AssignRequest, ServeCredentialRequest, RegistrationLedger, RegistrationLedgerDeps } from "./types.ts";
import { createOrRead } from "../store.ts";

const MAX_ATTEMPTS = 8;

export function registrationLedger(deps: RegistrationLedgerDeps): RegistrationLedger {
  return {
    assign: (request) => assign(deps, request),
    begin: (request) => retryOnConflict(MAX_ATTEMPTS, () => freezeInstanceGate(deps, request)),
    open: (request) => retryOnConflict(MAX_ATTEMPTS, () => openInstanceGate(deps, request)),
    enter: (request) => recordCredential(deps, request),
    held: async (cursor) => frozenGatesIn(await deps.gatePage(cursor)),
  };
}

async function assign({ ledger, space, accountKey }: RegistrationLedgerDeps, request: AssignRequest) {
  const { endpoint, owner, by, claimReference } = request;
  const requestDigest = canonicalDigest({ endpoint, owner });
  const { value } = await createOrRead(ledger, "auth", endpointKey.name(endpoint), EndpointNameRow, {
    v: 1,
    kind: "service-name",
    accountPublicKey: accountKey,
    space,
    endpoint,
    owner,
    claimReference: claimReference ?? dotForm(by),
    requestId: `assign-${requestDigest.slice(-32)}`,
    requestDigest,
  });
  if (value.owner !== owner || value.endpoint !== endpoint)
    throw notExecuted(ErrorCode.AlreadyExists, `the name ${endpoint} belongs to another owner`, "choose another name");
  if (claimReference === undefined || claimReference === value.claimReference) return;
  const message = `${endpoint} was assigned with the claim reference ${JSON.stringify(value.claimReference)}`;
  throw notExecuted(ErrorCode.Conflict, message, "omit the claim reference, because it cannot be changed");
}

async function recordCredential(deps: RegistrationLedgerDeps, request: ServeCredentialRequest): Promise<void> {
  // Shared by all attempts, so that one that loses to a takeover revokes the row that an earlier one created.
  const wrote = { row: false };
  await retryOnConflict(MAX_ATTEMPTS, () => recordServeCredential(deps, request, wrote));
}
