/**
 * Records other daemons' credentials in the ledger. They mint their own, but only the auth service writes the ledger.
 *
 * Invariant: only the daemons listed here are accepted, and only under the space's system owner (`isReservedOwner`).
 */
import { recordDaemonRows } from "../../../shared/identity/server/credentials/daemon-credentials.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { dotForm, type Caller } from "../../../shared/core/contract/principals.ts";
import type { DaemonEnterArgs } from "../../../shared/identity/contract/shapes.ts";
import { type AuthorityDeps, assertPrimary } from "./dependencies.ts";

const ALLOWED_DAEMONS: ReadonlySet<string> = new Set(["provisioner", "delivery"]);

/** Returns a new epoch if `args.begin` is set, as it is when the daemon starts. */
export async function recordDaemonCredentials(
  deps: AuthorityDeps,
  caller: Caller,
  args: DaemonEnterArgs,
): Promise<{ readonly epoch?: number }> {
  await assertPrimary(deps);
  const { owner, actor } = caller.principal;
  if (!deps.isReservedOwner(owner) || !ALLOWED_DAEMONS.has(actor)) {
    throw notExecuted(
      ErrorCode.PermissionDenied,
      `${dotForm(caller.principal)} is not a daemon of this space`,
      "only the space's own daemons can use this command",
    );
  }
  return recordDaemonRows(deps.ledger, caller, args, deps.now());
}
