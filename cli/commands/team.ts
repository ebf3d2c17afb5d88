/** `cotal team`: checks a team file, makes the running agents match it, or stops them. */
import { existsSync, rmSync } from "node:fs";
import { join } from "node:path";
import type { Command } from "commander";
import { planePaths } from "../../launcher/state-folder.ts";
import { type Persona, defaultAgentName } from "../../shared/agents/persona.ts";
import { TEAM_FILE, type Team, readTeamFile } from "../../shared/agents/team-file.ts";
import { mapConcurrent } from "../../shared/async/map-concurrent.ts";
import { spawnAndWait } from "../../shared/client/agents/slow-start.ts";
import type { Agents } from "../../shared/client/agents/types.ts";
import { ErrorCode, notExecuted } from "../../shared/protocol/base/errors.ts";
import { writePrivate } from "../../shared/trust/folder.ts";
import { withAgents } from "../agents/connect.ts";
import { type TeamChange, inTeamFolder, planTeam, teamLabel } from "../agents/team-plan.ts";
import { type Target, resolveTarget } from "../connection/target.ts";
import { examples } from "../output/help.ts";
import type { Output } from "../output/output.ts";
import { oneLine, tableWithHeader } from "../output/text.ts";
import { type Invocation, handle } from "../program.ts";

type TeamOptions = { readonly file: string; readonly dryRun?: boolean };

const CONCURRENT_CHANGES = 4;
const DONE = { start: "Started", replace: "Replaced", keep: "Unchanged:", stop: "Stopped" } as const;

export function registerTeam(program: Command): void {
  const team = program
    .command("team")
    .description("Run the agents of a team file.")
    .option("-f, --file <file>", "the team file", TEAM_FILE)
    .addHelpText("after", examples("team check", "team up --dry-run", "team up staging.yaml"));
  const add = (name: string, description: string): Command => team.command(`${name} [file]`).description(description);
  handle(add("check", "Validate the team file and its personas. Needs no space."), check);
  const upCommand = add("up", "Start missing agents, replace changed ones and stop removed ones.");
  handle(upCommand.option("--dry-run", "only show what would change"), up);
  handle(add("down", "Despawn the team's agents."), down);
}

async function check({ options, out }: Invocation<TeamOptions>, file = options.file): Promise<void> {
  const { personas } = loadTeam(out, file);
  const rows = personas.map(({ name: persona, agent, role, subscribe, allowSubscribe, allowPublish }) => {
    const name = defaultAgentName(persona);
    out.item({ kind: "team-agent", name, agent, role, subscribe, allowSubscribe, allowPublish });
    return [name, agent ?? "-", role ?? "-", subscribe.join(",") || "-", allowPublish.join(",") || "-"];
  });
  out.lines(...tableWithHeader(["name", "agent", "role", "subscribes", "posts"], rows), `${oneLine(file)} is valid.`);
}

function up(invocation: Invocation<TeamOptions>, file = invocation.options.file): Promise<void> {
  const { space, personas } = loadTeam(invocation.out, file);
  return reconcile(invocation, file, space, personas);
}

/** Needs only the space's name from the file, so with `--space` it works even if the file is broken or deleted. */
function down(invocation: Invocation<TeamOptions>, file = invocation.options.file): Promise<void> {
  return reconcile(invocation, file, invocation.options.space ?? loadTeam(invocation.out, file).space, []);
}

function loadTeam(out: Output, file: string): Team {
  if (!existsSync(file)) throw notExecuted(ErrorCode.NotFound, `${file} does not exist`, "create it with cotal init");
  const team = readTeamFile(file);
  for (const message of team.warnings) out.notice({ kind: "warning", message }, `Warning: ${oneLine(message)}`);
  return team;
}

async function reconcile(
  { options, out }: Invocation<TeamOptions>,
  file: string,
  space: string | undefined,
  personas: readonly Persona[],
): Promise<void> {
  const target = resolveTarget(space === undefined ? options : { space, ...options });
  const team = teamLabel(file);
  const wanted = isLocal(target) ? personas.map((persona) => inTeamFolder(persona, file)) : personas;
  await withAgents({ options, out, target: () => target }, async (agents) => {
    const { agents: running, unreachable } = await agents.list();
    if (unreachable.length > 0) {
      const message = `cannot compare the team: manager ${unreachable.join(", ")} did not answer`;
      throw notExecuted(ErrorCode.Unavailable, message, "nothing was changed; check cotal status and try again");
    }
    const changes = planTeam(team, wanted, running);
    if (changes.length === 0) out.lines("The team has no running agents.");
    const report = ({ action, name }: TeamChange): void => {
      const applied = options.dryRun !== true;
      out.item({ kind: "team-change", name, action, applied }, `${applied ? DONE[action] : `Would ${action}`} ${name}`);
    };
    if (options.dryRun === true) return changes.forEach(report);

    // Store the personas first, so that if one is refused, no agent has been stopped yet. Then stop agents before
    // starting any, to free capacity.
    for (const change of changes) await storePersona(agents, target, change);
    await mapConcurrent(changes, CONCURRENT_CHANGES, async (change) => {
      if (change.running !== undefined && change.action !== "keep") {
        const reason = change.action === "stop" ? "removed from its team" : "its persona changed";
        await agents.despawn(change.running, { reason });
      }
      if (!isStart(change)) report(change);
    });
    await mapConcurrent(changes.filter(isStart), CONCURRENT_CHANGES, async (change) => {
      const { name, detail } = await spawnAndWait(agents, { persona: change.persona, name: change.name, team }, () =>
        out.note(`Still waiting for ${change.name} to start.`),
      );
      report(change);
      if (detail !== undefined) out.note(`${name}: ${oneLine(detail)}`);
    });
  });
}

const isStart = ({ action }: TeamChange): boolean => action === "start" || action === "replace";

/** Whether the space's manager uses this state directory, judged by whether its data directory exists here. */
const isLocal = ({ auth, state, space }: Target): boolean =>
  auth !== undefined && existsSync(join(planePaths(state).installedPersonas(space), ".."));

/**
 * Installs a persona, or removes it if it has no `text`. For a local manager this writes the file directly, because a
 * file may set fields, such as `command`, that the manager refuses in a request.
 */
async function storePersona(agents: Agents, target: Target, { persona, text }: TeamChange): Promise<void> {
  if (!isLocal(target)) {
    await (text === undefined ? agents.removePersona(persona) : agents.definePersona(persona, text));
    return;
  }
  const path = join(planePaths(target.state).installedPersonas(target.space), `${persona}.md`);
  if (text === undefined) rmSync(path, { force: true });
  else writePrivate(path, text);
}
