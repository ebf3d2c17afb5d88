/**
 * The two requests with which a manager repairs its own instance (§13.1). `prepare` does the same by itself, so only
 * managers of other authors send them.
 *
 * Invariants
 * 1. Every check comes before the first effect, and neither request can be forced.
 * 2. Only a complete scan of the broker's connections counts as proof that a holder is gone.
 */
import { retryOnConflict } from "../../../shared/core/broker/errors.ts";
import { ErrorCode, badRequest, notExecuted } from "../../../shared/core/contract/errors.ts";
import { type Principal, dotForm } from "../../../shared/core/contract/principals.ts";
import { EndpointName } from "../../../shared/endpoints/contract/wire/names.ts";
import type { MaintenanceStep, Registration } from "../../../shared/identity/contract/authorities.ts";
import {
  EndpointCredentialRow,
  type EndpointGateRow,
  endpointKey,
  instancePrincipal,
} from "../../../shared/identity/rows/endpoints.ts";
import { type AuthorityRef, requireAuthority } from "../../../shared/identity/server/authorities.ts";
import { openInstanceGate, revokeAll } from "../../../shared/identity/server/instances/gate.ts";
import { type Row, parseLedgerRow } from "../../../shared/identity/server/store.ts";
import type { PrincipalVerdict } from "../../../shared/messaging/contract/delivery-shapes.ts";
import type { AuthorityDeps } from "../authority/dependencies.ts";
import { registrationDeps } from "../authority/instances.ts";
import { denied } from "../managed/delegator.ts";
import { calloutOnly, readGate } from "./operations.ts";

export type MaintenanceDeps = AuthorityDeps & {
  /** Looks for a principal's connections without closing them. */
  readonly liveness: (who: Principal) => Promise<PrincipalVerdict["state"]>;
};

const endpoint = EndpointName.Manager;
const MAX_ATTEMPTS = 8;
const EVICTION_STATES = { none: "gone", some: "live", unknown: "unknown" } as const;

export async function maintain(deps: MaintenanceDeps, ref: AuthorityRef, step: MaintenanceStep): Promise<Registration> {
  const { instanceId, owner } = ref;
  await requireAuthority(deps, ref);
  if ((step.targetInstanceId ?? instanceId) !== instanceId)
    throw denied("a manager can repair only its own instance", "no other instance can block its registration");
  const gate = await readGate(deps, endpoint, instanceId);
  if (gate === undefined)
    throw notExecuted(ErrorCode.FailedPrecondition, "this manager has never prepared", "prepare first");
  if (step.kind === "reconcile-registration") return { instanceId, owner, epoch: await reconcile(deps, ref, gate) };
  return {
    instanceId,
    owner,
    epoch: gate.value.processEpoch,
    evictions: await evict(deps, ref, gate, step.principals),
  };
}

async function evict(
  deps: MaintenanceDeps,
  { owner, instanceId }: AuthorityRef,
  { revision }: Row<EndpointGateRow>,
  principals: readonly string[] | undefined,
): Promise<Registration["evictions"]> {
  if (principals === undefined || new Set(principals).size < principals.length)
    throw badRequest("evict-family-principal needs principals, each named once", "list 1 to 256 as OWNER.ACTOR");
  const after = { key: endpointKey.gate(endpoint, instanceId), revision };
  const holders = await deps.ledger.scan(
    { bucket: "auth", family: endpointKey.credsOf(endpoint, instanceId), after },
    (key, found) => parseLedgerRow("auth", key, found, EndpointCredentialRow)?.value.holderPrincipal,
  );
  // Every credential of an instance has the same holder.
  const holder = instancePrincipal(owner, instanceId);
  const foreign = principals.find((name) => name !== dotForm(holder) || !holders.includes(name));
  if (foreign !== undefined)
    throw denied(
      `${foreign} holds no credential of this instance`,
      `name only ${dotForm(holder)}, once it has activated`,
    );
  const { kind } = await deps.evictAndVerify(holder);
  return principals.map((principal) => ({ principal, state: EVICTION_STATES[kind] }));
}

/** Completes the frozen registration without issuing a credential for it, and returns the epoch. */
async function reconcile(deps: MaintenanceDeps, ref: AuthorityRef, gate: Row<EndpointGateRow>): Promise<number> {
  const { owner, instanceId } = ref;
  const { value } = gate;
  if (value.state !== "frozen" || value.op.kind === "retirement")
    throw notExecuted(ErrorCode.FailedPrecondition, "this instance has no unfinished registration", "send prepare");
  const holder = instancePrincipal(owner, instanceId);
  const state = await deps.liveness(holder);
  if (state !== "gone") {
    const [code, why] = state === "live" ? [ErrorCode.FailedPrecondition, "is"] : [ErrorCode.Unavailable, "may be"];
    throw notExecuted(code, `${dotForm(holder)} ${why} still connected`, "evict it first, or send prepare");
  }
  const ledger = calloutOnly(registrationDeps(deps));
  const epoch = value.processEpoch + (value.op.kind === "takeover" ? 1 : 0);
  await ledger.barrier(holder, await revokeAll(ledger, { endpoint }, instanceId, gate));
  const opening = {
    endpoint,
    instanceId,
    opId: value.op.opId,
    epoch,
    registrationRevision: value.registrationRevision,
  };
  await retryOnConflict(MAX_ATTEMPTS, () => openInstanceGate(ledger, opening));
  return epoch;
}
