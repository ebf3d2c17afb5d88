/** Applies a team file's `keepRequestText`, as `cotal task keep-text` would. */
import { watchRestarts } from "../../../shared/endpoints/client/restart-wait.ts";
import { EndpointName } from "../../../shared/endpoints/contract/wire/names.ts";
import { operatorCredentials, withClient } from "../../core/connection/operator.ts";
import type { Target } from "../../core/connection/target.ts";
import type { Output } from "../../core/output/output.ts";
import { listRolesKeepingText, storeKeepsText } from "../../requests/keep-text.ts";
import { canActAsOperator } from "../../requests/operator/connection.ts";
import type { WantedAgents } from "./plan.ts";

/** Also turns it off where the team has set it earlier, and no longer has it. Anyone but the operator gets a warning. */
export async function applyKeptText(
  target: Target,
  { dryRun = false }: { readonly dryRun?: boolean },
  out: Output,
  labels: WantedAgents["labels"],
  wanted: readonly string[],
): Promise<void> {
  if (!canActAsOperator(target)) {
    const message = "the team file's keepRequestText is not applied, because only the operator can set it";
    const next = "ask the space's operator to run cotal task keep-text";
    if (wanted.length > 0) out.notice({ kind: "warning", message, next }, `Warning: ${message}\n  next: ${next}`);
    return;
  }
  await withClient(target, operatorCredentials(target), async (client) => {
    const call = watchRestarts(client.call, [EndpointName.Delivery]).waiting();
    const stored = await listRolesKeepingText(call);

    const apply = async (roles: readonly string[], keeps: boolean): Promise<void> => {
      if (roles.length === 0) return;
      if (!dryRun) for (const role of roles) await storeKeepsText(call, { role, team: labels[0] }, keeps);
      const verb = keeps ? (dryRun ? "Would keep" : "Keeping") : dryRun ? "Would stop keeping" : "No longer keeping";
      const text = `${verb} the text of requests to ${roles.join(", ")}`;
      out.item({ kind: "team-role-text", roles, keeps, applied: !dryRun }, text);
    };
    const own = stored.filter(({ team }) => team !== undefined && labels.includes(team)).map(({ role }) => role);
    await apply(
      wanted.filter((role) => !own.includes(role)),
      true,
    );
    await apply(
      own.filter((role) => !wanted.includes(role)),
      false,
    );
  });
}
