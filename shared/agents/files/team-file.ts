/** Reads a team file (`cotal.yaml`) and resolves it to one persona per agent. See docs/reference/team-files.md. */
import { existsSync } from "node:fs";
import { dirname, isAbsolute, join } from "node:path";
import { z } from "zod";
import { readTextFile } from "../../core/text-file.ts";
import { isObject } from "../../core/contract/json.ts";
import { ROLE_TOKEN, SPACE_TOKEN } from "../../core/contract/grammar.ts";
import {
  MAX_PERSONA_BYTES,
  type PersonaDraft,
  completePersona,
  parsePersonaDraft,
  parsePersonaFields,
} from "./persona-file.ts";
import { type Persona, PersonaFields, type PresetName, defaultAgentName } from "./persona.ts";
import { expandVariables, variablesIn } from "./mcp-servers.ts";
import { APPLICATION_SECTIONS, type Application, parseApplication } from "./team-application.ts";
import { type ChannelSettings, parseChannels } from "./team-channels.ts";
import { type TeamCommand, parseCommands } from "./team-commands.ts";
import { parseDoDefaults } from "./team-do.ts";
import { type ModelSettings, inheritedModel, parseTeamModel } from "./team-model.ts";
import { describePeers, warnOfPeers } from "./team-peers.ts";
import {
  CHANNEL_RIGHTS,
  PersonaPermissions,
  type Right,
  type TeamChannels,
  restrictPersona,
  rightsBeyondTeamFile,
  rightsIn,
} from "./team-rights.ts";
import type { CallerLimits } from "../../requests/contract/caller-limits.ts";
import { type TeamRole, parseCallerLimits, parseRoles, parseRolesKeepingText } from "./team-roles.ts";
import {
  type FieldPath,
  Fields,
  type YamlFile,
  omitEmpty,
  parseKnownFields,
  parseYamlFile,
  similarName,
} from "./yaml-file.ts";
import { connectApprovers } from "./team-approvers.ts";

export type Team = {
  /** Identifies the team in its space. Without it, the file's path does. */
  readonly name: string | undefined;
  readonly space: string | undefined;
  /** Each persona is named after its agent. */
  readonly personas: readonly Persona[];
  /** By the persona's name. */
  readonly rights: ReadonlyMap<string, readonly Right[]>;
  /** By the persona's name: the variables of this process that its `url` was made from. */
  readonly urlVariables: ReadonlyMap<string, readonly string[]>;
  readonly channels: readonly ChannelSettings[];
  /** By the name of the persona that holds the role. */
  readonly roles: ReadonlyMap<string, TeamRole>;
  /** By role. */
  readonly callerLimits: ReadonlyMap<string, CallerLimits>;
  /** The roles that keep the text of answered requests. */
  readonly rolesKeepingText: readonly string[];
  readonly application: Application;
  readonly warnings: readonly string[];
  /** About agents whose rights differ from what the file's author may expect. */
  readonly rightsWarnings: readonly string[];
};

export const TEAM_FILE = "cotal.yaml";
/** Where a project keeps its persona files. */
export const PERSONA_FOLDER = ".cotal/agents";
const MAX_TEAM_BYTES = 256 * 1024;

/** Product names that team files use in place of a preset's name. */
const PRESET_ALIASES: ReadonlyMap<unknown, PresetName> = new Map([
  ["claude-code", "claude"],
  ["gemini-cli", "gemini"],
  ["qwen-code", "qwen"],
]);
const Preset = z.preprocess((name) => PRESET_ALIASES.get(name) ?? name, PersonaFields.shape.agent).optional();

/** Fields that other implementations of the format have, each with its alternative. */
const IGNORED_TEAM_FIELDS = {
  broker: "the team joins the running space, whose address and authentication cotal up or --server chooses",
  runtime: "the manager runs the agents, and cotal attach shows one",
};
const IGNORED_AGENT_FIELDS = {
  prompt: "send the first message with cotal dm",
  continuity: "an agent keeps its conversation until it is despawned or replaced",
};

