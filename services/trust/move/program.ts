/**
 * Moves every space to a new cluster, for `deploy/grow`. The keys stay the same, so every credential stays valid.
 *
 * ```
 * export STATE FOLDER   with the old broker in COTAL_SERVERS, while no client can reach it
 * import STATE FOLDER   with the new, empty cluster in COTAL_SERVERS
 * ```
 *
 * Invariants
 * 1. The export only reads from the old broker.
 * 2. The import sends the cluster only the store accounts. No client can connect until the spaces are set up again, so
 *    a copy that turns out to be incomplete has acknowledged nothing.
 * 3. The import succeeds only if the copy matches, and all three servers have it.
 */
import { join } from "node:path";
import { retry } from "../../../shared/core/async/retry.ts";
import type { Connection } from "../../../shared/core/broker/connection/connect.ts";
import { CotalError, ErrorCode, badRequest, toCotalError } from "../../../shared/core/contract/errors.ts";
import { nowSeconds } from "../../../shared/core/keys/lifetimes.ts";
import { assertNotBeingRemoved } from "../../../shared/identity/keys/folder.ts";
import { storedAuthMode } from "../../../shared/identity/keys/space-file.ts";
import { assertNoUnfinishedRestore } from "../backup-credentials.ts";
import { ensureBrokerTrust } from "../broker-trust.ts";
import { withTrustLock } from "../lock.ts";
import { readMembership } from "../membership.ts";
import { signSpaceAccounts } from "../space-accounts.ts";
import { ensureSpaceTrust } from "../space-trust.ts";
import { withStoreConnection } from "../store-connection.ts";
import { listSpaces } from "../sweep.ts";
import { assertServers, pushAccount, withSystemConnection } from "../system-account.ts";
import { REPLICAS } from "./adjust-rows.ts";
import { exportStreams, importStreams } from "./streams.ts";

const CATCH_UP_MS = 30 * 60_000;

const [command, state = "", folder = ""] = process.argv.slice(2);
const [server = ""] = (process.env["COTAL_SERVERS"] ?? "").split(",");

function spacesToMove(): string[] {
  const spaces = listSpaces(state);
  for (const space of spaces) {
    assertNotBeingRemoved(state, space);
    assertNoUnfinishedRestore(state, space);
  }
  return spaces.filter((space) => storedAuthMode(state, space) !== undefined);
}

function withStore<T>(space: string, run: (connection: Connection) => Promise<T>): Promise<T> {
  return withStoreConnection(server, ensureSpaceTrust(state, space), "stream-mover", run);
}

async function exportSpaces(): Promise<void> {
  for (const space of spacesToMove())
    await withStore(space, (connection) => exportStreams(connection, join(folder, space)));
}

async function importSpaces(): Promise<void> {
  for (const space of spacesToMove()) {
    await pushStoreAccount(space);
    const counts = await withStore(space, ({ nc }) => importStreams(nc, space, join(folder, space)));
    const expired = counts.expired === 0 ? "" : ` Expired meanwhile: ${counts.expired}.`;
    process.stdout.write(
      `Space ${space}: ${counts.streams} streams, ${counts.messages} messages and ${counts.consumers} consumers match.${expired}\n`,
    );
  }
  await retry({ retryIf: () => true, delay: 500, timeoutMs: CATCH_UP_MS }, assertReplicated);
}

async function pushStoreAccount(space: string): Promise<void> {
  const trust = await ensureBrokerTrust(state);
  const { store } = await withTrustLock(state, () => signSpaceAccounts(state, space, trust, nowSeconds()));
  await withSystemConnection(server, trust, async (connection) => {
    await assertServers(connection);
    await pushAccount(connection, store.account, store.jwt, REPLICAS);
  });
}

async function assertReplicated(): Promise<void> {
  const { gap, behind } = await withSystemConnection(server, await ensureBrokerTrust(state), readMembership);
  const problem = gap ?? behind[0];
  if (problem !== undefined) throw new CotalError(ErrorCode.Unavailable, `the copy is not on every server: ${problem}`);
}

try {
  if (command === "export") await exportSpaces();
  else if (command === "import") await importSpaces();
  else throw badRequest("expected export or import", "run deploy/grow");
} catch (thrown) {
  const { message, next } = toCotalError(thrown);
  process.stderr.write(`error: ${message}\n${next === undefined ? "" : `  next: ${next}\n`}`);
  // An abandoned connection attempt must not keep the process running.
  process.exit(1);
}
