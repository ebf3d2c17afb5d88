/**
 * Reads and changes an unattended service's `svcint` row (§13.1).
 *
 * Invariants
 * 1. A request is stored as an intent before its first effect. Intents never change, and an instance has at most 64.
 * 2. The ledger decides whether the row's registration is current. So a takeover that did not write the row, such as one
 *    over NATS, still makes its witness stale. So does rotating the owner's actor.
 */
import { retryOnConflict } from "../../../../shared/core/broker/errors.ts";
import { canonicalDigest } from "../../../../shared/core/contract/canonical.ts";
import { recordKey } from "../../../../shared/endpoints/rows/record-kinds.ts";
import { EndpointGateRow, endpointKey } from "../../../../shared/identity/rows/endpoints.ts";
import { HeadRow } from "../../../../shared/identity/rows/ledger.ts";
import { readRow } from "../../../../shared/identity/server/store.ts";
import { type Intent, IntentsRow, type Proposal, type Witness } from "../../../../shared/user-services/rows.ts";
import { grantsOf } from "../../context.ts";
import { type ServiceContext, recordsOf } from "../store.ts";
import { Denial, changedBody } from "./denials.ts";
import { type Operation, readPermanent } from "./operations.ts";

const MAX_INTENTS = 64;
const ATTEMPTS = 16;
/** An interrupted registration excludes others for this long. Each of its attempts has a much shorter deadline. */
const PENDING_MS = 120_000;

export type Instance = {
  readonly row: IntentsRow;
  readonly revision: number | undefined;
  /** The row's registration, unless it has been replaced. */
  readonly current: IntentsRow["registration"];
  /** Whether a registration has shut the previous process out, and not yet completed. */
  readonly isFrozen: boolean;
};

export async function readInstance(context: ServiceContext, proposal: Proposal): Promise<Instance> {
  const { endpoint, instanceId } = proposal;
  // In the other order, a registration that completes in between would look replaced.
  const stored = await readPermanent(context, recordKey("svcint", { instanceId }), IntentsRow);
  const gate = (await readRow(grantsOf(context), "auth", endpointKey.gate(endpoint, instanceId), EndpointGateRow))
    ?.value;
  const row = stored?.value ?? { intents: [] };
  const isCurrent =
    gate !== undefined &&
    row.registration?.witness.processEpoch === gate.processEpoch &&
    row.registration.hostCredentialId === (await rootOfHost(context, proposal));
  const current = isCurrent ? row.registration : undefined;
  return { row, revision: stored?.revision, current, isFrozen: gate?.state === "frozen" };
}

/** The id of the root credential of the owner's actor, or an empty string while it has none. */
export async function rootOfHost(context: ServiceContext, { host }: Proposal): Promise<string> {
  return (await recordsOf(context).read(recordKey("lifecycle", host), HeadRow))?.value.currentCredentialId ?? "";
}

/** Returns `undefined` instead of false, and also for a damaged row, which must not hide the owner's list. */
export async function isUnattended(context: ServiceContext, proposal: Proposal): Promise<true | undefined> {
  const row = await recordsOf(context).readIfValid(recordKey("svcint", proposal), IntentsRow);
  return (row !== undefined && (await readInstance(context, proposal)).current?.isActivated) || undefined;
}

/** Stores what `change` returns, unless that is the row itself. After a conflict, `change` runs again. */
export function changeInstance(
  context: ServiceContext,
  proposal: Proposal,
  change: (instance: Instance) => IntentsRow,
): Promise<IntentsRow> {
  return retryOnConflict(ATTEMPTS, async () => {
    const instance = await readInstance(context, proposal);
    const next = change(instance);
    if (next !== instance.row)
      await recordsOf(context.state).put(recordKey("svcint", proposal), next, { ifRevision: instance.revision });
    return next;
  });
}

/** Returns the intent of an earlier attempt. Denies the request if that had another body. */
export function findIntent({ intents }: IntentsRow, { operationId, digest }: Operation): Intent | undefined {
  const found = intents.find((intent) => intent.operationId === operationId);
  if (found !== undefined && found.digest !== digest) throw changedBody();
  return found;
}

/** Returns the row itself if it has the intent already. `witness` is the registration that the request builds on. */
export function withIntent(
  { now }: ServiceContext,
  row: IntentsRow,
  operation: Operation,
  request: Pick<Intent, "operation" | "requestId"> & { readonly witness: Witness | undefined },
): IntentsRow {
  if (findIntent(row, operation) !== undefined) return row;
  if (row.intents.length >= MAX_INTENTS) {
    const next = "repeat an earlier request id, or revoke the service and propose it again";
    throw new Denial("resource-exhausted", `an instance may use at most ${MAX_INTENTS} request ids`, next);
  }
  const { witness, requestId } = request;
  const intent: Intent = {
    operationId: operation.operationId,
    operation: request.operation,
    requestId,
    digest: operation.digest,
    witness: witness && { digest: canonicalDigest(witness), requestId: witness.requestId },
    at: now(),
  };
  return { ...row, intents: [...row.intents, intent] };
}

/** The registration that may still be running. */
export const runningRegistration = ({ now }: ServiceContext, { pending }: IntentsRow): IntentsRow["pending"] =>
  pending !== undefined && now() < pending.at + PENDING_MS ? pending : undefined;

export const isSameWitness = (a: Witness | undefined, b: Witness | undefined): boolean =>
  canonicalDigest(a ?? null) === canonicalDigest(b ?? null);

export const registrationPending = (): Denial =>
  new Denial("registration-pending", "another registration of this instance is under way", "try again shortly");
