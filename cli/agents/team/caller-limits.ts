/** Applies the limits that a team file's roles have for each caller, as `cotal task limits` would. */
import { isDeepStrictEqual } from "node:util";
import { watchRestarts } from "../../../shared/endpoints/client/restart-wait.ts";
import { EndpointName } from "../../../shared/endpoints/contract/wire/names.ts";
import type { CallerLimits, RoleLimits } from "../../../shared/requests/contract/caller-limits.ts";
import { operatorCredentials, withClient } from "../../core/connection/operator.ts";
import type { Target } from "../../core/connection/target.ts";
import type { Output } from "../../core/output/output.ts";
import { canActAsOperator } from "../../requests/operator/connection.ts";
import { describeLimits, listRoleLimits, storeRoleLimits } from "../../requests/limits.ts";
import type { WantedAgents } from "./plan.ts";

/** Also removes the limits that the team has set earlier, and no longer has. Anyone but the operator gets a warning. */
export async function applyCallerLimits(
  target: Target,
  { dryRun = false }: { readonly dryRun?: boolean },
  out: Output,
  labels: WantedAgents["labels"],
  wanted: ReadonlyMap<string, CallerLimits>,
): Promise<void> {
  if (!canActAsOperator(target)) {
    if (wanted.size > 0) warn(out);
    return;
  }
  await withClient(target, operatorCredentials(target), async (client) => {
    const call = watchRestarts(client.call, [EndpointName.Delivery]).waiting();
    const stored = await listRoleLimits(call);
    for (const change of planLimits(stored, labels, wanted)) {
      if (!dryRun) await storeRoleLimits(call, change);
      out.item({ kind: "team-role-limits", ...change, applied: !dryRun }, describeChange(change, dryRun));
    }
  });
}

function planLimits(
  stored: readonly RoleLimits[],
  labels: WantedAgents["labels"],
  wanted: ReadonlyMap<string, CallerLimits>,
): RoleLimits[] {
  const current = Array.from(wanted, ([role, perCaller]) => ({ role, perCaller, team: labels[0] }));
  const changed = current.filter((limits) => !stored.some((each) => isDeepStrictEqual(each, limits)));
  const removed = stored.filter(({ role, team }) => team !== undefined && labels.includes(team) && !wanted.has(role));
  return [...changed, ...removed.map(({ role }) => ({ role }))];
}

function describeChange({ role, perCaller }: RoleLimits, dryRun: boolean): string {
  if (perCaller === undefined) return `${dryRun ? "Would remove" : "Removed"} the limits of the role ${role}`;
  return `${dryRun ? "Would limit" : "Limited"} each caller of the role ${role} to ${describeLimits(perCaller)}`;
}

function warn(out: Output): void {
  const message = "the team file's limits for each caller are not applied, because only the operator can set them";
  const next = "ask the space's operator to run cotal task limits";
  out.notice({ kind: "warning", message, next }, `Warning: ${message}\n  next: ${next}`);
}