const ShortName = z.string().regex(SPACE_TOKEN, "use 1 to 32 letters, digits, _ and -");
const TeamFields = z.object({
  apiVersion: z.literal("cotal/v1", "expected cotal/v1"),
  kind: z.literal("Mesh", "expected Mesh"),
  name: ShortName.optional(),
  space: ShortName.optional(),
  agents: Fields,
  agent: Preset,
  model: z.unknown().optional(),
  personaPermissions: PersonaPermissions.optional(),
  channels: Fields.default({}),
  defaults: z.unknown().optional(),
  roles: z.unknown().optional(),
  keepRequestText: z.unknown().optional(),
  actors: z.unknown().optional(),
  services: z.unknown().optional(),
  publications: z.unknown().optional(),
  schedules: z.unknown().optional(),
  retention: z.unknown().optional(),
  commands: z.unknown().optional(),
  do: z.unknown().optional(),
  broker: z.unknown().optional(),
  runtime: z.unknown().optional(),
});
type TeamFields = z.infer<typeof TeamFields>;
const AgentFields = z.looseObject({
  persona: z.string().optional(),
  instructions: z.string().optional(),
  agent: Preset,
  personaPermissions: PersonaPermissions.optional(),
});

export const readTeamYaml = (file: string): YamlFile =>
  parseYamlFile(readTextFile(file, MAX_TEAM_BYTES).replaceAll(/\r\n?/g, "\n"), file);

/** Reads only `commands`, so that a mistake in a persona does not stop them. */
export const readTeamCommands = (file: string): ReadonlyMap<string, TeamCommand> => parseCommands(readTeamYaml(file));

/** Throws `bad-request` with the file, line and field. */
export function readTeamFile(file: string): Team {
  const yaml = readTeamYaml(file);
  // A file that has commands, defaults for tasks or an application needs no agents.
  const entries = parseCommands(yaml).size + Object.keys(parseDoDefaults(yaml)).length;
  const section = APPLICATION_SECTIONS.find((name) => name in yaml.fields);
  const given =
    entries > 0 || section !== undefined ? { ...yaml.fields, agents: yaml.fields["agents"] ?? {} } : yaml.fields;
  if (given["agents"] === undefined && typeof given["agent"] === "object" && given["agent"] !== null) {
    throw yaml.error(["agent"], "expected the name of the default preset", "list the agents under agents");
  }
  const team = parseKnownFields(yaml, TeamFields, given, []);
  warnOfIgnored(yaml, team, IGNORED_TEAM_FIELDS, []);
  if (section !== undefined && team.name === undefined)
    throw yaml.error([section], "this section needs a name for the team", "add a line such as name: support");
  const model = team.model === undefined ? undefined : readModel(yaml, team.model);
  if (model !== undefined) team.agent ??= "model";
  const names = Object.keys(team.agents);
  const { channelsOf, settings } = parseChannels(yaml, team, names);
  const firstNames = new Map(names.toReversed().map((name) => [defaultAgentName(name), name]));
  const agents = names.map((name) => {
    const path = ["agents", name];
    if (!ROLE_TOKEN.test(name)) throw yaml.error(path, "use 1 to 64 letters, digits, _ and - as the name");
    const first = firstNames.get(defaultAgentName(name));
    if (first !== name) throw yaml.error(path, `this is the same agent as ${first}, because - becomes _`, "rename one");
    return resolveAgent({ yaml, file, team, model }, name, channelsOf(name));
  });
  const declared = agents.map(({ persona }) => persona);
  const described = declared.map((persona) => describePeers(persona, declared));
  const roles = parseRoles(yaml, described);
  const sections = parseApplication({ yaml, file, personas: described, roles });
  const { personas, actors } = connectApprovers(yaml, described, sections.actors);
  const application = { ...sections, actors };
  // The holders of a role get generated names.
  const named = [...personas.filter(({ name }) => !roles.has(name)), ...application.actors];
  warnOfPeers(yaml, personas, application.actors, named);
  const heldRoles = [...personas, ...application.actors].map(({ role }) => role);
  return {
    name: team.name,
    space: team.space,
    personas,
    roles,
    callerLimits: parseCallerLimits(yaml, heldRoles),
    rolesKeepingText: parseRolesKeepingText(yaml, heldRoles),
    application,
    rights: new Map(agents.map(({ persona, rights }) => [persona.name, rights])),
    urlVariables: new Map(agents.map(({ persona, urlVariables }) => [persona.name, urlVariables])),
    channels: settings,
    warnings: [...new Set(yaml.warnings)],
    rightsWarnings: agents.flatMap(({ warning }) => warning ?? []),
  };
}

