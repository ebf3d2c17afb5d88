/** `cotal agent`: controls and publishes agents. */
import type { Command } from "commander";
import type { ControlAction } from "../../../shared/agents/contract/manager-shapes.ts";
import { handle } from "../../program.ts";
import { registerPublish } from "../../a2a/commands.ts";
import { withAgents } from "../connect.ts";
import { agentItem } from "../format.ts";

const ACTIONS: readonly (readonly [action: ControlAction, done: string, description: string])[] = [
  ["interrupt", "Interrupted", "Cancel the agent's current turn."],
  ["pause", "Paused", "Start no more turns. Messages wait in the agent's inbox."],
  ["resume", "Resumed", "Let a paused agent continue."],
  ["restart", "Restarted", "Restart the agent's program, keeping its identity, inbox and conversation."],
];

export function registerAgent(program: Command): void {
  const group = program
    .command("agent")
    .description("Interrupt, pause, resume, restart or update a managed agent, or publish one over A2A.");
  for (const [action, done, description] of ACTIONS) {
    const command = group.command(`${action} <agent>`).description(description);
    if (action === "restart") command.option("--fresh", "start a new conversation");
    handle<{ readonly fresh?: boolean }>(command, async (invocation, name = "") => {
      const requested = invocation.options.fresh === true ? "restart-fresh" : action;
      const agent = await withAgents(invocation, (agents) => agents.control(name, requested));
      invocation.out.item(agentItem(agent), `${done} ${agent.name}.`);
      if (action === "pause" && (agent.state === "working" || agent.state === "waiting"))
        invocation.out.note(`A running turn is finished first. To cancel it, run: cotal agent interrupt ${agent.name}`);
    });
  }
  const update = group
    .command("update <agent>")
    .description("Restart the agent with its edited persona, after its current turn. It keeps all its work.");
  handle(update, async (invocation, name = "") => {
    const agent = await withAgents(invocation, (agents) => agents.update(name));
    invocation.out.item(agentItem(agent), `Updated ${agent.name}.`);
  });
  registerPublish(group);
}
