/** Handles the grants and the provisioner of earlier releases. */
import { isCode } from "../../shared/core/broker/errors.ts";
import { ErrorCode } from "../../shared/core/contract/errors.ts";
import { actorKey } from "../../shared/identity/rows/actors.ts";
import { ledgerKey } from "../../shared/identity/rows/ledger.ts";
import { readActor } from "./authority/actor-reads.ts";
import { type AuthorityDeps, retryLedgerConflicts } from "./authority/dependencies.ts";
import { withDeveloperCapabilities } from "./authority/developer.ts";

const UPGRADE_DONE = ledgerKey.stage("upgrade-developer-capabilities");

/** Adds the developer's capabilities to a grant of 0.1.0, once per space. Tested in test/identity/unit/managed.test.ts. */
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

/**
 * A provisioner of 0.3.0 or earlier refuses to register a manager for the auth service. The manager works without the
 * record, and gets it when it next starts.
 */
export const isRefusedByOlderProvisioner = (thrown: unknown): boolean => isCode(thrown, ErrorCode.PermissionDenied);
