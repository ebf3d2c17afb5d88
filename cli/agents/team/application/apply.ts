/**
 * Applies a team file that has a name, as the operator. Everything is planned before the first change.
 *
 * The order keeps what is published working: actors and names, then agents, then the publications and schedules that
 * use them. What the file no longer has goes last.
 */
import { teamActorName } from "../../../../shared/agents/files/team-application.ts";
import { operatorCredentials, withClient } from "../../../core/connection/operator.ts";
import { type Reconciliation, reconcileAgents } from "../reconcile.ts";
import { narrowTeamActor, planActorRemovals, planActors } from "./actors.ts";
import { type ApplicationContext, readContext, storedCredentials, workingCredentials } from "./context.ts";
import { assertRolesAreHeld, planPublications } from "./publications.ts";
import { planRetention } from "./retention.ts";
import { planSchedules } from "./schedules.ts";
import { SecretFolder } from "./secrets.ts";
import { planServices, warnOfMissingServices } from "./services.ts";
import { type Step, runSteps } from "./steps.ts";
import { loadWorkflows } from "./workflows.ts";

export async function applyApplication(reconciliation: Reconciliation, name: string): Promise<void> {
  const { target, out, options } = reconciliation;
  const secrets = new SecretFolder(target, name);
  const { prune = false, renew = [] } = options;
  await withClient(target, operatorCredentials(target), (client) =>
    secrets.whileLocked(async () =>
      apply(reconciliation, await readContext({ target, out, client, team: name, secrets, prune, renew })),
    ),
  );
}

async function apply(reconciliation: Reconciliation, context: ApplicationContext): Promise<void> {
  const { out, options, team, isDown } = reconciliation;
  const { application } = team;
  const applied = options.dryRun !== true;
  const own = teamActorName(context.team);
  if (isDown && context.actors.get(own)?.state !== "active") return endWithoutTeamActor(reconciliation, context);

  const workflows = loadWorkflows(out, application);
  const actorSteps = planActors(context, team);
  const firstSteps = [...actorSteps, ...planServices(context, application.services)];
  if (options.actorsOnly === true) return runSteps(out, firstSteps, applied);
  await assertRolesAreHeld(context, team);
  const revoked = actorSteps.filter(({ action }) => action === "skip").map((step) => step.name);
  const laterSteps: Step[] = [
    ...(await planPublications(context, team, workflows, revoked)),
    ...(await planSchedules(context, application.schedules, workflows, revoked)),
    ...(await planRetention(context, application.retentionDays)),
  ];
  const removals = planActorRemovals(context, team);

  await runSteps(out, firstSteps, applied);
  if (applied) await warnOfMissingServices(context, team);
  const credentials = applied ? storedCredentials(context, own) : workingCredentials(context, own);
  const runLaterSteps = (): Promise<void> => runSteps(out, laterSteps, applied);
  await reconcileAgents(reconciliation, { credentials, whenStarted: runLaterSteps });
  await runSteps(out, removals, applied);
  if (applied) await narrowTeamActor(context, team);
}

/** The team's actor has been revoked, or was never created. A schedule can only be deleted by that actor, and so stays. */
async function endWithoutTeamActor(reconciliation: Reconciliation, context: ApplicationContext): Promise<void> {
  const { out, team } = reconciliation;
  await reconcileAgents(reconciliation);
  const publications = await planPublications(context, team, loadWorkflows(out, team.application), []);
  await runSteps(out, [...publications, ...planActorRemovals(context, team)], true);
  if (context.actors.has(teamActorName(context.team)))
    out.note("The team's actor is revoked, so its schedules stay. See them with: cotal run schedule list");
}
