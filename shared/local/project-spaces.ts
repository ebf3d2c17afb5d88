/**
 * Gives each project its own space, and records that in the state directory.
 *
 * Invariants
 * 1. A record is written before its space's keys, so the manager never opens the space in another directory.
 * 2. While the services run, records are only created, and the first writer wins. Only the launcher changes a record's
 *    directory, before it starts the manager.
 * 3. Every process tries a project's possible names in the same order, so concurrent commands choose the same space.
 * 4. A second checkout uses its repository's space only until it starts agents or runs. Those get a space of their own,
 *    because a space has one directory, from which its manager reads personas and commands and in which its agents work.
 */
import { existsSync, readdirSync, statSync } from "node:fs";
import { basename } from "node:path";
import { type ProjectRecord, readProjectRecord } from "../agents/files/project-record.ts";
import { SPACE_TOKEN } from "../core/contract/grammar.ts";
import { createPrivate, trustPaths, writePrivate } from "../identity/keys/folder.ts";
import { caseVariant } from "../identity/keys/space-case.ts";
import { addsProjectSpaces, runningStack } from "./stack-record.ts";
import { checkoutAround, sameDirectoryIn } from "./checkouts.ts";
import { findProject, realPath, searchPath } from "./project.ts";
import { DEFAULT_SPACE, knownSpaces, launcherPaths } from "./state-folder.ts";
import { storedAgents } from "./stored-agents.ts";

export type ProjectSpace = { readonly space: string; readonly record: ProjectRecord };

/** Leaves room for a number within a space name's 32 characters. */
const MAX_NAME_LENGTH = 24;

export function projectOf(state: string, space: string): ProjectRecord | undefined {
  return readProjectRecord(launcherPaths(state).project(space));
}

export function projectSpaces(state: string): ProjectSpace[] {
  return entriesOf(trustPaths(state).spaces).flatMap((space) => {
    const record = SPACE_TOKEN.test(space) ? projectOf(state, space) : undefined;
    return record === undefined ? [] : [{ space, record }];
  });
}

/** Returns the space that commands use in `directory`: that of its project, or else that of its repository. */
export function spaceOfDirectory(state: string, directory: string): ProjectSpace | undefined {
  return ownSpaceOf(state, directory) ?? repositorySpaceOf(state, directory);
}

/** Returns the default space of the project that contains `directory`, if it has one. The project may have moved. */
export function ownSpaceOf(state: string, directory: string): ProjectSpace | undefined {
  return searchDefaultSpaces(
    state,
    directory,
    (defaults, folder) =>
      defaults.find(({ record }) => record.directory === folder) ??
      defaults.find(({ record }) => hasMovedTo(record, folder)),
  );
}

/**
 * For a directory in a checkout from `git worktree add`, returns the space of the same project in the main checkout. If
 * that has none, as in a bare repository, it is the space of the only other checkout that has one.
 */
export function repositorySpaceOf(state: string, directory: string): ProjectSpace | undefined {
  const [here] = searchPath(directory);
  const checkout = here === undefined ? undefined : checkoutAround(here);
  if (checkout?.isLinked !== true) return undefined;
  // Such a broker could not give this checkout a space of its own, so its agents would work in the other checkout.
  const stack = runningStack(state);
  if (stack !== undefined && !addsProjectSpaces(stack)) return undefined;

  return searchDefaultSpaces(state, directory, (defaults, folder) => {
    const others = defaults.filter(
      ({ record: { directory: other } }) =>
        other !== folder && existsSync(other) && sameDirectoryIn(checkout, other) === folder,
    );
    const ofMainCheckout = others.find(({ record }) => checkoutAround(record.directory)?.isLinked === false);
    return ofMainCheckout ?? (others.length === 1 ? others[0] : undefined);
  });
}

/** Calls `choose` for each folder from `directory` up to its project, until it returns a space. */
function searchDefaultSpaces(
  state: string,
  directory: string,
  choose: (defaults: readonly ProjectSpace[], folder: string) => ProjectSpace | undefined,
): ProjectSpace | undefined {
  const defaults = projectSpaces(state).filter(({ record }) => record.isDefault);
  if (defaults.length === 0) return undefined;
  const project = findProject(directory);
  // A recorded directory needs no marker, but does not include the projects below it.
  for (const folder of searchPath(directory)) {
    const found = choose(defaults, folder);
    if (found !== undefined || folder === project) return found;
  }
  return undefined;
}

/** Records a default space for a project that has none, and returns it. The space may not exist yet. */
export function claimSpace(state: string, project: string, fields: Partial<ProjectRecord> = {}): string {
  const name = spaceNameFor(project);
  const existing = projectSpaces(state).find(
    ({ space, record }) => record.directory === project && isNamedAfter(space, project),
  );
  for (let attempt = 0; ; attempt++) {
    const space = existing?.space ?? [DEFAULT_SPACE, name][attempt] ?? `${name}-${attempt}`;
    if (caseVariant(state, space) !== undefined) continue;
    // Check this before reading the record, which another command may be about to write.
    const isInUse = space === DEFAULT_SPACE ? knownSpaces(state).includes(space) : hasOtherFiles(state, space);
    if (!isInUse) recordProject(state, space, project, { isDefault: true, ...fields });
    const record = projectOf(state, space);
    if (record?.directory !== project) continue;
    if (!record.isDefault) updateProject(state, space, { ...record, isDefault: true });
    return space;
  }
}

