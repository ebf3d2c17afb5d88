/** Works out what an agent program without a sandbox may not read unasked. */
import { homedir } from "node:os";
import { PRESETS } from "../../../../shared/agents/programs/presets.ts";
import {
  cannotLimitReading,
  needsReadLimits,
  projectDirectories,
} from "../../../../shared/agents/programs/presets/preset.ts";
import { PROGRAMS } from "../../../../shared/agents/programs/programs.ts";
import { realPath } from "../../../../shared/agents/sandbox/mounts.ts";
import type { ReadLimits } from "../../../../shared/agents/sandbox/read-limits.ts";
import { sandboxOf } from "../../../../shared/agents/sandbox/settings.ts";
import type { AgentCommand, Launch } from "../control/protocol.ts";
import { programSkills } from "../../sandbox/program-state.ts";
import { commonDirectory } from "../../sandbox/repository.ts";
import { outermost, managerSecrets, userSecrets, serviceLogins } from "../../sandbox/hidden-paths.ts";

/** `dir` is the agent's directory. Returns undefined if its persona lets it read everything, or its program is unknown. */
export function readLimitsOf(
  dir: string,
  { persona, cwd, place, user }: Launch,
  { preset, ...program }: Pick<AgentCommand, "preset" | "file" | "env">,
  managerEnv: NodeJS.ProcessEnv,
): ReadLimits | undefined {
  if (PROGRAMS[preset] === undefined || !needsReadLimits(persona)) return undefined;
  const isSandboxed = sandboxOf(persona) !== undefined;
  const problem = PRESETS[preset].limitsProblem?.({ ...program, user, isSandboxed });
  // These two protect the hidden paths already. Without its own sandbox, Codex also runs no command unasked.
  if (problem !== undefined && (user !== undefined || isSandboxed)) return undefined;
  if (problem !== undefined) throw cannotLimitReading(persona, problem);
  const home = user?.home ?? (managerEnv["HOME"] || homedir());
  const ofManager = place === undefined ? [] : managerSecrets(place);
  const hidden = [dir, ...ofManager, ...userSecrets(managerEnv, home), ...serviceLogins(home)];
  const project = realPath(projectDirectories(cwd).at(-1) ?? cwd);
  return {
    project,
    git: commonDirectory(project),
    skills: programSkills(preset, managerEnv, home).map(realPath),
    // A process's directory has its variables, and links to its files.
    hidden: outermost([...hidden.map(realPath), "/proc"]),
  };
}
