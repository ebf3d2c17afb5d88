/** Claims a manager's data directory, which holds its instance id and whether it runs agents. */
import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { ErrorCode, notExecuted } from "../../shared/core/contract/errors.ts";
import { tryLock } from "../../shared/core/keys/file-lock.ts";
import { readOrCreateUid, writePrivate } from "../../shared/identity/keys/folder.ts";
import type { SpaceScope } from "../../shared/daemon/scope.ts";
import type { ManagerSettings } from "./config.ts";
import { assertDataNotNewer, migrateManagerData } from "./migrations/index.ts";
import { adoptRunner } from "./runner/control/handle.ts";

/** Returns the function that releases the lock. `next` is the advice in the error if the directory is in use. */
export function lockDirectory(data: string, next: string): () => void {
  const release = tryLock(join(data, "lock"));
  if (release === undefined) throw notExecuted(ErrorCode.Conflict, `another manager is using ${data}`, next);
  return release;
}

/**
 * Stops the runners that a killed manager left, if this one shuts down before it has adopted them. Does nothing while
 * another manager uses the directory, or if its data is newer than this program.
 */
export async function stopUnadoptedRunners(data: string): Promise<void> {
  const agents = join(data, "agents");
  const release = existsSync(agents) ? tryLock(join(data, "lock")) : undefined;
  if (release === undefined) return;
  try {
    if (!isReadable(data)) return;
    await Promise.all(readdirSync(agents).map(async (id) => (await adoptRunner(join(agents, id)))?.stop()));
  } finally {
    release();
  }
}

function isReadable(data: string): boolean {
  try {
    assertDataNotNewer(data);
    return true;
  } catch {
    // The attempt to start has reported it.
    return false;
  }
}

/**
 * Locks the directory, and migrates its data.
 *
 * The execution mode says whether the instance runs agents (`local`) or not (`forward`, `none`). If it is unset, the
 * stored answer applies. That never changes (§9), because the instance's agents would be left unmanaged.
 */
export async function claimInstance(
  scope: Pick<SpaceScope, "onClose" | "log">,
  { data, execution }: Pick<ManagerSettings, "data" | "execution">,
): Promise<{ readonly instanceId: string; readonly runsAgents: boolean }> {
  scope.onClose(lockDirectory(data, "give each manager its own COTAL_MANAGER_DATA"));
  assertDataNotNewer(data);
  const [idFile, marker] = [join(data, "instance"), join(data, "no-execution")];
  const isNew = !existsSync(idFile) && !existsSync(join(data, "agents"));
  if (isNew && (execution === "none" || execution === "forward")) writePrivate(marker, "");
  const runsAgents = !existsSync(marker);
  if (execution === undefined || runsAgents === (execution === "local")) {
    const instanceId = readOrCreateUid(idFile);
    await migrateManagerData({ data, log: scope.log });
    return { instanceId, runsAgents };
  }
  const stored = runsAgents ? "local" : "forward or none";
  throw notExecuted(
    ErrorCode.FailedPrecondition,
    `the manager in ${data} was created with execution ${stored}, which cannot be changed`,
    "unset COTAL_MANAGER_EXECUTION, or use an empty COTAL_MANAGER_DATA",
  );
}
