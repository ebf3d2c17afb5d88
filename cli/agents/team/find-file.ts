/** Finds the team file of the current directory. */
import { existsSync } from "node:fs";
import { join, relative } from "node:path";
import { TEAM_FILE } from "../../../shared/agents/files/team-file.ts";
import { findProject } from "../../../shared/local/project.ts";

/** The file need not exist. */
export function findTeamFile(): string {
  const project = existsSync(TEAM_FILE) ? undefined : findProject(".");
  return project === undefined ? TEAM_FILE : relative(".", join(project, TEAM_FILE));
}
