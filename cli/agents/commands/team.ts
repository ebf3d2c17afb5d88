/** `cotal team`: checks a team file, makes the running agents match it, or stops them. */
import { existsSync } from "node:fs";
import { dirname, join, relative } from "node:path";
import type { Command } from "commander";
import { findProject } from "../../../shared/local/project.ts";
import { defaultAgentName } from "../../../shared/agents/files/persona.ts";
import { TEAM_FILE, type Team, readTeamFile } from "../../../shared/agents/files/team-file.ts";
import { mapConcurrent } from "../../../shared/core/async/map-concurrent.ts";
import { agentsOf } from "../../../shared/sdk/agents/agents.ts";
import { spawnAndWait } from "../../../shared/agents/client/slow-start.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { agentSessionOptions } from "../connect.ts";
import { checkInThisShell, printLaunchFindings } from "../launch-findings.ts";
import { applyChannelSettings } from "../team-channels.ts";
import { rightsTable } from "../team-rights.ts";
import { checkChanges } from "../team-checks.ts";
import { isLocal, storePersona, unreachableError } from "../team-personas.ts";
import { type TeamChange, inTeamFolder, isStart, planTeam, teamLabel } from "../team-plan.ts";
import { withSession } from "../../core/connection/session.ts";
import { resolveTarget } from "../../core/connection/target.ts";
import { examples } from "../../core/output/help.ts";
import type { Output } from "../../core/output/output.ts";
import { oneLine, tableWithHeader } from "../../core/output/text.ts";
import { type Invocation, handle } from "../../program.ts";

type TeamOptions = { readonly file?: string; readonly dryRun?: boolean };

const CONCURRENT_CHANGES = 4;
const DONE = { start: "Started", replace: "Replaced", keep: "Unchanged:", stop: "Stopped" } as const;

export function registerTeam(program: Command): void {
  const team = program
    .command("team")
    .description("Run the agents of a team file.")
    .option("-f, --file <file>", `the team file (default: ${TEAM_FILE}, here or in the project's root)`)
    .addHelpText("after", examples("team check", "team up --dry-run", "team up staging.yaml"));
  const add = (name: string, description: string): Command => team.command(`${name} [file]`).description(description);
  handle(
    add(
      "check",
      "Validate the team file, show where each right comes from, and look for the agents' programs. Needs no space.",
    ),
    check,
  );
  const upCommand = add("up", "Start missing agents, replace changed ones and stop removed ones.");
  handle(upCommand.option("--dry-run", "only check the changes and show them"), up);
  handle(add("down", "Despawn the team's agents."), down);
}

function findTeamFile(): string {
  const project = existsSync(TEAM_FILE) ? undefined : findProject(".");
  return project === undefined ? TEAM_FILE : relative(".", join(project, TEAM_FILE));
}

/** The exit code depends only on the files, because the manager may have another environment than this shell. */
async function check({ options, out }: Invocation<TeamOptions>, file = options.file ?? findTeamFile()): Promise<void> {
  const { personas, rights } = loadTeam(out, file);
  const rows = personas.map(({ name: persona, agent, role, subscribe, allowSubscribe, allowPublish }) => {
    const name = defaultAgentName(persona);
    const channels = { subscribe, allowSubscribe, allowPublish };
    out.item({ kind: "team-agent", name, agent, role, ...channels, rights: rights.get(persona) });
    return [name, agent ?? "-", role ?? "-", subscribe.join(",") || "-", allowPublish.join(",") || "-"];
  });
  out.lines(...tableWithHeader(["name", "agent", "role", "subscribes", "posts"], rows), ...rightsTable(rights));
  const findings = checkInThisShell(personas, dirname(file));
  printLaunchFindings(out, findings);
  const has = (level: string): boolean => findings.some((finding) => finding.level === level);
  const caveat = has("error") ? "cannot start" : has("warning") ? "may not work" : undefined;
  const but = caveat === undefined ? "" : `, but some agents ${caveat} with this shell's PATH and environment`;
  out.lines(`${oneLine(file)} is valid${but}.`);
}

function up(invocation: Invocation<TeamOptions>, file = invocation.options.file ?? findTeamFile()): Promise<void> {
  return reconcile(invocation, file, loadTeam(invocation.out, file));
}

/** Needs only the space's name from the file, so with `--space` it works even if the file is broken or deleted. */
function down(invocation: Invocation<TeamOptions>, file = invocation.options.file ?? findTeamFile()): Promise<void> {
  const space = invocation.options.space ?? loadTeam(invocation.out, file).space;
  return reconcile(invocation, file, { space, personas: [], channels: [] });
}

function loadTeam(out: Output, file: string): Team {
  if (!existsSync(file)) throw notExecuted(ErrorCode.NotFound, `${file} does not exist`, "create it with cotal init");
  const team = readTeamFile(file);
  for (const message of [...team.warnings, ...team.rightsWarnings])
    out.notice({ kind: "warning", message }, `Warning: ${oneLine(message)}`);
  return team;
}

async function reconcile(
  { options, out }: Invocation<TeamOptions>,
  file: string,
  { space, personas, channels }: Pick<Team, "space" | "personas" | "channels">,
): Promise<void> {
  const target = resolveTarget(space === undefined ? options : { space, ...options });
  const team = teamLabel(file);
  const wanted = isLocal(target) ? personas.map((persona) => inTeamFolder(persona, file)) : personas;
  const connection = await agentSessionOptions({ options, out, target: () => target });
  await withSession(connection, async (session) => {
    const agents = agentsOf(session);
    const { agents: running, unreachable } = await agents.list();
    if (unreachable.length > 0) throw unreachableError(unreachable);
    const changes = planTeam(team, wanted, running);
    await checkChanges({ ...connection, session, agents }, changes);
    // Before any agent starts, because an agent reads a channel's settings when it joins.
    await applyChannelSettings(target, options, out, channels);
    if (changes.length === 0) out.lines("The team has no running agents.");
    const report = ({ action, name }: TeamChange): void => {
      const applied = options.dryRun !== true;
      out.item({ kind: "team-change", name, action, applied }, `${applied ? DONE[action] : `Would ${action}`} ${name}`);
    };
    if (options.dryRun === true) return changes.forEach(report);

    // Store the personas first, so that if one is refused, no agent has been stopped yet. Then stop agents before
    // starting any, to free capacity.
    for (const { persona, text } of changes) await storePersona(agents, target, persona, text);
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
