/** Stores the personas that clients define, and keeps their directories inside the workspace. */
import { realpathSync, statSync } from "node:fs";
import { isAbsolute, relative, resolve, sep } from "node:path";
import type { Persona } from "../../../shared/agents/files/persona.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import type { SharedState } from "../shared-state.ts";
import { MAX_PERSONAS, MAX_TOTAL_KIB } from "../../../shared/agents/files/defined-persona.ts";

/** Stores a definition, or removes it if `text` is null. Returns whether anything changed. */
export async function storePersona(
  state: SharedState,
  owner: string,
  name: string,
  text: string | null,
): Promise<boolean> {
  let changed = false;
  await state.personas(owner).update((row) => {
    const before = row?.personas ?? [];
    changed = (before.find((persona) => persona.name === name)?.text ?? null) !== text;
    if (!changed) return undefined;
    const personas = [...before.filter((persona) => persona.name !== name), ...(text === null ? [] : [{ name, text }])];
    if (personas.length <= MAX_PERSONAS && Buffer.byteLength(JSON.stringify(personas)) <= MAX_TOTAL_KIB * 1024) {
      return { v: 1, personas };
    }
    throw notExecuted(
      ErrorCode.ResourceExhausted,
      `an owner may define at most ${MAX_PERSONAS} personas with ${MAX_TOTAL_KIB} KiB in total`,
      "remove some with cotal persona remove",
    );
  });
  return changed;
}

/** Resolves a directory, following links. The result does not reveal whether a path outside `parent` exists. */
export function directoryInside(parent: string, cwd: string): string | undefined {
  try {
    const path = realpathSync(resolve(parent, cwd));
    return isInside(realpathSync(parent), path) && statSync(path).isDirectory() ? path : undefined;
  } catch {
    return undefined;
  }
}

export function directoryInWorkspace(workspace: string, cwd: string): string {
  const path = directoryInside(workspace, cwd);
  if (path !== undefined) return path;
  throw notExecuted(
    ErrorCode.FailedPrecondition,
    `cwd ${JSON.stringify(cwd)} is not a directory in the manager's workspace`,
    "use the relative path of an existing directory",
  );
}

function isInside(parent: string, path: string): boolean {
  const route = relative(parent, path);
  return !isAbsolute(route) && route.split(sep)[0] !== "..";
}

/** A persona file may name any directory, but a persona that a client defined must stay inside the workspace. */
export const personaDirectory = (
  workspace: string,
  { source, persona }: { readonly source: string; readonly persona: Persona },
): string => (source === "file" ? resolve : directoryInWorkspace)(workspace, persona.cwd ?? ".");
