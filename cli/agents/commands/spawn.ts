/** `cotal spawn` and `cotal despawn`: start a managed agent, and end it for good. */
import type { Command } from "commander";
import type { DespawnArgs, SpawnArgs } from "../../../shared/agents/contract/manager-shapes.ts";
import { withAgents } from "../connect.ts";
import { agentItem, detailLines } from "../format.ts";
import { checkedWorkspace, localDirectories } from "../project.ts";
import { localWorkspace } from "../../core/connection/project-notices.ts";
import { enterProject } from "../../core/connection/project-space.ts";
import { parseCommaList } from "../../core/exit.ts";
import { lifetimeOption } from "../../core/json-argument.ts";
import { patternArgument } from "../../messaging/channel-names.ts";
import { examples } from "../../core/output/help.ts";
import { oneLine } from "../../core/output/text.ts";
import { type Invocation, handle } from "../../program.ts";
import { sendTranscript } from "../resume.ts";

type SpawnOptions = Omit<SpawnArgs, "persona"> & { readonly id?: string };
type DespawnOptions = Pick<DespawnArgs, "reason" | "force"> & { readonly drain?: number | true };

const DEFAULT_DRAIN_MS = 10 * 60_000;

export function registerSpawn(program: Command): void {
  const command = program
    .command("spawn <persona>")
    .description("Start an agent from a persona, and wait until it can receive messages.")
    .addHelpText("after", examples("spawn reviewer", "spawn coder --name fixer --worktree fix-login"))
    .option("--name <name>", "the agent's name (default: the persona's, numbered if it is taken)")
    .option("--role <role>", "override the persona's role")
    .option("--model <model>", "override the persona's model")
    .option("--variant <variant>", "override the persona's model variant")
    .option("--join <channels>", "more channels to read and post in, separated by commas", parseCommaList)
    .option("--worktree <name>", "work in a separate Git worktree, on the branch cotal/NAME")
    .option("--on <manager>", "name or id of the manager to run on (default: the one with the most free capacity)")
    .option("--resume <agent>", "continue from that agent's transcript (needs the capability admin)")
    .option("--id <key>", "idempotency key: repeating the command with the same key starts no second agent");
  handle<SpawnOptions>(command, spawn);
}

async function spawn(invocation: Invocation<SpawnOptions>, persona = ""): Promise<void> {
  const { options, out } = invocation;
  const { name, role, model, variant, worktree, on, id, resume } = options;
  const join = options.join?.map((channel) => patternArgument(out, channel));
  const args = { persona, name, role, model, variant, join, worktree, on };
  await enterProject(options, out);
  const target = invocation.target();
  const { agent, project } = await withAgents(invocation, async (agents, session) => {
    const workspace = await checkedWorkspace(invocation, target, session);
    // Besides fetching warnings, this lookup fails at once if no manager is running. A spawn would wait for one.
    const { personas } = await agents.personas(persona);
    out.note(...personas.flatMap(({ warnings }) => warnings).map((warning) => `Warning: ${oneLine(warning)}`));
    const resumed = resume === undefined ? {} : await sendTranscript(invocation, resume, on);
    const spawned = await agents.spawn({ ...args, ...resumed }, id === undefined ? {} : { goalId: id });
    return { agent: spawned, project: workspace };
  });
  const directory = localDirectories(target)(agent);
  // Another manager has a workspace of its own.
  const isElsewhere = directory === undefined && localWorkspace(target) !== undefined;
  const place = isElsewhere ? `on manager ${agent.manager}` : (directory ?? project) && `in ${directory ?? project}`;
  out.item(
    { ...agentItem(agent), project: isElsewhere ? undefined : project, directory },
    `Started ${agent.name} (${oneLine(agent.agent)}${agent.sandbox === undefined ? "" : ", in a sandbox"}).`,
    ...(place === undefined ? [] : [`It works ${oneLine(place)}.`]),
  );
  out.note(...detailLines(out, agent));
  const spaceFlag = options.space === undefined ? "" : ` --space ${target.space}`;
  out.note(`Ask it with: cotal ask @${agent.name} 'hello' --wait${spaceFlag}`);
}

export function registerDespawn(program: Command): void {
  const command = program
    .command("despawn <agents...>")
    .description("Stop agents for good and free their names. Branches and uncommitted work are kept.")
    .addHelpText("after", examples("despawn reviewer", "despawn triage --drain 2m"))
    .option(
      "--drain [duration]",
      "let each finish its work first, for at most this long (default: 10m)",
      lifetimeOption("--drain"),
    )
    .option("--reason <text>", "recorded, and shown by cotal ps --all")
    .option("--force", "revoke the agent and free its name even if its manager does not answer");
  handle<DespawnOptions>(command, despawn);
}

async function despawn(invocation: Invocation<DespawnOptions>, ...names: string[]): Promise<void> {
  const { options, out } = invocation;
  const drainMs = options.drain === true ? DEFAULT_DRAIN_MS : options.drain;
  const results = await withAgents(invocation, (agents) =>
    Promise.allSettled(
      names.map(async (name) => {
        const agent = await agents.despawn(name, { reason: options.reason, force: options.force, drainMs });
        out.item(agentItem(agent), `Despawned ${agent.name}.`);
      }),
    ),
  );
  for (const result of results) if (result.status === "rejected") throw result.reason;
}
