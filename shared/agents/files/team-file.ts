/** Reads a team file (`cotal.yaml`) and resolves it to one persona per agent. See docs/reference/team-files.md. */
import { existsSync } from "node:fs";
import { dirname, isAbsolute, join } from "node:path";
import { z } from "zod";
import { readTextFile } from "../../core/text-file.ts";
import { ROLE_TOKEN, SPACE_TOKEN } from "../../core/contract/grammar.ts";
import {
  MAX_PERSONA_BYTES,
  type PersonaDraft,
  completePersona,
  parsePersonaDraft,
  parsePersonaFields,
} from "./persona-file.ts";
import { ChannelField, type Persona, defaultAgentName, listOf } from "./persona.ts";
import { type TeamCommand, parseCommands } from "./team-commands.ts";
import { type FieldPath, type YamlFile, omitEmpty, parseYamlFile, similarName } from "./yaml-file.ts";

export type Team = {
  readonly space: string | undefined;
  /** Each persona is named after its agent. */
  readonly personas: readonly Persona[];
  readonly warnings: readonly string[];
};

export const TEAM_FILE = "cotal.yaml";
/** Where a project keeps its persona files. */
export const PERSONA_FOLDER = ".cotal/agents";
const MAX_TEAM_BYTES = 256 * 1024;

const Fields = z.record(z.string(), z.unknown(), 'expected indented lines of the form "name: value"');
const TeamFields = z.object({
  apiVersion: z.literal("cotal/v1", "expected cotal/v1"),
  kind: z.literal("Mesh", "expected Mesh"),
  space: z.string().regex(SPACE_TOKEN, "use 1 to 32 letters, digits, _ and -").optional(),
  agents: Fields,
  channels: Fields.default({}),
  commands: z.unknown().optional(),
});
const AgentFields = z.looseObject({ persona: z.string().optional(), instructions: z.string().optional() });
const Members = listOf(z.string()).default([]);
const ChannelMembers = z.object({ subscribe: Members, allowSubscribe: Members, allowPublish: Members });
type MemberList = keyof typeof ChannelMembers.shape;

const readYaml = (file: string): YamlFile =>
  parseYamlFile(readTextFile(file, MAX_TEAM_BYTES).replaceAll(/\r\n?/g, "\n"), file);

/** Reads only `commands`, so that a mistake in a persona does not stop them. */
export const readTeamCommands = (file: string): ReadonlyMap<string, TeamCommand> => parseCommands(readYaml(file));

/** Throws `bad-request` with the file, line and field. */
export function readTeamFile(file: string): Team {
  const yaml = readYaml(file);
  // A file that has commands needs no agents.
  const fields = parseCommands(yaml).size > 0 ? { ...yaml.fields, agents: yaml.fields["agents"] ?? {} } : yaml.fields;
  const { space, agents, channels } = parseKnownFields(yaml, TeamFields, fields, []);
  const names = Object.keys(agents);
  const channelsOf = parseChannels(yaml, channels, names);
  const personas = names.map((name) => {
    const path = ["agents", name];
    if (!ROLE_TOKEN.test(name)) throw yaml.error(path, "use 1 to 64 letters, digits, _ and - as the name");
    const first = names.find((other) => defaultAgentName(other) === defaultAgentName(name));
    if (first !== name) throw yaml.error(path, `this is the same agent as ${first}, because - becomes _`, "rename one");

    const persona = completePersona(readAgent(yaml, dirname(file), name, agents[name]), yaml, path);
    const extend = (own: readonly string[], ...lists: MemberList[]): string[] => [
      ...new Set([...own, ...lists.flatMap((list) => channelsOf(name, list))]),
    ];
    return Object.assign(persona, {
      subscribe: extend(persona.subscribe, "subscribe"),
      allowSubscribe: extend(persona.allowSubscribe, "subscribe", "allowSubscribe"),
      allowPublish: extend(persona.allowPublish, "allowPublish"),
    });
  });
  return { space, personas, warnings: [...new Set(yaml.warnings)] };
}

/** Applies an agent's entry to its persona file. The file is optional if the entry sets `agent` and no `persona`. */
function readAgent(yaml: YamlFile, folder: string, name: string, entry: unknown): PersonaDraft {
  const path = ["agents", name];
  const given = typeof entry === "string" ? { persona: entry } : omitEmpty(yaml.parse(Fields, entry ?? {}, path));
  const { persona: stated, instructions, ...rest } = yaml.parse(AgentFields, given, path);
  const overrides = parsePersonaFields(rest, yaml, path);

  const reference = stated?.replaceAll("\\", "/") ?? name;
  const relative = ROLE_TOKEN.test(reference) ? join(PERSONA_FOLDER, `${reference}.md`) : reference;
  const file = isAbsolute(relative) ? relative : join(folder, relative);
  const base = existsSync(file) ? parsePersonaDraft(readTextFile(file, MAX_PERSONA_BYTES), file) : undefined;
  if (base === undefined && (stated !== undefined || overrides.agent === undefined)) {
    throw yaml.error(path, `the persona file ${file} does not exist`, "create it, or correct the path");
  }
  yaml.warnings.push(...(base?.yaml.warnings ?? []));
  return {
    ...base?.draft,
    ...overrides,
    name,
    instructions: instructions?.trim() ?? base?.draft.instructions ?? "",
    metadata: { ...base?.draft.metadata, ...overrides.metadata },
  };
}

/** Validates the `channels` map, and returns a lookup of the channels that list an agent. */
function parseChannels(
  yaml: YamlFile,
  channels: Readonly<Record<string, unknown>>,
  agents: readonly string[],
): (agent: string, list: MemberList) => string[] {
  const parsed = Object.entries(channels).map(([name, entry]) => {
    const path = ["channels", name];
    const members = parseKnownFields(yaml, ChannelMembers, entry ?? {}, path);
    for (const [list, names] of Object.entries(members)) {
      const unknown = names.find((member) => !agents.includes(member));
      if (unknown !== undefined) throw yaml.error([...path, list], `${unknown} is not listed under agents`);
    }
    return { channel: yaml.parse(ChannelField, name, path), members };
  });
  return (agent, list) => parsed.filter(({ members }) => members[list].includes(agent)).map(({ channel }) => channel);
}

/** Rejects unknown fields. As in Compose files, those that start with `x-` are free to hold YAML anchors. */
function parseKnownFields<T>(
  yaml: YamlFile,
  schema: z.ZodType<T> & { readonly shape: object },
  value: unknown,
  path: FieldPath,
): T {
  const fields = yaml.parse(Fields, value, path);
  const known = Object.keys(schema.shape);
  const unknown = Object.keys(fields).find((key) => !known.includes(key) && !key.startsWith("x-"));
  if (unknown === undefined) return yaml.parse(schema, omitEmpty(fields), path);
  throw yaml.error([...path, unknown], "unknown field", `use ${similarName(unknown, known) ?? known.join(", ")}`);
}
