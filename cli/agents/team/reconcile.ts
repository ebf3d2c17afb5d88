/** Makes the running agents match a team file. */
import type { Team } from "../../../shared/agents/files/team-file.ts";
import type { SessionCredentials } from "../../../shared/identity/client/identity.ts";
import { type Agents, agentsOf } from "../../../shared/sdk/agents/agents.ts";
import type { AgentInfo } from "../../../shared/agents/contract/manager-shapes.ts";
import { retry } from "../../../shared/core/async/retry.ts";
import { withSession } from "../../core/connection/session.ts";
import type { CommonOptions, Target } from "../../core/connection/target.ts";
import type { Output } from "../../core/output/output.ts";
import { agentSessionOptions } from "../connect.ts";
import { applyAgents, drainRemoved, reportChange } from "./apply-agents.ts";
import { applyChannelSettings } from "./channels.ts";
import { checkChanges } from "./checks.ts";
import { unreachableError } from "./personas.ts";
import { type WantedAgents, planTeam, teamLabels } from "./plan.ts";
import { placePersonas, removeUnusedCopies } from "./programs.ts";

export type TeamOptions = {
  readonly file?: string;
  readonly dryRun?: boolean;
  readonly prune?: boolean;
  readonly renew?: string[];
  readonly actorsOnly?: boolean;
};

export type Reconciliation = {
  readonly target: Target;
  readonly options: CommonOptions & TeamOptions;
  readonly out: Output;
  readonly file: string;
  readonly team: Pick<Team, "name" | "personas" | "channels" | "roles" | "application">;
  /** True for `cotal team down`, whose `team` is empty. */
  readonly isDown: boolean;
};

/** An application is also applied while its managers start, or take over the agents of a restored space. */
const MANAGER_WAIT_MS = 120_000;

/** For a team that the operator applies. */
type AsTeamActor = {
  /** Absent in a dry run, if the team's actor has yet to get its secret. */
  readonly credentials: SessionCredentials | undefined;
  /** Runs when the wanted agents have started. */
  readonly whenStarted: () => Promise<void>;
};

export async function reconcileAgents(reconciliation: Reconciliation, asTeamActor?: AsTeamActor): Promise<void> {
  const { target, options, out, file, team } = reconciliation;
  const wanted: WantedAgents = {
    labels: teamLabels(file, team.name),
    personas: placePersonas(target, file, team),
    roles: team.roles,
    usedNames: team.application.actors.map(({ name }) => name),
  };
  if (asTeamActor !== undefined && asTeamActor.credentials === undefined) {
    out.note("The team's actor has no secret yet, so the agents are neither checked nor compared with running ones.");
    for (const change of planTeam(wanted, [])) reportChange(out, change, false);
    return asTeamActor.whenStarted();
  }
  const connection =
    asTeamActor?.credentials === undefined
      ? await agentSessionOptions({ options, out, target: () => target })
      : { target, credentials: asTeamActor.credentials, out, isLongRunning: false };
  await withSession(connection, async (session) => {
    const agents = agentsOf(session);
    const context = { ...connection, session, agents };
    const running = await listAll(agents, asTeamActor === undefined ? 0 : MANAGER_WAIT_MS);
    const ended = team.roles.size === 0 ? [] : (await agents.list({ ended: true })).agents.map(({ name }) => name);
    const changes = planTeam({ ...wanted, usedNames: [...wanted.usedNames, ...ended] }, running);
    await checkChanges(context, changes);
    // Before any agent starts, because an agent reads a channel's settings when it joins.
    await applyChannelSettings(target, options, out, team.channels);
    if (changes.length === 0) out.lines("The team has no running agents.");
    if (options.dryRun === true) {
      for (const change of changes) reportChange(out, change, false);
      return asTeamActor?.whenStarted();
    }
    await applyAgents(context, wanted.labels[0], changes);
    await asTeamActor?.whenStarted();
    await drainRemoved(context, changes);
    // An agent that someone else spawned from one of the team's personas may still run an earlier copy.
    const hasOthers = running.some(
      (agent) =>
        changes.some(({ persona }) => persona === agent.persona) && changes.every((each) => each.running !== agent),
    );
    if (!hasOthers) removeUnusedCopies(target, team.name, wanted.personas);
  });
}

async function listAll(agents: Agents, timeoutMs: number): Promise<readonly AgentInfo[]> {
  const { agents: running, unreachable } = await retry(
    { until: (listing) => listing.unreachable.length === 0, delay: 1000, timeoutMs },
    () => agents.list(),
  );
  if (unreachable.length > 0) throw unreachableError(unreachable);
  return running;
}
