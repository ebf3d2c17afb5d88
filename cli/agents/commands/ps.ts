/** `cotal ps` and `cotal logs`: inspect managed agents. */
import type { Command } from "commander";
import { reportUnreachable, withAgents } from "../connect.ts";
import { agentItem, agentTable, detailLines } from "../format.ts";
import { localDirectories, workspaceOf } from "../project.ts";
import { localWorkspace } from "../../core/connection/project-notices.ts";
import { type Exit, wholeNumber } from "../../core/exit.ts";
import { logLinesWithHeadings } from "../log-line.ts";
import { oneLine } from "../../core/output/text.ts";
import { type Invocation, handle } from "../../program.ts";

type PsOptions = { readonly all?: boolean; readonly allOwners?: boolean };
type LogsOptions = { readonly follow: boolean; readonly limit: number };

export function registerPs(program: Command): void {
  const command = program
    .command("ps")
    .description("List your managed agents.")
    .option("-a, --all", "include agents that ended recently, with who ended them and why")
    .option("--all-owners", "list everyone's agents (needs the capability admin)");
  handle<PsOptions>(command, ps);
}

async function ps(invocation: Invocation<PsOptions>): Promise<Exit> {
  const { options, out } = invocation;
  const { all = false, allOwners = false } = options;
  const target = invocation.target();
  const [listing, project] = await withAgents(invocation, (agents, session) =>
    Promise.all([agents.list({ ended: true, allOwners }), workspaceOf(target, session)]),
  );
  const running = listing.agents.filter(({ ended, state }) => ended === undefined || state === "stopping");
  const shown = all ? listing.agents : running;
  const directoryOf = localDirectories(target);
  const isLocal = localWorkspace(target) !== undefined;
  const details = shown.flatMap((agent) => {
    const [name, directory] = [allOwners ? `${agent.owner}.${agent.name}` : agent.name, directoryOf(agent)];
    // Another manager has a workspace of its own.
    const isElsewhere = isLocal && directory === undefined && agent.ended === undefined;
    out.item({ ...agentItem(agent), project: isElsewhere ? undefined : project, directory });
    return [
      ...(isElsewhere ? [`${name}: works on manager ${agent.manager}`] : []),
      ...(directory === undefined || directory === project ? [] : [oneLine(`${name}: works in ${directory}`)]),
      ...detailLines(out, agent, name),
    ];
  });
  if (project !== undefined) out.lines(`Project ${oneLine(project)} (space ${target.space})`);
  out.lines(...agentTable(shown, allOwners), ...(details.length === 0 ? [] : ["", ...details]));
  if (shown.length + listing.unreachable.length === 0) out.lines("No agents are running. Start one with cotal spawn.");
  // Agents are sorted by age, so the map keeps the latest of each name.
  for (const { name, state } of new Map(listing.agents.map((agent) => [agent.name, agent])).values()) {
    if (!all && state === "escalated") out.note(`${name} was retired after repeated crashes; see cotal logs ${name}`);
  }
  return reportUnreachable(out, listing.unreachable);
}

export function registerLogs(program: Command): void {
  const command = program
    .command("logs <agent>")
    .description("Print an agent's prompts, replies, tool calls and output.")
    .option("-f, --follow", "keep printing until the agent ends", false)
    .option("-n, --limit <n>", "how many existing entries to print", wholeNumber("--limit", 1, 10_000), 200);
  handle<LogsOptions>(command, logs);
}

function logs(invocation: Invocation<LogsOptions>, name = ""): Promise<void> {
  const { options, out } = invocation;
  return withAgents(invocation, async (agents) => {
    const lineOf = logLinesWithHeadings();
    for await (const entry of agents.logs(name, options)) await out.write(...lineOf(entry));
  });
}
