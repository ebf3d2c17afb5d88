/**
 * Updates the configuration of streams from an earlier version. The daemon that writes the ledger runs it at startup.
 */
import type { Drift } from "../core/broker/streams/ensure.ts";
import { upgradeStreams } from "../core/broker/streams/upgrade.ts";
import type { TaskConnector } from "./ledger.ts";
import type { SpaceScope } from "./scope.ts";

export async function applyUpgrades(
  { space, log }: SpaceScope,
  connect: TaskConnector,
  steps: readonly Drift[],
): Promise<void> {
  const connection = await connect("upgrader", "store-upgrader", {});
  try {
    await upgradeStreams(connection.nc, space, steps);
    for (const { stream, field } of steps) log.warn("Upgraded a store from an earlier version", { stream, field });
  } finally {
    await connection.drain();
  }
}
