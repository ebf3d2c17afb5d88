/** The environment of the processes in a workspace: that of an agent without a preset's variables. */
import type { Persona } from "../../../../shared/agents/files/persona.ts";
import { agentEnvironment } from "../../../../shared/agents/programs/environment.ts";

const PLAIN: Persona = {
  name: "command",
  permissions: "deny",
  instructions: "",
  metadata: {},
  subscribe: [],
  allowSubscribe: [],
  allowPublish: [],
};

/** `names` are further variables of the manager to pass on. */
export const workspaceEnvironment = (names: string[]): NodeJS.ProcessEnv =>
  agentEnvironment({ ...PLAIN, env: names }, "program", process.env, true);
