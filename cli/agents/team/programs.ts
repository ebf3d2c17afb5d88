/**
 * Decides where a team's agents run, and makes a change of their programs' files a change of their personas.
 *
 * Invariant: under Compose, a copy is complete before it has its name, and never changes. An agent that restarts
 * therefore runs its own version, even after the repository has got a broken one.
 */
import { createHash, randomUUID } from "node:crypto";
import {
  chmodSync,
  copyFileSync,
  existsSync,
  lstatSync,
  mkdirSync,
  readFileSync,
  readdirSync,
  readlinkSync,
  realpathSync,
  rmSync,
  statSync,
  symlinkSync,
} from "node:fs";
import { dirname, isAbsolute, join, resolve } from "node:path";
import { flushTree, renameDurably } from "../../../shared/core/durable-files.ts";
import type { Persona } from "../../../shared/agents/files/persona.ts";
import type { Team } from "../../../shared/agents/files/team-file.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { listIfThere, unlessFailing } from "../../../shared/core/files.ts";
import type { Target } from "../../core/connection/target.ts";
import { isLocal, sharedFolder } from "./personas.ts";
import { URL_VARIABLE_FIELD, credentialVariables } from "../../../shared/agents/programs/variables.ts";

const MAX_FILES = 20_000;
const MAX_MIB = 256;
const VERSION_LENGTH = 16;

/** Returns the personas as the manager gets them. Under Compose, this also copies their programs for the manager. */
export function placePersonas(
  target: Target,
  file: string,
  team: Pick<Team, "name" | "personas" | "urlVariables">,
): Persona[] {
  const copies = copiesFolder(target, team.name);
  return team.personas.map((given) => {
    const persona = withUrlVariable(given, team.urlVariables.get(given.name) ?? []);
    const directory = resolve(realpathSync(dirname(file)), persona.cwd ?? ".");
    const programs = programFiles(persona, directory);
    if (copies !== undefined) {
      const runsFromRepository = programs.length > 0 || hasOwnDirectory(persona, directory);
      return runsFromRepository ? { ...persona, cwd: copyOnce(directory, copies) } : persona;
    }
    if (!isLocal(target)) return persona;
    const placed = { ...persona, cwd: directory };
    if (programs.length === 0) return placed;
    return { ...placed, metadata: { ...persona.metadata, programVersion: versionOf(directory, programs) } };
  });
}

/** Lets the manager notice when it is restarted with the address and the credential of another server. */
function withUrlVariable(persona: Persona, [variable]: readonly string[]): Persona {
  if (variable === undefined || credentialVariables(persona).length === 0) return persona;
  return { ...persona, metadata: { ...persona.metadata, [URL_VARIABLE_FIELD]: variable } };
}

/** Call it only when every agent of the team runs one of these personas. */
export function removeUnusedCopies(target: Target, name: string | undefined, personas: readonly Persona[]): void {
  const copies = copiesFolder(target, name);
  if (copies === undefined) return;
  const unused = listIfThere(copies)
    .map((entry) => join(copies, entry))
    .filter((copy) => personas.every(({ cwd }) => cwd !== copy));
  for (const copy of unused) rmSync(copy, { recursive: true, force: true });
}

function copiesFolder(target: Target, team = "unnamed"): string | undefined {
  const shared = sharedFolder(target);
  if (shared === undefined) return undefined;
  // Created before the folder of the personas, which would otherwise keep the agents out of it.
  mkdirSync(shared, { recursive: true, mode: 0o755 });
  return join(shared, "programs", team);
}

/** A model agent's only programs are its MCP servers. */
function commandWords({ agent, command = [], mcpServers = {} }: Persona): string[] {
  if (agent !== "model") return command;
  return Object.values(mcpServers).flatMap((server) =>
    "url" in server ? [] : [server.command, ...(server.args ?? [])],
  );
}

/** Those words that name files in the persona's directory. */
function programFiles(persona: Persona, directory: string): string[] {
  const isFile = (word: string): boolean => unlessFailing(() => statSync(join(directory, word)).isFile()) === true;
  return commandWords(persona).filter((word) => !isAbsolute(word) && isFile(word));
}

/** For a command such as `npm start`, which names none of its files. */
const hasOwnDirectory = (persona: Persona, directory: string): boolean =>
  commandWords(persona).length > 0 && persona.cwd !== undefined && !isAbsolute(persona.cwd) && existsSync(directory);

function versionOf(directory: string, files: readonly string[]): string {
  const hash = createHash("sha256");
  for (const file of files) {
    const path = join(directory, file);
    const stats = lstatSync(path);
    const content = stats.isSymbolicLink() ? Buffer.from(readlinkSync(path)) : readFileSync(path);
    hash.update(JSON.stringify([file, isExecutable(stats.mode), content.length])).update(content);
  }
  return hash.digest("hex").slice(0, VERSION_LENGTH);
}

const isExecutable = (mode: number): boolean => (mode & 0o100) !== 0;

/** Every agent can read a copy, so it lacks the usual places of secrets. It also lacks Cotal's own checkout. */
function isLeftOut(directory: string, name: string): boolean {
  if ([".git", ".cotal"].includes(name) || name.startsWith(".env") || name.endsWith(".env")) return true;
  return existsSync(join(directory, name, "deploy", "application.yml"));
}

/** Returns the paths of the files and links, from `root`. */
function listFiles(root: string): string[] {
  const files: string[] = [];
  let bytes = 0;
  const visit = (folder: string): void => {
    for (const name of readdirSync(join(root, folder)).toSorted()) {
      if (isLeftOut(join(root, folder), name)) continue;
      const stats = lstatSync(join(root, folder, name));
      if (stats.isDirectory()) visit(join(folder, name));
      if (!stats.isFile() && !stats.isSymbolicLink()) continue;
      files.push(join(folder, name));
      bytes += stats.size;
      if (files.length <= MAX_FILES && bytes <= MAX_MIB * 2 ** 20) continue;
      throw notExecuted(
        ErrorCode.ResourceExhausted,
        `cannot copy ${root} for the manager: it has more than ${MAX_FILES} files or ${MAX_MIB} MiB`,
        "move the agent's program to a directory of its own, and name that in the persona's cwd",
      );
    }
  };
  visit(".");
  return files;
}

function copyOnce(directory: string, copies: string): string {
  const files = listFiles(directory);
  const copy = join(copies, versionOf(directory, files));
  if (existsSync(copy)) return copy;
  const staged = join(copies, `partial-${randomUUID()}`);
  mkdirSync(staged, { recursive: true, mode: 0o755 });
  for (const file of files) copyForAgents(join(directory, file), join(staged, file));
  flushTree(staged);
  renameDurably(staged, copy);
  return copy;
}

/** Each agent is another user, so everyone may read the file. */
function copyForAgents(source: string, destination: string): void {
  mkdirSync(dirname(destination), { recursive: true, mode: 0o755 });
  const stats = lstatSync(source);
  if (stats.isSymbolicLink()) return symlinkSync(readlinkSync(source), destination);
  copyFileSync(source, destination);
  chmodSync(destination, isExecutable(stats.mode) ? 0o755 : 0o644);
}
