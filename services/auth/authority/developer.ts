/**
 * Automatically lets the development issuer's user spawn agents, start runs, approve requests and assign roles. The
 * capabilities are stored in the grant of that user's `cli` actor (`developer`), so `cotal actor narrow` can remove
 * them.
 */
import { type Principal, samePrincipal } from "../../../shared/core/contract/principals.ts";
import {
  CapabilityName,
  MAX_CAPABILITIES,
  sortedCapabilities,
} from "../../../shared/endpoints/contract/wire/capabilities.ts";
import type { ActorRow } from "../../../shared/identity/rows/actors.ts";

/** Adds the capabilities if `row` is the developer's and they all fit. Returns any other row unchanged. */
export function withDeveloperCapabilities(developer: Principal | undefined, row: ActorRow): ActorRow {
  if (developer === undefined || !samePrincipal(developer, row)) return row;
  if (row.kind !== "interactive" || row.parent !== undefined) return row;
  const { Spawn, Run, Approve, AssignRoles } = CapabilityName;
  const capabilities = sortedCapabilities([...row.capabilities, Spawn, Run, Approve, AssignRoles]);
  return capabilities.length > MAX_CAPABILITIES ? row : { ...row, capabilities };
}
