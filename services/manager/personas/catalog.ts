/**
 * Finds personas: first in the manager's files, then among those that the owner has defined with `persona-set`. Files
 * are read at each use, and parsed when they have changed.
 */
import { existsSync, readdirSync } from "node:fs";
import { join, resolve } from "node:path";
import { LRUCache } from "lru-cache";
import { DO_COPY, CANDIDATE_PREFIX } from "../../../shared/agents/contract/persona-label.ts";
import { MAX_PERSONA_BYTES, type ParsedPersona, parsePersona } from "../../../shared/agents/files/persona-file.ts";
import { parseLenientPersona } from "../../../shared/agents/files/lenient-persona.ts";
import type { Persona } from "../../../shared/agents/files/persona.ts";
import { toPersonaName } from "../../../shared/agents/files/subagent-fields.ts";
import { readTextFile } from "../../../shared/core/text-file.ts";
import type { LaunchCheck, PersonaInfo } from "../../../shared/agents/contract/manager-shapes.ts";
import { digestOf } from "../../../shared/core/contract/canonical.ts";
import { ErrorCode, notExecuted, toCotalError } from "../../../shared/core/contract/errors.ts";
import type { HostState } from "../shared-state.ts";
import { directoryInWorkspace } from "./defined.ts";
import { parseStoredPersona } from "../../../shared/agents/files/defined-persona.ts";
import type { FindPersona } from "../../../shared/agents/programs/fallback.ts";
import { checkPersona } from "../../../shared/agents/programs/launch-check.ts";
import type { ReadVariables } from "../variables.ts";

export type LoadedPersona = Pick<PersonaInfo, "source" | "version" | "warnings"> & { readonly persona: Persona };

export type Catalog = {
  /** Throws `not-found`, or `bad-request` with the file, line and field. */
  readonly load: (owner: string, name: string) => Promise<LoadedPersona>;
  readonly list: (owner: string, name?: string) => Promise<PersonaInfo[]>;
  /** Returns a function that loads any of the owner's personas. */
  readonly finder: (owner: string) => Promise<FindPersona>;
  readonly countBrokenFiles: () => number;
};

type Parser = (text: string, file: string) => ParsedPersona;

type Entry = Pick<PersonaInfo, "name" | "source"> & {
  readonly file: string;
  readonly read: () => string;
  readonly parse: Parser;
};

/** The manager's settings that decide whether a persona can start. */
export type CatalogHost = {
  readonly workspace: string;
  readonly homes?: string | undefined;
  readonly variables: ReadVariables;
};

type Checker = CatalogHost & { readonly find: FindPersona };

/** A status reads every persona, and a spawn reads its own several times. Sizes are in characters. */
const parsed = new LRUCache<string, ParsedPersona>({ maxSize: 2_000_000 });
const PARSED_OVERHEAD = 1000;

const PERSONA_FILE = /^(?!readme\.|\.)(.+)\.md$/i;

