/** `cotal task keep-text`: lists or sets the roles that keep the text of answered requests. Only the operator can. */
import type { Command } from "commander";
import { ROLE_TOKEN } from "../../shared/core/contract/grammar.ts";
import { type Call, callBuiltin } from "../../shared/endpoints/client/caller.ts";
import { watchRestarts } from "../../shared/endpoints/client/restart-wait.ts";
import { EndpointName } from "../../shared/endpoints/contract/wire/names.ts";
import { ROLE_LIMITS_CLUSTER, type RoleKeepingText } from "../../shared/requests/contract/caller-limits.ts";
import { withClient } from "../core/connection/operator.ts";
import { UsageError } from "../core/exit.ts";
import { examples } from "../core/output/help.ts";
import { adminCredentials } from "../identity/identity.ts";
import { type Invocation, handle } from "../program.ts";

type Options = { readonly off?: boolean };

export const listRolesKeepingText = async (call: Call): Promise<RoleKeepingText[]> =>
  (await callBuiltin(call, ROLE_LIMITS_CLUSTER, "role-limits", {})).keepingText ?? [];

export async function storeKeepsText(call: Call, { role, team }: RoleKeepingText, keeps: boolean): Promise<void> {
  await callBuiltin(call, ROLE_LIMITS_CLUSTER, "role-text-set", { role, keeps, ...(team !== undefined && { team }) });
}

export function addKeepTextCommand(task: Command): void {
  const command = task
    .command("keep-text [role]")
    .description(
      "Let a role keep the text of new requests as long as their results, or list such roles. For the operator.",
    )
    .option("--off", "remove the text of a new request once it is answered, which is the default")
    .addHelpText("after", examples("task keep-text", "task keep-text triage"));
  handle<Options>(command, run);
}

async function run({ options, out, target: getTarget }: Invocation<Options>, role?: string): Promise<void> {
  const keeps = options.off !== true;
  if (role === undefined ? !keeps : !ROLE_TOKEN.test(role))
    throw new UsageError("name a role, with 1 to 64 letters, digits, _ and -");
  const target = getTarget();
  await withClient(target, await adminCredentials(target, options, out), async (client) => {
    const call = watchRestarts(client.call, [EndpointName.Delivery]).waiting();
    const stored = await listRolesKeepingText(call);
    if (role === undefined) {
      for (const each of stored) out.item({ kind: "role-text", ...each, keeps: true }, each.role);
      if (stored.length === 0) out.note("No role keeps the text of answered requests.");
      return;
    }
    const team = stored.find((each) => each.role === role)?.team;
    await storeKeepsText(call, { role, team }, keeps);
    const text = keeps
      ? "keeps the text of new requests as long as their results"
      : "does not keep the text of new requests. To remove that of earlier ones, use cotal task erase";
    out.item({ kind: "role-text", role, team, keeps }, `The role ${role} ${text}.`);
    if (team !== undefined) out.note("The next cotal team up applies the team file's keepRequestText again.");
  });
}
