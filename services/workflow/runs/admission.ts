/**
 * Admits runs and checks their permissions (§14).
 *
 * Invariants
 * 1. An admission is written once, before the run exists. Resuming or migrating never widens it.
 * 2. A run may do only what both its admission and its starter's current grant allow.
 * 3. Once a starter is seen to have lost the capability `run`, the run is revoked for good.
 */
import { z } from "zod";
import { isCode } from "../../../shared/core/broker/errors.ts";
import { covers } from "../../../shared/core/contract/channels.ts";
import { CotalError, ErrorCode, Outcome } from "../../../shared/core/contract/errors.ts";
import { CapabilityName } from "../../../shared/endpoints/contract/wire/capabilities.ts";
import { EndpointName } from "../../../shared/endpoints/contract/wire/names.ts";
import type { RunAdmitArgs } from "../../../shared/identity/contract/managed-identities.ts";
import { AclRow, ledgerKey } from "../../../shared/identity/rows/ledger.ts";
import { Admission, admissionKey } from "../../../shared/workflows/rows/records.ts";
import type { RunRow } from "../../../shared/workflows/rows/runs.ts";
import type { RunLogin } from "../../../shared/daemon/managed-identities.ts";
import type { HostContext } from "../context.ts";
import type { Store } from "../store/store.ts";

/** Ends the run. A program cannot catch it. */
export class RunRevoked extends CotalError {
  constructor() {
    super(ErrorCode.PermissionDenied, "the run was revoked because its starter may no longer run workflows", {
      outcome: Outcome.NotExecuted,
      next: "fork the run as an actor that has the capability run",
    });
  }
}

/** Safe to repeat, but returns only an admission that this call has stored. `restoredBy` names who resumes the run after a restore. */
export async function admitRun(
  host: HostContext,
  request: RunAdmitArgs,
  restoredBy?: string,
): Promise<Admission | undefined> {
  const { owner, actor, uid, starter, ceiling, revision } = await host.identities.admit(request);
  const admission: Admission = {
    version: 1,
    space: host.store.space,
    endpoint: EndpointName.Workflow,
    runId: request.runId,
    instanceId: host.incarnation.instanceId,
    caller: starter,
    identity: { owner, actor, uid },
    ceiling,
    provenance:
      restoredBy === undefined
        ? { kind: "issued", ref: starter, resolvedRevision: revision }
        : { kind: "operator", by: restoredBy, reason: "restored from a backup" },
    admittedAt: host.now(),
  };
  const stored = await host.store.admission.tryCreate(admissionKey("admission", request.runId), admission);
  return stored === undefined ? undefined : admission;
}

/** A restore moves a run's admission to the key `restored`. That one applies until the run is admitted again. */
export async function readAdmission({ admission }: Store, { runId, restored }: RunRow): Promise<Admission> {
  return (await admission.require(admissionKey(restored === true ? "restored" : "admission", runId), Admission)).value;
}

export async function assertNotRevoked({ admission }: Store, runId: string): Promise<void> {
  if ((await admission.read(admissionKey("revoked", runId), z.unknown())) !== undefined) throw new RunRevoked();
}

export async function recordRevocation({ store, now }: HostContext, runId: string): Promise<void> {
  await store.admission.tryCreate(admissionKey("revoked", runId), { version: 1, runId, revokedAt: now() });
}

/** The login is to the front account. With a `takeoverId`, it allows only appends to the run's journal. */
export async function logInAsRun(host: HostContext, runId: string, takeoverId?: string): Promise<RunLogin> {
  await assertNotRevoked(host.store, runId);
  try {
    return await host.identities.login({ runId, takeoverId });
  } catch (error) {
    throw isCode(error, ErrorCode.PermissionDenied) ? new RunRevoked() : error;
  }
}

export type ChannelAccess = Readonly<Record<"mayRead" | "mayPost", (channel: string) => boolean>>;

/** Reads what the run may do now, or throws `RunRevoked`. The broker checks posts against the current grant too. */
export async function checkAdmission(store: Store, { runId, caller, ceiling }: Admission): Promise<ChannelAccess> {
  const [starter] = await Promise.all([
    store.acl.read(ledgerKey.acl(caller, caller.uid), AclRow),
    assertNotRevoked(store, runId),
  ]);
  if (starter?.value.capabilities?.includes(CapabilityName.Run) !== true) throw new RunRevoked();
  return {
    mayRead: (channel) => covers(ceiling.allowSubscribe, channel) && covers(starter.value.allowSubscribe, channel),
    mayPost: (channel) => covers(ceiling.allowPublish, channel),
  };
}