type Source = {
  readonly yaml: YamlFile;
  readonly file: string;
  readonly team: TeamFields;
  readonly model: ModelSettings | undefined;
};
type ResolvedAgent = {
  readonly persona: Persona;
  readonly rights: Right[];
  readonly warning: string | undefined;
  readonly urlVariables: string[];
};

/** Combines the persona file, the agent's entry, which overrides it, and the channels, which add to both. */
function resolveAgent(source: Source, name: string, channels: TeamChannels): ResolvedAgent {
  const { yaml, file, team } = source;
  const path = ["agents", name];
  const { agent, overrides, instructions, base, policy = team.personaPermissions } = readEntry(source, name);
  const inherited = base && restrictPersona(base.draft, policy ?? "merge", channels);
  const draft: PersonaDraft = {
    ...inherited,
    ...overrides,
    name,
    instructions: instructions?.trim() ?? inherited?.instructions ?? "",
    metadata: { ...inherited?.metadata, ...overrides.metadata },
  };
  if (agent !== undefined) draft.agent = agent;
  const ofTeam = agent === "model" ? inheritedModel(source.model, draft) : {};
  const model = draft.model ?? ofTeam.model;
  const persona = completePersona({ ...ofTeam, ...draft, ...(model !== undefined && { model }) }, yaml, path);
  const { subscribe, allowSubscribe, allowPublish } = channels.granted;
  const listed = {
    subscribe: [...subscribe],
    allowSubscribe: allowSubscribe.filter((channel) => !subscribe.includes(channel)),
    allowPublish: [...allowPublish],
  };
  const rights = [
    ...rightsIn(listed, { source: "channels", file }),
    ...rightsIn(overrides, { source: "agents", file }),
    ...(base === undefined ? [] : rightsIn(base.draft, { source: "persona", file: base.file }, inherited, overrides)),
  ];
  for (const right of CHANNEL_RIGHTS) {
    Object.assign(persona, { [right]: [...new Set([...persona[right], ...channels.granted[right]])] });
  }
  // Other implementations require `channels`, so a file without it was written for this one.
  const problem = yaml.fields["channels"] === undefined ? undefined : rightsProblem(rights, policy, overrides);
  const urlVariables = urlVariablesOf(ofTeam.url === undefined ? team.agents[name] : team.model);
  return { persona, rights, urlVariables, warning: problem && yaml.describe(path, problem) };
}

function rightsProblem(
  rights: readonly Right[],
  policy: PersonaPermissions | undefined,
  overrides: PersonaFields,
): string | undefined {
  const list = (some: readonly Right[]): string => some.map(({ right, value }) => `${right} ${value}`).join(", ");
  const added = policy === undefined ? rightsBeyondTeamFile(rights) : [];
  if (added.length > 0) {
    const fix = "set personaPermissions: reject to leave them out, or merge to keep them";
    return `${added[0]?.file} adds rights that this file does not give (${list(added)}); ${fix}`;
  }
  const lost = rights.filter(
    ({ applied, right, value }) => !applied && overrides[right] === undefined && /[*>]/.test(value),
  );
  if (policy !== "include" || lost.length === 0) return undefined;
  return `patterns in ${lost[0]?.file} are left out because they match listed channels (${list(lost)}); name the other channels instead`;
}

