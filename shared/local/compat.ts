/** Reads the state directories and secret files of earlier releases. */
import { existsSync } from "node:fs";
import { findProject } from "./project.ts";
import { type SecretFile, SpaceAddress } from "./sign-in/secret-file.ts";
import type { StackRecord } from "./stack-record.ts";
import { storedAgents } from "./stored-agents.ts";

/**
 * Whether 0.2.0 or earlier started the manager, which then has one workspace for all spaces.
 * Tested in test/spaces/cli-projects.slow.test.ts.
 */
export function predatesProjects({ manager, daemons }: StackRecord): boolean {
  return manager === undefined && daemons?.includes("manager") === true;
}

/**
 * A space of 0.2.0 or earlier, or from a backup, has no project record. It stays with the project of its agents, if any.
 * Tested in test/launcher/unit/project-spaces.test.ts.
 */
export function earlierProject(state: string, space: string, here: string): string {
  const projects = storedAgents(state, space).flatMap(({ cwd }) => (existsSync(cwd) && findProject(cwd)) || []);
  return projects.includes(here) ? here : (projects[0] ?? here);
}

/** A secret file of 0.7.0 or earlier does not say where its space is. Tested in test/agents/team-application.slow.test.ts. */
export const predatesSpaceAddress = (file: SecretFile): boolean => Object.keys(SpaceAddress.parse(file)).length === 0;
