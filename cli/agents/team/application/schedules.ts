/** Plans a team's schedules. Each is set by an actor of its own, so that its runs have only that actor's permissions. */
import { type TeamSchedule, teamActorName } from "../../../../shared/agents/files/team-application.ts";
import { digestOf } from "../../../../shared/core/contract/canonical.ts";
import { ErrorCode, notExecuted } from "../../../../shared/core/contract/errors.ts";
import { parseJson } from "../../../../shared/core/contract/json.ts";
import { dotForm, parseDotForm } from "../../../../shared/core/contract/principals.ts";
import { runsOf } from "../../../../shared/workflows/client/runs.ts";
import type { Runs } from "../../../../shared/workflows/client/types.ts";
import type { ScheduleSetArgs } from "../../../../shared/workflows/contract/shapes.ts";
import { withSession } from "../../../core/connection/session.ts";
import { type ApplicationContext, belongsToTeam, storedCredentials, workingCredentials } from "./context.ts";
import { type Step, removal } from "./steps.ts";
import type { Workflows } from "./workflows.ts";

/** `skipped` names the actors that stay revoked. */
export async function planSchedules(
  context: ApplicationContext,
  wanted: readonly TeamSchedule[],
  workflows: Workflows,
  skipped: readonly string[],
): Promise<Step[]> {
  const { client, owner, secrets, actors } = context;
  const rows = [...actors.values()].filter((row) => row.actor.startsWith("schedule_") && belongsToTeam(context, row));
  const formerActors = rows.map(dotForm);
  // A space need not have a workflow host.
  if (wanted.length + formerActors.length === 0) return [];
  const existing = (await runsOf(client).schedules()).filter(
    ({ createdBy }) => parseDotForm(createdBy)?.owner === owner,
  );

  const steps = wanted.map((schedule): Step => {
    const { name, actor, cron, timeZone, overlap } = schedule;
    if (skipped.includes(actor)) return { type: "schedule", name, action: "skip", detail: `${actor} is revoked` };
    const found = existing.find((each) => each.schedule === name);
    if (found !== undefined && found.createdBy !== dotForm({ owner, actor })) {
      const next = `rename it in the team file, or run cotal run schedule delete ${name}`;
      throw notExecuted(ErrorCode.AlreadyExists, `a schedule named ${name} exists outside this team`, next);
    }
    const input = parseJson(schedule.input ?? "null") as ScheduleSetArgs["input"];
    const args = { source: "", ...workflows.get(schedule), schedule: name, cron, timeZone, overlap, input };
    // The space does not list a schedule's program. After a restore, its actor has no secret, and it is set again.
    const [key, digest] = [`schedule ${name}`, digestOf(JSON.stringify(args))];
    const isSame = workingCredentials(context, actor) !== undefined && secrets.appliedDigest(key) === digest;
    if (found !== undefined && isSame) return { type: "schedule", name, action: "keep" };
    const apply = async (): Promise<void> => {
      // An actor that was revoked and created again may not replace its predecessor's schedule.
      if (found !== undefined && actors.get(actor)?.state !== "active") await remove(context, name);
      await asActor(context, actor, (runs) => runs.setSchedule(args));
      secrets.recordApplied(key, digest);
    };
    return { type: "schedule", name, action: found === undefined ? "create" : "update", apply };
  });
  const surplus = existing
    .filter(
      ({ schedule, createdBy }) => formerActors.includes(createdBy) && wanted.every(({ name }) => name !== schedule),
    )
    .map(({ schedule }) => removal("schedule", schedule, context.prune, () => remove(context, schedule)));
  return [...steps, ...surplus];
}

async function remove(context: ApplicationContext, schedule: string): Promise<void> {
  await asActor(context, teamActorName(context.team), (runs) => runs.deleteSchedule(schedule));
}

function asActor<T>(context: ApplicationContext, actor: string, use: (runs: Runs) => Promise<T>): Promise<T> {
  const { target, out } = context;
  const credentials = storedCredentials(context, actor);
  return withSession({ target, credentials, out, isLongRunning: false }, (session) => use(runsOf(session)));
}
