/** The migrations of a space's ledger. The primary runs them before it serves. */
import type { Migration, VersionedStore } from "../../../shared/daemon/migrations/migrate.ts";
import { actorKey } from "../../../shared/identity/rows/actors.ts";
import { ledgerKey } from "../../../shared/identity/rows/ledger.ts";
import { readRow } from "../../../shared/identity/server/store.ts";
import { LEDGER_VERSION_KEY, VersionRow } from "../../../shared/spaces/rows.ts";
import { readActor } from "../authority/actor-reads.ts";
import { type AuthorityDeps, retryLedgerConflicts } from "../authority/dependencies.ts";
import { withDeveloperCapabilities } from "../authority/developer.ts";

/** Raise `DATA_VERSIONS.ledger` with each new entry. */
export const LEDGER_MIGRATIONS: readonly Migration<AuthorityDeps>[] = [
  { title: "Let the local user start agents and runs", run: addDeveloperCapabilities },
];

export function ledgerVersion(deps: AuthorityDeps): VersionedStore {
  const { ledger, space } = deps;
  const read = () => readRow(ledger, "auth", LEDGER_VERSION_KEY, VersionRow);
  return {
    name: `the ledger of space ${space}`,
    readVersion: async () => (await read())?.value.version ?? 0,
    writeVersion: (version) =>
      retryLedgerConflicts(deps, async () => {
        const stored = await read();
        if (stored === undefined) await ledger.create("auth", LEDGER_VERSION_KEY, { version });
        else if (stored.value.version < version)
          await ledger.cas("auth", LEDGER_VERSION_KEY, { version }, stored.revision);
      }),
  };
}

/** Releases 0.2.0 to 0.9.0 wrote this row after the same step. The user may have narrowed the grant since. */
const DONE_BY_EARLIER_RELEASE = ledgerKey.stage("upgrade-developer-capabilities");

/** In 0.1.0, the development issuer's user had no capabilities. */
async function addDeveloperCapabilities(deps: AuthorityDeps, onItem: () => void): Promise<void> {
  const { ledger, developer } = deps;
  if (developer === undefined || (await ledger.read("auth", DONE_BY_EARLIER_RELEASE)).kind === "value") return;
  await retryLedgerConflicts(deps, async () => {
    const found = await readActor(ledger, developer);
    if (found?.value.state !== "active") return;
    const row = withDeveloperCapabilities(developer, found.value);
    await ledger.cas("auth", actorKey.actor(developer), row, found.revision);
    onItem();
  });
}
