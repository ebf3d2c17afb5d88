/** MCP tools that start and stop managed agents. They need the capability `spawn`. */
import { z } from "zod";
import { waitAtMost } from "../core/async/wait.ts";
import { agentsOf } from "../sdk/agents/agents.ts";
import { CapabilityName } from "../endpoints/contract/wire/capabilities.ts";
import { clip, formatList, formatObject } from "./format.ts";
import { type AgentPermissions, NO_ARGUMENTS, type Tool, defineTool, withoutAtSign } from "./tool.ts";

/** Below the 60 s after which MCP clients commonly give up. After a timeout, a model would spawn a second agent. */
const MAX_WAIT_MS = 45_000;

const allowed = ({ capabilities }: AgentPermissions): boolean => capabilities.includes(CapabilityName.Spawn);

export const AGENT_TOOLS: readonly Tool[] = [
  defineTool({
    name: "cotal_personas",
    description: "List the personas that you can spawn.",
    input: NO_ARGUMENTS,
    readOnly: true,
    allowed,
    run: async (_, { session }) => {
      const { personas } = await agentsOf(session).personas();
      const rows = personas.map(({ name, role, description, problem }) => ({
        persona: name,
        role,
        description: clip(description),
        problem: clip(problem),
      }));
      return formatList(rows, "There are no personas.");
    },
  }),
  defineTool({
    name: "cotal_spawn",
    description: "Start an agent from a persona. Give it work with cotal_dm.",
    input: z.object({ persona: z.string(), name: z.string().optional() }),
    allowed,
    run: async ({ persona, name = "" }, { session, signal }) => {
      const spawning = agentsOf(session).spawn({ persona, ...(name === "" ? {} : { name }) }, { signal });
      const agent = await waitAtMost(spawning, MAX_WAIT_MS);
      if (agent === undefined) return "Not ready yet. Do not spawn it again; look for it with cotal_roster.";
      return formatObject({ name: agent.name, id: `${agent.owner}.${agent.name}`, state: agent.state });
    },
  }),
  defineTool({
    name: "cotal_despawn",
    description: "Stop an agent for good.",
    input: z.object({ name: z.string(), reason: z.string().optional() }),
    allowed,
    run: async ({ name, reason = "" }, { session }) => {
      const agent = await agentsOf(session).despawn(withoutAtSign(name), reason === "" ? {} : { reason });
      return formatObject({ name: agent.name, state: agent.state });
    },
  }),
];
