/**
 * Refuses to register a pool with targets while a daemon runs that would ignore them. Up to version 0.7.0, a provisioner
 * accepts and leases an item without checking its target, and a retirement leaves the item queued.
 */
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { countOlderInstances } from "../../../shared/daemon/instance-lease.ts";
import type { CommandDocument } from "../../../shared/endpoints/contract/schema/documents.ts";
import { EndpointName } from "../../../shared/endpoints/contract/wire/names.ts";
import type { SpaceContext } from "../context.ts";

/** The first `DAEMON_GENERATION` in which pool items can have targets. */
const POOL_TARGETS = 1;

export async function assertPoolTargetsSupported(
  context: SpaceContext,
  commands: readonly CommandDocument[],
): Promise<void> {
  const pool = commands.find((command) => command.pool !== undefined && command.targeted);
  const older = pool && (await findOlderDaemon(context));
  if (pool === undefined || older === undefined) return;
  throw notExecuted(
    ErrorCode.FailedPrecondition,
    `the pool ${pool.name} has target modes, but ${older} of this space is too old for them`,
    "finish the upgrade, then register again",
  );
}

async function findOlderDaemon({ store, space, registration }: SpaceContext): Promise<string | undefined> {
  // An open space has neither instance leases nor retirements.
  if (registration === undefined) return undefined;
  const provisioners = { space, service: EndpointName.Provisioner };
  if ((await countOlderInstances(store, provisioners, POOL_TARGETS)) > 0) return "a provisioner";
  const auth = await registration.authGeneration();
  return auth !== undefined && auth < POOL_TARGETS ? "the auth service" : undefined;
}
