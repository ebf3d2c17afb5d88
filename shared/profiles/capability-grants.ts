/** The built-in commands that an agent may call only if its grant has a certain capability (§9). */
import { CapabilityName } from "../endpoints/contract/wire/capabilities.ts";
import type { HolderScope, Row } from "../core/contract/permission-row.ts";
import { approvalRows } from "../checkpoints/permissions.ts";
import { runCallerRows } from "../workflows/permissions/callers.ts";
import { agentLogRows, spawnerRows } from "../agents/permissions/callers.ts";
import { Scope } from "../endpoints/contract/wire/views.ts";
import { attachRows } from "../delegation/permissions.ts";
import { remoteAdminRows } from "../agents/permissions/remote-manager.ts";
import { transferCallerRows } from "../agents/permissions/transfer.ts";

type Rows = (scope: HolderScope) => Row[];

const ROWS_BY_CAPABILITY: Readonly<Record<string, readonly Rows[]>> = {
  // Starting and managing agents.
  [CapabilityName.Spawn]: [spawnerRows],
  // Starting and managing workflow runs.
  [CapabilityName.Run]: [runCallerRows],
  // Decisions and access that are reserved for people.
  [CapabilityName.Approve]: [approvalRows, agentLogRows, attachRows],
  [Scope.Supervise]: [remoteAdminRows],
  [Scope.Admin]: [attachRows, transferCallerRows],
};

export function builtinCapabilityRows(scope: HolderScope, capabilities: readonly string[]): Row[] {
  return Object.entries(ROWS_BY_CAPABILITY).flatMap(([capability, lists]) =>
    capabilities.includes(capability) ? lists.flatMap((rows) => rows(scope)) : [],
  );
}
