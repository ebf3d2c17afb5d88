/**
 * Runs after a grant loses permissions (§8): removes stored message copies that the actor may no longer read, and
 * closes connections that have the old permissions.
 *
 * Invariants
 * 1. It runs after the ledger is updated, so the old permissions cannot authorise a new connection or copy.
 * 2. `swept` and `ended` mean that the delivery service confirmed the work. `pending` work happens later: copies are
 *    removed before that service writes any more, and connections are narrowed at their next sign-in.
 * 3. Nothing here fails the narrowing. The result only reports progress.
 */
import type { Principal } from "../../../shared/core/contract/principals.ts";
import type { CopyCleanupState, NarrowingProgress } from "../../../shared/identity/contract/shapes.ts";
import type { AuthorityDeps } from "./dependencies.ts";

export type NarrowedAcl = {
  readonly principal: Principal;
  readonly uid: string;
  /**
   * Other principals to disconnect: endpoint instances that the actor may no longer host, and those under which its
   * attach sessions and handles connect.
   */
  readonly instances: readonly Principal[];
  /** Revision of the ACL row. `undefined` if there is none, in which case no copies were ever written. */
  readonly revision: number | undefined;
};

type Deps = Pick<AuthorityDeps, "waitForCopySweep" | "endConnections">;

export async function enforceNarrowing(deps: Deps, acl: NarrowedAcl): Promise<NarrowingProgress> {
  const removal = awaitCopyRemoval(deps, acl);
  const disconnections = [acl.principal, ...acl.instances].map((who) => deps.endConnections(who));
  const [copies, ...ended] = await Promise.all([removal, ...disconnections]);
  return { copies, connections: ended.every(Boolean) ? "ended" : "pending" };
}

export async function awaitCopyRemoval(
  { waitForCopySweep }: Pick<Deps, "waitForCopySweep">,
  { principal, uid, revision }: NarrowedAcl,
): Promise<CopyCleanupState> {
  if (revision === undefined) return "none";
  return (await waitForCopySweep(principal, uid, revision)) ? "swept" : "pending";
}