/** If two `directories` have a file of the same name, the first one that the owner may use wins. */
export function createCatalog(
  directories: readonly string[],
  state: Pick<HostState, "personas">,
  host: CatalogHost & { readonly teamPersonas?: string | undefined },
): Catalog {
  // Another container writes `teamPersonas`, so the manager's migrations cannot convert its files.
  const parserOf = (folder: string): Parser => (folder === host.teamPersonas ? parseLenientPersona : parsePersona);
  const files = (wanted?: string): Entry[] =>
    directories.flatMap((folder) => filesIn(folder, parserOf(folder), wanted));
  /** The personas that the owner may use, one per name. `wanted` limits the result to that name. */
  const entriesOf = (owner: string, defined: readonly Entry[], wanted?: string): Entry[] => {
    const entries = [...files(wanted), ...defined].filter(
      (entry) =>
        (wanted === undefined
          ? !entry.name.startsWith(CANDIDATE_PREFIX) && !DO_COPY.test(entry.name)
          : entry.name === wanted) && describe(entry, owner, false) !== undefined,
    );
    return [...Map.groupBy(entries, ({ name }) => name).values()].flatMap((namesakes) => namesakes.slice(0, 1));
  };
  const definedBy = async (owner: string): Promise<Entry[]> =>
    ((await state.personas(owner).read())?.personas ?? []).map(({ name, text }) => definedEntry(name, text));
  const find = (owner: string, defined: readonly Entry[], name: string): LoadedPersona | undefined =>
    entriesOf(owner, defined, name)
      .map(load)
      .find(({ persona }) => (persona.owner ?? owner) === owner);
  return {
    load: async (owner, name) => {
      const loaded = find(owner, await definedBy(owner), name);
      if (loaded !== undefined) return loaded;
      throw notExecuted(
        ErrorCode.NotFound,
        `no persona is named ${name}`,
        `list them with cotal persona list, or create ${join(directories.at(-1) ?? "", `${name}.md`)}`,
      );
    },
    list: async (owner, name) => {
      const defined = await definedBy(owner);
      const checker = { ...host, find: (other: string) => find(owner, defined, other) };
      return entriesOf(owner, defined, name).flatMap(
        (entry) => describe(entry, owner, name !== undefined, checker) ?? [],
      );
    },
    finder: async (owner) => {
      const defined = await definedBy(owner);
      return (name) => find(owner, defined, name);
    },
    countBrokenFiles: () => files().filter((entry) => describe(entry, "", false)?.problem !== undefined).length,
  };
}

const definedEntry = (name: string, text: string): Entry => ({
  name,
  source: "defined",
  file: `${name}.md`,
  read: () => text,
  parse: parseStoredPersona,
});

/** Loads a definition that came with a spawn. */
export const loadDefinition = (name: string, text: string): LoadedPersona => load(definedEntry(name, text));

function filesIn(directory: string, parse: Parser, wanted?: string): Entry[] {
  if (!existsSync(directory)) return [];
  const entries = readdirSync(directory).flatMap((fileName): Entry[] => {
    const name = toPersonaName(PERSONA_FILE.exec(fileName)?.[1] ?? "");
    if (name === undefined || name !== (wanted ?? name)) return [];
    const file = join(directory, fileName);
    return [{ name, source: "file", file, read: () => readTextFile(file, MAX_PERSONA_BYTES), parse }];
  });
  // `a-b.md` takes precedence over `a.b.md`, which has the same name.
  const isRenamed = ({ name, file }: Entry): number => Number(file !== join(directory, `${name}.md`));
  return entries.toSorted((a, b) => isRenamed(a) - isRenamed(b));
}

function load({ source, file, read, parse }: Entry): LoadedPersona {
  const text = read();
  const version = digestOf(text);
  const key = `${source} ${version} ${file}`;
  const found = parsed.get(key) ?? parse(text, file);
  parsed.set(key, found, { size: text.length + PARSED_OVERHEAD });
  const { persona, warnings } = structuredClone(found);
  return { source, version, persona, warnings: [...warnings] };
}

/** Returns `undefined` if the persona is reserved for another owner. With `host`, checks whether it can start. */
function describe(entry: Entry, owner: string, withInstructions: boolean, host?: Checker): PersonaInfo | undefined {
  const { name, source } = entry;
  try {
    const { persona, ...loaded } = load(entry);
    if ((persona.owner ?? owner) !== owner) return undefined;
    const { agent, model, role, description, instructions } = persona;
    const checks = host && [check(persona, entry, host)];
    return { name, ...loaded, agent, model, role, description, checks, ...(withInstructions ? { instructions } : {}) };
  } catch (thrown) {
    return { name, source, version: "", warnings: [], problem: toCotalError(thrown).message };
  }
}

function check(persona: Persona, { name, source }: Entry, { workspace, homes, variables, find }: Checker): LaunchCheck {
  const findCwd = (): string => (source === "file" ? resolve : directoryInWorkspace)(workspace, persona.cwd ?? ".");
  return checkPersona(
    persona,
    findCwd,
    { env: variables().env, hasOwnHome: homes !== undefined },
    { name, source, find },
  );
}