/** Does nothing if the space already has a project. */
export function recordProject(state: string, space: string, project: string, fields: Partial<ProjectRecord>): void {
  createPrivate(launcherPaths(state).project(space), () => JSON.stringify({ ...newRecord(project), ...fields }));
}

export function updateProject(state: string, space: string, record: ProjectRecord): void {
  writePrivate(launcherPaths(state).project(space), JSON.stringify(record));
}

/**
 * Chooses the space for a launcher that was started in `directory`, and gives every space a project. Call it while
 * holding the launcher lock and before starting the manager.
 */
export function assignProjects(state: string, directory: string, requested: string | undefined): string {
  const project = findProject(directory);
  const own = ownSpaceOf(state, directory);
  const here =
    project ?? (own !== undefined && existsSync(own.record.directory) ? own.record.directory : realPath(directory));
  if (own !== undefined && !existsSync(own.record.directory)) {
    const moved = searchPath(directory).find((folder) => hasMovedTo(own.record, folder)) ?? here;
    updateProject(state, own.space, { ...own.record, directory: moved });
  }
  const assign = (space: string, target: string, mayBeDefault: boolean): void => {
    const isDefault = (mayBeDefault || isNamedAfter(space, target)) && !hasDefaultSpace(state, target);
    updateProject(state, space, { ...newRecord(target), isDefault });
  };
  if (requested !== undefined && project !== undefined) {
    const record = projectOf(state, requested);
    if (record !== undefined && (!record.isDefault || !existsSync(record.directory))) {
      assign(requested, project, record.isDefault);
    }
  }
  const started = requested ?? (project === undefined ? (own?.space ?? DEFAULT_SPACE) : undefined);
  const spaces = [...knownSpaces(state), ...(started === undefined ? [] : [started])];
  for (const space of new Set([...spaces.filter((name) => name === DEFAULT_SPACE), ...spaces])) {
    if (projectOf(state, space) === undefined)
      assign(space, projectOfAgents(state, space, here), space === DEFAULT_SPACE);
  }
  return started ?? ownSpaceOf(state, here)?.space ?? claimSpace(state, here);
}

/**
 * Like `assignProjects`, for a launcher with static spaces. Their agents work in the project in which they last ran, or
 * else in the one that contains `directory`. No space becomes a project's default, so commands still choose `main`.
 */
export function assignWorkspaces(state: string, directory: string, started: string): void {
  const here = findProject(directory) ?? realPath(directory);
  for (const space of new Set([...knownSpaces(state), started])) {
    const record = projectOf(state, space);
    if (record?.isDefault === true && existsSync(record.directory)) continue;
    updateProject(state, space, newRecord(projectOfAgents(state, space, here)));
  }
}

/** Gives a space that is about to be restored back to the project that contains `directory`, if it is named after it. */
export function recordRestoredSpace(state: string, space: string, directory: string): void {
  const project = findProject(directory);
  if (project === undefined || !isNamedAfter(space, project) || knownSpaces(state).includes(space)) return;
  recordProject(state, space, project, { isDefault: !hasDefaultSpace(state, project) });
}

/** A space without a project record, such as a restored one, stays with the project of its agents, if it has any. */
function projectOfAgents(state: string, space: string, here: string): string {
  const projects = storedAgents(state, space).flatMap(({ cwd }) => (existsSync(cwd) && findProject(cwd)) || []);
  return projects.includes(here) ? here : (projects[0] ?? here);
}

function hasDefaultSpace(state: string, project: string): boolean {
  return projectSpaces(state).some(({ record }) => record.isDefault && record.directory === project);
}

function isNamedAfter(space: string, project: string): boolean {
  return [space, space.replace(/-\d+$/, "")].includes(spaceNameFor(project));
}

function newRecord(directory: string): ProjectRecord {
  return { v: 1, directory, isDefault: false, id: directoryId(directory) };
}

function hasMovedTo({ directory, id }: ProjectRecord, folder: string): boolean {
  return id !== undefined && id === directoryId(folder) && !existsSync(directory);
}

/** An inode number alone is not enough, because a new directory can get that of a deleted one. */
function directoryId(directory: string): string | undefined {
  const stats = existsSync(directory) ? statSync(directory, { bigint: true }) : undefined;
  return stats === undefined || stats.birthtimeNs === 0n ? undefined : `${stats.ino}-${stats.birthtimeNs}`;
}

/** In lower case, because the name is also a directory's name, and some file systems ignore case. */
function spaceNameFor(project: string): string {
  const letters = basename(project).normalize("NFKD").replaceAll(/\p{M}/gu, "").toLowerCase();
  const words = letters.match(/[a-z0-9]+/g) ?? ["project"];
  return words.join("-").slice(0, MAX_NAME_LENGTH).replace(/-$/, "");
}

/** Whether the name belongs to a space, which may also be a remote one that the user has signed in to. */
function hasOtherFiles(state: string, space: string): boolean {
  const record = basename(launcherPaths(state).project(space));
  return entriesOf(trustPaths(state).space(space)).some((entry) => !entry.startsWith(record));
}

function entriesOf(folder: string): string[] {
  return existsSync(folder) ? readdirSync(folder).toSorted() : [];
}
