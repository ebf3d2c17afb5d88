/** Checks the managers and their agents. The operator sees counts, but no agent's name or log. */
import { addBuiltinEndpoint } from "../../../shared/endpoints/client/builtin-digests.ts";
import { type ManagerInfo, StatusAnswer } from "../../../shared/agents/contract/manager-shapes.ts";
import type { Finding } from "../../../shared/spaces/contract/provisioner-shapes.ts";
import { EndpointName } from "../../../shared/endpoints/contract/wire/names.ts";
import { REMOTE_CLUSTER, RemoteListAnswer, type RemoteManager } from "../../../shared/agents/contract/remote.ts";
import type { CommandClient } from "../../core/connection/operator.ts";
import { plural } from "../../core/output/text.ts";
import { type OwnAgents, silentManager } from "./own-agents.ts";
import type { Note } from "../../spaces/doctor/server-findings.ts";
import { application } from "../../extension.ts";

const warning = (message: string, next: string): Finding => ({ check: "agents", level: "warning", message, next });

type Client = Pick<CommandClient, "endpoints">;

async function ask({ endpoints }: Client, command: string): Promise<unknown> {
  addBuiltinEndpoint(EndpointName.Manager, REMOTE_CLUSTER);
  return (await endpoints.call(EndpointName.Manager, command, {})).data;
}

/** `checkOwn` describes the user's own agents, which are then left out of the counts. */
export async function managerFindings(
  client: Client,
  checkOwn?: () => Promise<OwnAgents>,
): Promise<(Finding | Note)[]> {
  const [status, remotes] = await Promise.all([ask(client, "status"), remoteManagerFindings(client)]);
  const own = await checkOwn?.();
  return [...(await fleetFindings(StatusAnswer.parse(status), own)), ...(own?.findings ?? []), ...remotes];
}

/** The part of `managerFindings` that needs the capability `spawn`. */
export async function agentFindings(client: Client, own: OwnAgents): Promise<(Finding | Note)[]> {
  return [...(await fleetFindings(StatusAnswer.parse(await ask(client, "status")), own)), ...own.findings];
}

/** The part of `managerFindings` that needs the capability `supervise`. */
export async function remoteManagerFindings(client: Client): Promise<(Finding | Note)[]> {
  return RemoteListAnswer.parse(await ask(client, "remote-list")).managers.flatMap(remoteFindings);
}

function remoteFindings({ instanceId, name, owner, family, status }: RemoteManager): (Finding | Note)[] {
  const [check, label] = ["remote managers", `${name} (id ${instanceId}) of ${owner}`];
  if (status?.degraded !== undefined) {
    const next = "ask its owner to read its output; it keeps its agents, and recovers once the cause is fixed";
    return [{ check, level: "warning", message: `${label} is degraded: ${status.degraded}`, next }];
  }
  if (status !== undefined) return [];
  const next = `if it is gone for good, run cotal manager remove ${instanceId}`;
  // `manager-service` is a manager on a person's own machine, which may be switched off. The others should stay up.
  return [{ check, level: family === "manager-service" ? "note" : "warning", message: `${label} is offline`, next }];
}

const ENDED_STATES: ReadonlySet<string> = new Set(["stopped", "failed", "escalated"]);

/** Unlike a manager's `agents`, this includes those that hold no slot. */
function countHosted({ states }: ManagerInfo): number {
  return Object.entries(states).reduce((sum, [state, count]) => (ENDED_STATES.has(state) ? sum : sum + count), 0);
}

async function fleetFindings(status: StatusAnswer, own?: OwnAgents): Promise<(Finding | Note)[]> {
  const { managers, unreachable } = status;
  const total = (count: (manager: ManagerInfo) => number | undefined): number =>
    managers.reduce((sum, manager) => sum + (count(manager) ?? 0), 0);
  const unseen = own?.agents === undefined ? undefined : total(countHosted) - own.agents.length;
  // An agent's state can change between the two listings, so a difference alone does not show another owner's agent.
  const others = (state: string): number =>
    unseen === 0
      ? 0
      : total(({ states }) => states[state]) - (own?.agents ?? []).filter((agent) => agent.state === state).length;
  const findings: (Finding | Note)[] = unreachable.map(silentManager);
  const counts = [
    [
      total(({ states }) => states["escalated"]),
      "agent",
      "retired after repeated crashes in the last hour",
      "ps --all",
    ],
    [others("restarting"), "agent", "waiting to restart", "ps"],
    [
      total(({ brokenPersonas }) => brokenPersonas) - (own?.brokenFiles ?? 0),
      "persona file",
      "with errors",
      "persona list",
    ],
  ] as const;
  for (const [count, noun, problem, command] of counts) {
    if (count > 0) findings.push(warning(`${plural(count, noun)} ${problem}`, `see why with cotal ${command}`));
  }
  if (others("paused") > 0) {
    // The count does not say who paused them. Only `cotal doctor` treats that as a problem, not `cotal restore`.
    const paused = warning(`${plural(others("paused"), "agent")} paused`, "their owners can see why with cotal ps");
    findings.push(own === undefined ? { ...paused, level: "note" } : paused);
  }
  const ownCalls = own?.agents?.filter(({ longToolCall }) => longToolCall !== undefined).length ?? 0;
  const otherCalls = unseen === 0 ? 0 : total(({ longToolCalls }) => longToolCalls) - ownCalls;
  if (otherCalls > 0) {
    const message = `${plural(otherCalls, "agent")} in a tool call that may never end`;
    findings.push({ check: "agents", level: "note", message, next: "their owners can see the call with cotal ps" });
  }
  if (unseen !== undefined && unseen > 0) {
    const message = `the warnings of ${plural(unseen, "agent")} of other owners were not checked`;
    findings.push({ check: "agents", level: "note", message, next: "their owners can run cotal doctor" });
  }
  findings.push(...((await application?.doctor())?.ofManagers(status) ?? []));
  for (const { instanceId, queuedTasks } of managers) {
    if (queuedTasks === undefined) continue;
    const message = `the manager ${instanceId} is full, and has ${plural(queuedTasks, "task")} in its queue`;
    findings.push({
      check: "tasks",
      level: "warning",
      message,
      next: "wait, raise COTAL_MANAGER_CAPACITY, or start another manager",
    });
  }
  // Leave out managers that run no agents themselves.
  const hosts = managers.filter(({ execution }) => execution !== "none");
  if (hosts.length > 0 && hosts.every(({ agents, capacity }) => agents >= capacity)) {
    const next = "despawn agents that no run needs, or raise COTAL_MANAGER_CAPACITY";
    findings.push(warning("every manager is full", next));
  }
  return findings;
}
