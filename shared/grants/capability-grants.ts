/** The built-in commands that an agent may call only if its grant has a certain capability (§9). */
import { CapabilityName } from "../protocol/endpoint/capabilities.ts";
import type { HolderScope, Row } from "./row.ts";
import { approvalRows } from "./state-profile.ts";
import { runCallerRows } from "./run-grants.ts";
import { agentLogRows, spawnerRows } from "./manager-grants.ts";
import { Scope } from "../protocol/endpoint/views.ts";
import { attachRows } from "./delegation-profiles.ts";
import { remoteAdminRows } from "./remote-manager-grants.ts";
import { transferCallerRows } from "./transfer-grants.ts";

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
