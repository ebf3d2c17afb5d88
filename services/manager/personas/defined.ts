/** Personas that clients define. Unlike a file on the host, they must not choose what the manager executes. */
import { realpathSync, statSync } from "node:fs";
import { isAbsolute, relative, resolve, sep } from "node:path";
import { type ParsedPersona, parsePersona } from "../../../shared/agents/files/persona-file.ts";
import type { Persona } from "../../../shared/agents/files/persona.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import type { SharedState } from "../shared-state.ts";

const FILE_ONLY_FIELDS = ["command", "env", "launchOptions", "mcpServers", "capabilities", "owner"] as const;
/** Limits per owner, whose definitions are stored in one record. */
export const MAX_PERSONAS = 100;
export const MAX_TOTAL_KIB = 512;

export const parseDefinedPersona = (text: string, file: string): ParsedPersona =>
  withoutFileOnlyFields(parsePersona(text, file), file);

/** Earlier releases stored definitions that have `mcpServers`, and ignored that field. */
export function parseStoredPersona(text: string, file: string): ParsedPersona {
  const {
    persona: { mcpServers, ...persona },
    warnings,
  } = parsePersona(text, file);
  const ignored =
    mcpServers === undefined ? [] : [`${file}: mcpServers: has an effect only in a file on the manager's host`];
  return withoutFileOnlyFields({ persona, warnings: [...warnings, ...ignored] }, file);
}

/** Throws if the persona has one. */
function withoutFileOnlyFields(parsed: ParsedPersona, file: string): ParsedPersona {
  const { persona } = parsed;
  const forbidden: string[] = FILE_ONLY_FIELDS.filter((field) => persona[field] !== undefined);
  if (persona.permissions === "allow") forbidden.push("permissions: allow");
  if (persona.permissionRules?.some(({ decision }) => decision === "allow") === true) {
    forbidden.push("permissionRules that allow");
  }
  if (forbidden.length === 0) return parsed;
  throw notExecuted(
    ErrorCode.PermissionDenied,
    `${file}: only a persona file on the manager's host may set ${forbidden.join(", ")}`,
    "remove these settings, or put the file in the manager's persona directory",
  );
}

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
