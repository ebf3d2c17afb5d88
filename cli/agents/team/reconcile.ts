/** Makes the running agents match a team file. */
import { formatPersona } from "../../../shared/agents/files/persona-file.ts";
import type { Persona } from "../../../shared/agents/files/persona.ts";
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
import { applyCallerLimits } from "./caller-limits.ts";
import { applyKeptText } from "./kept-text.ts";
import { applyChannelSettings } from "./channels.ts";
import { type TeamContext, checkChanges } from "./checks.ts";
import { installedPersona, personaFolder, storePersona, unreachableError } from "./personas.ts";
import { type WantedAgents, planTeam, teamLabels } from "./plan.ts";
import { removeUnusedCopies } from "./programs.ts";
import { warnOfApprovers } from "./approvers.ts";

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
  /** Its personas are as the manager gets them, from `placePersonas`. */
  readonly team: Pick<
    Team,
    "name" | "personas" | "channels" | "roles" | "callerLimits" | "rolesKeepingText" | "application"
  >;
  /** True for `cotal team down`, whose `team` is empty. */
  readonly isDown: boolean;
};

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
    personas: team.personas,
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
    if (asTeamActor !== undefined && options.dryRun !== true) await waitForManagers(context, wanted.personas);
    const running = await listAll(agents);
    const ended = team.roles.size === 0 ? [] : (await agents.list({ ended: true })).agents.map(({ name }) => name);
    const changes = planTeam({ ...wanted, usedNames: [...wanted.usedNames, ...ended] }, running);
    await checkChanges(context, changes);
    await warnOfApprovers(context, team.personas, team.application.actors);
    // Before any agent starts, because an agent reads a channel's settings when it joins.
    await applyChannelSettings(target, options, out, team.channels);
    await applyCallerLimits(target, options, out, wanted.labels, team.callerLimits);
    await applyKeptText(target, options, out, wanted.labels, team.rolesKeepingText);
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

async function listAll(agents: Agents): Promise<readonly AgentInfo[]> {
  const { agents: running, unreachable } = await agents.list();
  if (unreachable.length > 0) throw unreachableError(unreachable);
  return running;
}

/**
 * An application is also applied while its managers start, and after a restore. If the restore lacks a manager's files,
 * another manager takes over its agents, but only once it has their personas.
 */
async function waitForManagers({ agents, target }: TeamContext, personas: readonly Persona[]): Promise<void> {
  const allAnswer = async (): Promise<boolean> => (await agents.list()).unreachable.length === 0;
  if (await allAnswer()) return;
  const lacksFile = ({ name }: Persona): boolean => installedPersona(target, name) === undefined;
  for (const persona of personaFolder(target) === undefined ? [] : personas.filter(lacksFile))
    await storePersona(agents, target, persona.name, formatPersona(persona));
  await retry({ until: Boolean, delay: 1000, timeoutMs: MANAGER_WAIT_MS }, allAnswer);
}
