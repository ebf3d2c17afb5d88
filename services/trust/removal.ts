/**
 * The trust program's part in removing a space: it disables the accounts, and deletes the stored data and the keys.
 *
 * Invariants
 * 1. The first step renames the space's trust folder. From then on the space no longer counts as existing, and it
 *    cannot be created again until the caller has deleted its other files, and the renamed folder last.
 * 2. The accounts' keys are deleted only after the broker has deleted the data, so every step can be repeated.
 */
import { existsSync, realpathSync, rmSync } from "node:fs";
import { join } from "node:path";
import { removeDurably, renameDurably } from "../../shared/core/durable-files.ts";
import { z } from "zod";
import { retry } from "../../shared/core/async/retry.ts";
import { apiRequest } from "../../shared/core/broker/api.ts";
import { createGather } from "../../shared/core/broker/cluster/gather.ts";
import type { Connection } from "../../shared/core/broker/connection/connect.ts";
import { jsApi, sys } from "../../shared/core/contract/broker-subjects.ts";
import { markClosed } from "../../shared/identity/keys/closed-spaces.ts";
import { DAEMON_NAMES } from "../../shared/identity/keys/daemons.ts";
import { readOrCreateKey, trustPaths } from "../../shared/identity/keys/folder.ts";
import { disabledAccount } from "./account-jwts.ts";
import { ensureBrokerTrust } from "./broker-trust.ts";
import { flushAccounts } from "./push/flush-accounts.ts";
import { assertServers, pushAccount, withSystemConnection } from "./system-account.ts";

/** In the order in which they are disabled. The store's key is deleted first, which marks this part as done. */
const ACCOUNTS = ["auth", "front", "store"] as const;
/** Less than the time for which other commands wait for the trust lock. */
const CLOSE_WAIT_MS = 12_000;
const PURGE_TIMEOUT_MS = 25_000;

export async function removeSpace(state: string, space: string, server: string): Promise<object> {
  const paths = trustPaths(state);
  const keyFile = (account: string): string => join(paths.removing(space), `${account}.nk`);
  const trust = await ensureBrokerTrust(state);
  await withSystemConnection(server, trust, async (connection) => {
    const servers = (await assertServers(connection)).length;
    if (existsSync(paths.spaceTrust(space))) renameDurably(paths.spaceTrust(space), paths.removing(space));
    markClosed(state, space);
    if (!existsSync(keyFile("store"))) return;
    const store = readOrCreateKey(keyFile("store"), "account").publicKey;
    await waitForDaemonsToLeave(connection, store, servers);
    for (const account of ACCOUNTS) {
      const key = readOrCreateKey(keyFile(account), "account");
      const jwt = await disabledAccount(trust.operator, key, `${space}.${account}`);
      await pushAccount(connection, key.publicKey, jwt, servers);
    }
    flushAccounts(state);
    await apiRequest(connection.nc, jsApi.accountPurge(store), `delete the data of ${space}`, {}, PURGE_TIMEOUT_MS);
  });
  for (const account of ACCOUNTS.toReversed()) rmSync(keyFile(account), { force: true });
  for (const daemon of DAEMON_NAMES) {
    const folder = paths.keys(daemon, space);
    // In a container, the folder is a link to the daemon's volume.
    if (existsSync(folder)) removeDurably(realpathSync(folder));
    rmSync(folder, { force: true });
  }
  return { kind: "space-removed", space };
}

const ConnectionCount = z.looseObject({ data: z.looseObject({ total: z.number() }).optional() });

/** Lets the daemons close the space in order. The broker disconnects any that have not done so in time. */
async function waitForDaemonsToLeave(connection: Connection, store: string, servers: number): Promise<void> {
  const gather = createGather(connection);
  const request = JSON.stringify({ acc: store, limit: 1 });
  await retry({ until: Boolean, delay: 100, timeoutMs: CLOSE_WAIT_MS }, async () => {
    const replies = await gather(sys.ping("CONNZ"), request, ({ length }) => length >= servers);
    return replies.every((reply) => (ConnectionCount.parse(reply.json()).data?.total ?? 0) === 0);
  });
}
