/** The environment of the processes in a workspace: that of an agent without a preset's variables. */
import type { Persona } from "../../../shared/agents/files/persona.ts";
import { agentEnvironment } from "../../../shared/agents/programs/environment.ts";
import type { Shell } from "../../setup/shell.ts";
import { isGitVariable } from "../../../shared/agents/programs/git-variables.ts";
import type { ReadVariables } from "../../../services/manager/variables.ts";

const PLAIN: Persona = {
  name: "command",
  permissions: "deny",
  instructions: "",
  metadata: {},
  subscribe: [],
  allowSubscribe: [],
  allowPublish: [],
};

/** `names` are further variables of the space to pass on. */
export const workspaceEnvironment = (variables: ReadVariables, names: string[]): NodeJS.ProcessEnv =>
  agentEnvironment({ ...PLAIN, env: names }, "program", variables().env, true);

/** Replaces what configures Git in `env` by what the user's shell has, if the work was started from one. */
export function withShellsGit(env: NodeJS.ProcessEnv, shell: Shell | undefined): NodeJS.ProcessEnv {
  if (shell === undefined) return env;
  const others = Object.entries(env).filter(([name]) => !isGitVariable(name));
  const own = Object.entries(shell.variables).filter(([name]) => isGitVariable(name));
  // A stored shell can lack it.
  const configHome = shell.configHome ?? env["XDG_CONFIG_HOME"];
  return { ...Object.fromEntries([...others, ...own]), XDG_CONFIG_HOME: configHome || undefined };
}
