/** `cotal groups`: shows or sets the number of member groups. Each group has its own fan-out writer. */
import type { Command } from "commander";
import { GroupsShowAnswer } from "../../../shared/messaging/contract/delivery-shapes.ts";
import { GroupsSetAnswer } from "../../../shared/spaces/contract/provisioner-shapes.ts";
import { wholeNumber } from "../../core/exit.ts";
import { adminCredentials } from "../../identity/identity.ts";
import { withClient } from "../../core/connection/operator.ts";
import { type Invocation, handle } from "../../program.ts";
import { plural } from "../../core/output/text.ts";
import { MAX_GROUPS } from "../../../shared/core/contract/space-settings.ts";

export function registerGroups(program: Command): void {
  const groups = program
    .command("groups")
    .description("Manage member groups, which spread channel fan-out across delivery service instances.");
  handle(groups.command("show").description("Show the current and requested number of groups."), showGroups);
  handle(
    groups
      .command("set <n>")
      .description(`Fix the number of groups (1 to ${MAX_GROUPS}), or let it follow the instances again (auto).`),
    setGroups,
  );
}

async function showGroups({ options, out, target: getTarget }: Invocation<object>): Promise<void> {
  const target = getTarget();
  const credentials = await adminCredentials(target, options, out);
  const { wanted, inForce, state, isFixed } = await withClient(target, credentials, (client) =>
    client.askDelivery("groups-show", {}, GroupsShowAnswer),
  );
  const item = { kind: "groups", wanted, inForce, state, isFixed } as const;
  if (isFixed === false && wanted > 1)
    out.note("The number follows the delivery service's instances. To keep one group, run cotal groups set 1.");
  // `changed` means that no change is in progress: the number in force is the one that was requested.
  if (state === "changed") return out.item(item, `Member groups: ${inForce}`);
  out.item(item, `Member groups: ${inForce}, changing to ${wanted}`);
}

async function setGroups(invocation: Invocation<object>, count = ""): Promise<void> {
  if (count === "auto") return setAutomatic(invocation);
  const { options, out, target: getTarget } = invocation;
  const args = { groups: wholeNumber("<n>", 1, MAX_GROUPS)(count) };
  const target = getTarget();
  const credentials = await adminCredentials(target, options, out);
  const { wanted, before } = await withClient(target, credentials, (client) =>
    client.ask("groups-set", args, GroupsSetAnswer),
  );
  out.item(
    { kind: "groups-set", wanted, before },
    `Requested ${plural(wanted, "member group")} (previously ${before}). Check progress with cotal groups show.`,
  );
}

async function setAutomatic({ options, out, target: getTarget }: Invocation<object>): Promise<void> {
  const target = getTarget();
  const credentials = await adminCredentials(target, options, out);
  const { wanted, before } = await withClient(target, credentials, async (client) => {
    const current = await client.askDelivery("groups-show", {}, GroupsShowAnswer);
    return client.ask("groups-set", { groups: current.wanted, automatic: true }, GroupsSetAnswer);
  });
  out.item(
    { kind: "groups-set", wanted, before },
    "The number of member groups now follows the delivery service's instances.",
  );
}
