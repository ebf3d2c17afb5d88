/** Checks the managers and their agents. The operator sees counts, but no agent's name or log. */
import { isLive } from "../../shared/client/rpc/registry.ts";
import { type ManagerInfo, StatusAnswer } from "../../shared/protocol/api/manager-shapes.ts";
import type { Finding } from "../../shared/protocol/api/provisioner-shapes.ts";
import { EndpointName } from "../../shared/protocol/endpoint/names.ts";
import type { Rail } from "../connection/operator.ts";
import { plural } from "../output/text.ts";

const warning = (message: string, next: string): Finding => ({ check: "agents", level: "warning", message, next });

export async function managerFindings({ endpoints }: Pick<Rail, "endpoints">): Promise<Finding[]> {
  // The manager is optional, and other checks report a registry that cannot be read.
  const registered = await endpoints.endpoints(EndpointName.Manager).catch(() => []);
  if (!registered.some(isLive)) return [];
  const { managers, unreachable } = StatusAnswer.parse((await endpoints.call(EndpointName.Manager, "status", {})).data);
  const total = (count: (manager: ManagerInfo) => number | undefined): number =>
    managers.reduce((sum, manager) => sum + (count(manager) ?? 0), 0);
  const findings = unreachable.map((id) =>
    warning(
      `manager ${id} does not answer`,
      "start it, or remove its agents with cotal despawn --force; after a restore, first give another manager a minute to take them over",
    ),
  );
  const counts = [
    [
      total(({ states }) => states["escalated"]),
      "agent",
      "retired after repeated crashes in the last hour",
      "ps --all",
    ],
    [total(({ states }) => states["restarting"]), "agent", "waiting to restart", "ps"],
    [total(({ brokenPersonas }) => brokenPersonas), "persona file", "with errors", "persona list"],
  ] as const;
  for (const [count, noun, problem, command] of counts) {
    if (count > 0) findings.push(warning(`${plural(count, noun)} ${problem}`, `see why with cotal ${command}`));
  }
  const hosts = managers.filter(({ execution }) => execution !== "none");
  if (hosts.length > 0 && hosts.every(({ agents, capacity }) => agents >= capacity)) {
    findings.push(warning("every manager is full", "despawn agents, or raise COTAL_MANAGER_CAPACITY"));
  }
  return findings;
}