/** Parses an agent's entry and its persona file. The file is optional if the entry defines the agent itself. */
function readEntry({ yaml, file: teamFile, team }: Source, name: string) {
  const [path, entry] = [["agents", name], team.agents[name]];
  const given = typeof entry === "string" ? { persona: entry } : omitEmpty(yaml.parse(Fields, entry ?? {}, path));
  const { persona: stated, instructions, personaPermissions: policy, ...rest } = yaml.parse(AgentFields, given, path);
  warnOfIgnored(yaml, rest, IGNORED_AGENT_FIELDS, path);
  for (const key of Object.keys(rest).filter((field) => similarName(field, ["personaPermissions"]) !== undefined)) {
    yaml.warnings.push(yaml.describe([...path, key], "this field has no effect; did you mean personaPermissions?"));
  }

  const reference = stated?.replaceAll("\\", "/") ?? name;
  const relative = ROLE_TOKEN.test(reference) ? join(PERSONA_FOLDER, `${reference}.md`) : reference;
  const file = isAbsolute(relative) ? relative : join(dirname(teamFile), relative);
  const text = existsSync(file) ? readTextFile(file, MAX_PERSONA_BYTES) : undefined;
  const own = text === undefined ? undefined : parsePersonaDraft(text, file);
  // A `command` without `agent` selects the preset `acp`.
  const hasCommand = (rest["command"] ?? own?.draft.command) !== undefined;
  const agent = rest.agent ?? own?.draft.agent ?? (hasCommand ? undefined : team.agent);
  // Fields such as `url` have a meaning only for these presets, wherever they are chosen.
  const hasServer = agent === "a2a" || agent === "model";
  const base = text !== undefined && hasServer ? parsePersonaDraft(text, file, agent) : own;
  const overrides = parsePersonaFields(hasServer ? withVariables(rest, "url", yaml, path) : rest, yaml, path, agent);
  // An empty entry is not enough even with a default preset, so that a misspelt name is still reported.
  const isInline = overrides.agent !== undefined || (team.agent !== undefined && Object.keys(given).length > 0);
  if (base === undefined && (stated !== undefined || !isInline)) {
    throw yaml.error(path, `the persona file ${file} does not exist`, "create it, or correct the path");
  }
  yaml.warnings.push(...(base?.yaml.warnings ?? []));
  return { agent, overrides, instructions, policy, base: base && { draft: base.draft, file } };
}

/** A `url` can be a variable, because its server has another address in a container than on a laptop. */
function withVariables<Entry>(entry: Entry, field: "url" | "name", yaml: YamlFile, path: FieldPath): Entry {
  const text = isObject(entry) ? entry[field] : undefined;
  if (typeof text !== "string" || !text.startsWith("${")) return entry;
  const valueOf = (variable: string, fallback?: string): string => {
    const value = process.env[variable] || fallback;
    if (value !== undefined) return value;
    const placeholder = field === "url" ? "ADDRESS" : "NAME";
    throw yaml.error([...path, field], `${variable} is not set`, `set it, or write \${${variable}:-${placeholder}}`);
  };
  return { ...entry, [field]: expandVariables(text, valueOf) };
}

function readModel(yaml: YamlFile, section: unknown): ModelSettings {
  const withUrl = withVariables(section, "url", yaml, ["model"]);
  return parseTeamModel(yaml, withVariables(withUrl, "name", yaml, ["model"]));
}

const urlVariablesOf = (entry: unknown): string[] =>
  isObject(entry) && typeof entry["url"] === "string" ? variablesIn(entry["url"]) : [];

function warnOfIgnored(
  yaml: YamlFile,
  given: Readonly<Record<string, unknown>>,
  ignored: Readonly<Record<string, string>>,
  path: readonly string[],
): void {
  for (const [field, hint] of Object.entries(ignored)) {
    if (given[field] !== undefined)
      yaml.warnings.push(yaml.describe([...path, field], `this field has no effect; ${hint}`));
  }
}
