/** Decides whether a manager must open its workspace although no step and no agent has asked for it. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { listIfThere } from "../../../shared/core/files.ts";
import type { WorkspaceSettings } from "../open.ts";

/** The folders of the data directory whose entries an open workspace recovers, tears down or deletes. */
const WORK_FOLDERS = ["worktrees", "jobs", "processes", "reservations", "spares", "checks", "packs", "clone-transfers"];

export const hasEarlierWork = ({ data }: WorkspaceSettings): boolean =>
  WORK_FOLDERS.some((folder) => listIfThere(join(data, folder)).length > 0);

/** An open workspace clones the repository, and checks the forge's token. */
export const hasForge = ({ repository, forgeTokenFile }: WorkspaceSettings): boolean =>
  repository !== undefined || forgeTokenFile !== undefined;

/** If agents have their own users, the status reports on the settings and hooks that they can write. That takes Git. */
export const needsInspection = ({ users, workspace }: WorkspaceSettings): boolean =>
  users !== undefined && existsSync(join(workspace, ".git"));
