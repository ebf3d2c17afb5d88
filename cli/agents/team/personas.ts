/** Stores a team's personas where its manager finds them. */
import { existsSync, rmSync } from "node:fs";
import { join } from "node:path";
import { launcherPaths } from "../../../shared/local/state-folder.ts";
import { CANDIDATE_PREFIX } from "../../../shared/agents/contract/persona-label.ts";
import type { Agents } from "../../../shared/sdk/agents/agents.ts";
import { personaVersion } from "../../../shared/agents/client/agents.ts";
import type { PersonaInfo } from "../../../shared/agents/contract/manager-shapes.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { readIfThere } from "../../../shared/core/files.ts";
import { writePrivate } from "../../../shared/identity/keys/folder.ts";
import type { Target } from "../../core/connection/target.ts";

/** Whether the space's manager uses this state directory, judged by whether its data directory exists here. */
export const isLocal = ({ auth, state, space }: Target): boolean =>
  auth !== undefined && existsSync(launcherPaths(state).managed(space));

/** In the service `team` of a Compose application: the space's folder in the volume that the manager also mounts. */
export function sharedFolder({ space }: Target): string | undefined {
  const volume = process.env["COTAL_TEAM_FILES"];
  return volume ? join(volume, space) : undefined;
}

/** Returns `undefined` if this process cannot put files where the manager reads them. */
export function personaFolder(target: Target): string | undefined {
  const shared = sharedFolder(target);
  if (shared !== undefined) return join(shared, "personas");
  return isLocal(target) ? launcherPaths(target.state).installedPersonas(target.space) : undefined;
}

export function installedPersona(target: Target, name: string): string | undefined {
  const folder = personaFolder(target);
  return folder === undefined ? undefined : readIfThere(join(folder, `${name}.md`));
}

/**
 * Installs a persona, or removes it if it has no `text`. If possible, this writes the file directly, because a file may
 * set fields, such as `command`, that the manager refuses in a request.
 */
export async function storePersona(agents: Agents, target: Target, name: string, text?: string): Promise<void> {
  const folder = personaFolder(target);
  if (folder === undefined) {
    await (text === undefined ? agents.removePersona(name) : agents.definePersona(name, text));
    return;
  }
  const path = join(folder, `${name}.md`);
  if (text === undefined) rmSync(path, { force: true });
  else writePrivate(path, text);
}

/**
 * Returns what the managers would list for a persona with this text. The text is stored under a hidden name for a
 * moment, so the check needs the same rights as storing the persona. If this process dies meanwhile, the next check of
 * the same persona removes the copy.
 */
export async function previewPersona(
  agents: Agents,
  target: Target,
  name: string,
  text: string,
): Promise<PersonaInfo[]> {
  const candidate = CANDIDATE_PREFIX + personaVersion(name).slice(-24);
  await storePersona(agents, target, candidate, text);
  try {
    const { personas, unreachable } = await agents.personas(candidate);
    if (unreachable.length > 0) throw unreachableError(unreachable);
    if (personas.every(({ version, problem }) => problem !== undefined || version === personaVersion(text))) {
      return personas;
    }
    throw notExecuted(ErrorCode.Conflict, `another team up is checking ${name}`, "no agent was changed; try again");
  } finally {
    await storePersona(agents, target, candidate);
  }
}

export const unreachableError = (managers: readonly string[]): Error =>
  notExecuted(
    ErrorCode.Unavailable,
    `cannot compare the team: manager ${managers.join(", ")} did not answer`,
    "no agent was changed; check cotal doctor and try again",
  );
