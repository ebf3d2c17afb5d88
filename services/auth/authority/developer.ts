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
import { type ActorRow, actorKey } from "../../../shared/identity/rows/actors.ts";
import { ledgerKey } from "../../../shared/identity/rows/ledger.ts";
import { readActor } from "./actor-reads.ts";
import { type AuthorityDeps, retryLedgerConflicts } from "./dependencies.ts";

const UPGRADE_DONE = ledgerKey.stage("upgrade-developer-capabilities");

/** Adds the capabilities if `row` is the developer's and they all fit. Returns any other row unchanged. */
export function withDeveloperCapabilities(developer: Principal | undefined, row: ActorRow): ActorRow {
  if (developer === undefined || !samePrincipal(developer, row)) return row;
  if (row.kind !== "interactive" || row.parent !== undefined) return row;
  const { Spawn, Run, Approve, AssignRoles } = CapabilityName;
  const capabilities = sortedCapabilities([...row.capabilities, Spawn, Run, Approve, AssignRoles]);
  return capabilities.length > MAX_CAPABILITIES ? row : { ...row, capabilities };
}

/** Adds the capabilities to a grant from an earlier version, once per space. */
export async function upgradeDeveloperGrant(deps: AuthorityDeps): Promise<void> {
  const { ledger, developer } = deps;
  if (developer === undefined) return;
  await retryLedgerConflicts(deps, async () => {
    if ((await ledger.read("auth", UPGRADE_DONE)).kind === "value") return;
    const found = await readActor(ledger, developer);
    if (found?.value.state === "active") {
      const row = withDeveloperCapabilities(developer, found.value);
      await ledger.cas("auth", actorKey.actor(developer), row, found.revision);
    }
    await ledger.create("auth", UPGRADE_DONE, { v: 1, at: deps.now() });
  });
}
