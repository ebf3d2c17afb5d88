/** Locates the files that declare a workspace's commands. */
import { join } from "node:path";
import { TEAM_FILE } from "./team-file.ts";

/**
 * Lists the files that may declare commands. A command can ask for the manager's environment variables, so if agents
 * are isolated from the manager, the workspace counts only if the personas are there too.
 */
export function commandFiles(
  { workspace, personas }: { readonly workspace: string; readonly personas: string },
  isolatesAgents: boolean,
): string[] {
  const trustsWorkspace = !isolatesAgents || join(personas, "/").startsWith(join(workspace, "/"));
  return [personas, ...(trustsWorkspace ? [workspace] : [])].map((directory) => join(directory, TEAM_FILE));
}

/** The file in a manager's data directory in which `cotal do` declares the command `name`. */
export const installedCommandFile = (data: string, name: string): string => join(data, "commands", `${name}.yaml`);
