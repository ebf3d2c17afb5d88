/** Stores a team's personas where its manager finds them. */
import { existsSync, rmSync } from "node:fs";
import { join } from "node:path";
import { launcherPaths } from "../../shared/local/state-folder.ts";
import { CANDIDATE_PREFIX } from "../../shared/agents/contract/persona-label.ts";
import type { Agents } from "../../shared/sdk/agents/agents.ts";
import { personaVersion } from "../../shared/agents/client/agents.ts";
import type { PersonaInfo } from "../../shared/agents/contract/manager-shapes.ts";
import { ErrorCode, notExecuted } from "../../shared/core/contract/errors.ts";
import { writePrivate } from "../../shared/identity/keys/folder.ts";
import type { Target } from "../core/connection/target.ts";
import { assertSandboxKnown } from "../../shared/agents/sandbox/manager-support.ts";

/** Whether the space's manager uses this state directory, judged by whether its data directory exists here. */
export const isLocal = ({ auth, state, space }: Target): boolean =>
  auth !== undefined && existsSync(launcherPaths(state).managed(space));

/**
 * Installs a persona, or removes it if it has no `text`. For a local manager this writes the file directly, because a
 * file may set fields, such as `command`, that the manager refuses in a request.
 */
export async function storePersona(agents: Agents, target: Target, name: string, text?: string): Promise<void> {
  if (!isLocal(target)) {
    await (text === undefined ? agents.removePersona(name) : agents.definePersona(name, text));
    return;
  }
  await assertSandboxKnown(text ?? "", agents.managers);
  const path = join(launcherPaths(target.state).installedPersonas(target.space), `${name}.md`);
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
    throw notExecuted(ErrorCode.Conflict, `another team up is checking ${name}`, "nothing was changed; try again");
  } finally {
    await storePersona(agents, target, candidate);
  }
}

export const unreachableError = (managers: readonly string[]): Error =>
  notExecuted(
    ErrorCode.Unavailable,
    `cannot compare the team: manager ${managers.join(", ")} did not answer`,
    "nothing was changed; check cotal doctor and try again",
  );
