/**
 * The sections of a team file that only the operator can apply: `actors`, `services`, `publications`, `schedules`
 * and `retention`. Together they are the team's application. See docs/reference/team-files.md.
 */
import { dirname, isAbsolute, join } from "node:path";
import { z } from "zod";
import { providerOf } from "../../identity/provider-settings.ts";
import { durationMs } from "../../core/contract/duration.ts";
import { toCotalError } from "../../core/contract/errors.ts";
import { ID_TOKEN, PRINCIPAL_TOKEN, ROLE_TOKEN } from "../../core/contract/grammar.ts";
import { parseJson } from "../../core/contract/json.ts";
import { inexactNumberOffset } from "../../core/contract/large-numbers.ts";
import { parseDotForm } from "../../core/contract/principals.ts";
import { CapabilityName, SERVE_CAPABILITY, grantedCapabilities } from "../../endpoints/contract/wire/capabilities.ts";
import { isEndpointName } from "../../endpoints/contract/wire/names.ts";
import { PERSON_ACTOR } from "../../identity/contract/people.ts";
import { REQUEST_LIMITS } from "../../requests/contract/requests.ts";
import { ChannelField, Flag, MAX_TEXT_LENGTH, type Persona, defaultAgentName, listOf, wholeNumber } from "./persona.ts";
import type { TeamRole } from "./team-roles.ts";
import { type FieldPath, Fields, type YamlFile, parseKnownFields } from "./yaml-file.ts";

export const APPLICATION_SECTIONS = ["actors", "services", "publications", "schedules", "retention"] as const;
const MAX_ENTRIES = 100;
/** As for `cotal agent publish`. */
const MAX_CALLS_PER_MINUTE = 100_000;
const MAX_OPEN_MESSAGES = 64;
const DAY_MS = 86_400_000;
/** An answer is a direct message, and must last as long as its request's result. */
const RETENTION = { pattern: /^(\d+)(d)$/, minMs: REQUEST_LIMITS.resultRetentionMs, maxMs: 3650 * DAY_MS };

const Text = z.string().min(1).max(MAX_TEXT_LENGTH);
const Role = z.string().regex(ROLE_TOKEN, "use 1 to 64 letters, digits, _ and -");

const upTo = (maximum: number) => wholeNumber(1).refine((count) => count <= maximum, `expected at most ${maximum}`);

const PermissionFields = z.object({
  capabilities: listOf(Text).default([]),
  allowSubscribe: listOf(ChannelField).default([]),
  allowPublish: listOf(ChannelField).default([]),
});
const ActorFields = PermissionFields.extend({
  /** A caller's token works only for its publications. A program's secret is its full credential. */
  kind: z.enum(["program", "caller"], "expected program or caller").optional(),
  role: Role.optional(),
});
const programFields = { budget: Text.optional(), language: Text.optional() };
const PublicationFields = z.object({
  agent: Text.optional(),
  role: Role.optional(),
  workflow: Text.optional(),
  ...programFields,
  checkpoints: listOf(Text).optional(),
  callers: listOf(Text).default([]),
  trust: listOf(Text).optional(),
  issuer: Text.optional(),
  audience: Text.optional(),
  allow: listOf(Text).optional(),
  nameClaim: Text.optional(),
  description: Text.optional(),
  rate: upTo(MAX_CALLS_PER_MINUTE).optional(),
  maxOpen: upTo(MAX_OPEN_MESSAGES).optional(),
  mcp: Flag.optional(),
  chat: Flag.optional(),
  fullSecrets: Flag.optional(),
});
const Callers = PublicationFields.pick({ callers: true });
const ScheduleFields = PermissionFields.extend({
  workflow: z.string("expected the path of a workflow").min(1),
  ...programFields,
  cron: z.string('expected an expression such as "0 9 * * mon-fri"'),
  timeZone: Text.default("UTC"),
  // A team file's scalars are all read as text, so a map could not tell 7 from "7".
  input: z
    .string(`expected JSON in quotes, as in '{"days": 7}'`)
    .refine((text) => parseJson(text) !== undefined, `expected JSON, as in '"text"' or '{"days": 7}'`)
    .refine(
      (text) => parseJson(text) === undefined || inexactNumberOffset(text) === undefined,
      "it has a number that is too large to send exactly; write that as a string",
    )
    .optional(),
  overlap: Flag.default(false),
});

type Named = { readonly name: string };
export type TeamActor = Named & z.infer<typeof ActorFields> & { readonly kind: "program" | "caller" };
/** `workflow` is a path from the current directory. Each of `callers` is an actor of the file, or `OWNER.ACTOR`. */
export type TeamPublication = Named & z.infer<typeof PublicationFields>;
/** `actor` starts the schedule's runs, and has only the schedule's permissions. */
export type TeamSchedule = Named & z.infer<typeof ScheduleFields> & { readonly actor: string };

export type Application = {
  /** Includes the actor of each schedule. */
  readonly actors: readonly TeamActor[];
  /** The names of endpoints. */
  readonly services: readonly string[];
  readonly publications: readonly TeamPublication[];
  readonly schedules: readonly TeamSchedule[];
  /** How long the space keeps direct messages and finished work. Null means for ever. */
  readonly retentionDays?: number | null | undefined;
};

export const NO_APPLICATION: Application = { actors: [], services: [], publications: [], schedules: [] };

/** The actor that spawns a team's agents, and is the parent of its other actors. */
export const teamActorName = (team: string): string => `team_${defaultAgentName(team)}`;

type Source = {
  readonly yaml: YamlFile;
  readonly file: string;
  readonly personas: readonly Persona[];
  readonly roles: ReadonlyMap<string, TeamRole>;
};

/** Throws `bad-request` with the file, line and field. */
export function parseApplication(source: Source): Application {
  const { yaml } = source;
  const callers = entriesOf(yaml, "publications").flatMap(([, entry]) => Callers.safeParse(entry).data?.callers ?? []);
  const declared = entriesOf(yaml, "actors").map(([name, entry]) => parseActor(source, name, entry, callers));
  const services = entriesOf(yaml, "services").map(([name, entry]) => parseService(yaml, declared, name, entry));
  const schedules = entriesOf(yaml, "schedules").map(([name, entry]) => parseSchedule(source, name, entry));
  const servers = new Set(services.map(({ actor }) => actor));
  const actors = [
    ...declared.map((actor) => (servers.has(actor.name) ? withCapability(actor, SERVE_CAPABILITY) : actor)),
    ...schedules.map(actorOfSchedule),
  ];
  const repeated = schedules.find(({ actor }) => actors.filter(({ name }) => name === actor).length > 1);
  if (repeated !== undefined)
    throw yaml.error(["schedules", repeated.name], `its actor ${repeated.actor} has the name of another`, "rename one");
  return {
    actors,
    services: services.map(({ name }) => name),
    publications: entriesOf(yaml, "publications").map(([name, entry]) => parsePublication(source, actors, name, entry)),
    schedules,
    retentionDays: parseRetention(yaml),
  };
}

function parseRetention(yaml: YamlFile): Application["retentionDays"] {
  const text = yaml.fields["retention"];
  if (text === undefined) return undefined;
  if (text === "none") return null;
  const ms = typeof text === "string" ? durationMs(text, RETENTION) : Number.NaN;
  if (!Number.isNaN(ms)) return ms / DAY_MS;
  const range = `${RETENTION.minMs / DAY_MS}d to ${RETENTION.maxMs / DAY_MS}d`;
  throw yaml.error(["retention"], `expected a number of days from ${range}, or none`, "write it as in retention: 30d");
}

function entriesOf(yaml: YamlFile, section: (typeof APPLICATION_SECTIONS)[number]): [string, unknown][] {
  const entries = Object.entries(yaml.parse(Fields, yaml.fields[section] ?? {}, [section]));
  if (entries.length > MAX_ENTRIES) throw yaml.error([section], `expected at most ${MAX_ENTRIES} entries`);
  return entries.map(([name, entry]) => [name, entry ?? {}]);
}

const pathFrom = (teamFile: string, path: string): string =>
  isAbsolute(path) ? path : join(dirname(teamFile), path.replaceAll("\\", "/"));

export const withCapability = (actor: TeamActor, capability: string): TeamActor => ({
  ...actor,
  capabilities: grantedCapabilities([...actor.capabilities, capability]),
});

function parseCapabilities(yaml: YamlFile, capabilities: readonly string[], path: FieldPath): string[] {
  try {
    return grantedCapabilities(capabilities);
  } catch (thrown) {
    const { message, next } = toCotalError(thrown);
    throw yaml.error([...path, "capabilities"], message, next);
  }
}

function parseActor({ yaml, personas }: Source, name: string, entry: unknown, callers: readonly string[]): TeamActor {
  const path = ["actors", name];
  if (!PRINCIPAL_TOKEN.test(name)) throw yaml.error(path, "use 1 to 64 letters, digits and _ as the name");
  if (name === PERSON_ACTOR || name.startsWith(teamActorName("")))
    throw yaml.error(path, "this name is reserved", "choose another name");
  if (personas.some((persona) => defaultAgentName(persona.name) === name))
    throw yaml.error(path, "an agent has the same name", "rename one");
  const fields = parseKnownFields(yaml, ActorFields, entry, path);
  if (fields.kind === "caller" && fields.role !== undefined)
    throw yaml.error([...path, "role"], "a caller cannot take requests", "remove role, or kind");
  const kind = fields.kind ?? (callers.includes(name) && fields.role === undefined ? "caller" : "program");
  return { name, ...fields, kind, capabilities: parseCapabilities(yaml, fields.capabilities, path) };
}

function parseService(yaml: YamlFile, actors: readonly TeamActor[], name: string, entry: unknown) {
  const path = ["services", name];
  if (!name.includes(".") || !isEndpointName(name)) throw yaml.error(path, "use a name such as com.example.orders");
  const actor = yaml.parse(z.string("expected the name of the actor that serves it"), entry, path);
  if (actors.some((each) => each.name === actor && each.kind === "program")) return { name, actor };
  throw yaml.error(path, `${actor} is not a program in the section actors`, "list it there, with kind: program");
}

function parseSchedule({ yaml, file }: Source, name: string, entry: unknown): TeamSchedule {
  const path = ["schedules", name];
  const actor = `schedule_${defaultAgentName(name)}`;
  if (!PRINCIPAL_TOKEN.test(actor)) throw yaml.error(path, "use 1 to 55 letters, digits, _ and - as the name");
  const fields = parseKnownFields(yaml, ScheduleFields, entry, path);
  const capabilities = parseCapabilities(yaml, [...fields.capabilities, CapabilityName.Run], path);
  return { name, actor, ...fields, capabilities, workflow: pathFrom(file, fields.workflow) };
}

function actorOfSchedule({ actor, capabilities, allowSubscribe, allowPublish }: TeamSchedule): TeamActor {
  return { name: actor, kind: "program", capabilities, allowSubscribe, allowPublish };
}

function parsePublication(source: Source, actors: readonly TeamActor[], name: string, entry: unknown): TeamPublication {
  const { yaml, file } = source;
  const path = ["publications", name];
  if (!ID_TOKEN.test(name)) throw yaml.error(path, "use 1 to 64 letters, digits, _ and - as the name");
  const fields = parseKnownFields(yaml, PublicationFields, entry, path);
  const { agent, role, workflow, callers } = fields;
  checkPeople(yaml, path, fields);
  if ([agent, role, workflow].filter((recipient) => recipient !== undefined).length !== 1)
    throw yaml.error(path, "expected exactly one of agent, role and workflow");
  const unknown = callers.find((caller) => !actors.some((each) => each.name === caller) && !parseDotForm(caller));
  if (unknown !== undefined)
    throw yaml.error([...path, "callers"], `${unknown} is not in the section actors`, "list it, or write OWNER.ACTOR");
  const program = actors.find((each) => each.kind === "program" && callers.includes(each.name));
  if (program !== undefined && fields.fullSecrets !== true) {
    const problem = `${program.name} is a program, whose secret is a full credential for the space`;
    throw yaml.error([...path, "callers"], problem, "use a separate actor as the caller, or add fullSecrets: true");
  }
  const publication = { name, ...fields };
  if (workflow !== undefined) {
    if (fields.chat === true) throw yaml.error([...path, "chat"], "a workflow has no conversation", "remove it");
    checkWorkflowCallers(yaml, actors, publication);
    return { ...publication, workflow: pathFrom(file, workflow) };
  }
  const unused = (["checkpoints", "budget", "language"] as const).find((field) => fields[field] !== undefined);
  if (unused !== undefined) throw yaml.error([...path, unused], "only a workflow has this field", "remove it");
  checkRecipient(source, actors, publication);
  return publication;
}

function checkPeople(yaml: YamlFile, path: string[], fields: z.infer<typeof PublicationFields>): void {
  const { callers, trust = [], issuer, workflow } = fields;
  if (callers.length === 0 && issuer === undefined) throw yaml.error([...path, "callers"], "name at least one actor");
  const unlisted = trust.find((actor) => !callers.includes(actor));
  if (unlisted !== undefined) throw yaml.error([...path, "trust"], `${unlisted} is not one of callers`, "add it there");
  if (workflow !== undefined && (issuer !== undefined || trust.length > 0))
    throw yaml.error(path, "people cannot start a workflow", "publish an agent or a role, or list its callers");
  try {
    providerOf(fields);
  } catch (thrown) {
    const { message, next } = toCotalError(thrown);
    throw yaml.error(path, message, next);
  }
}

function checkWorkflowCallers(yaml: YamlFile, actors: readonly TeamActor[], publication: TeamPublication): void {
  const { callers, checkpoints = [] } = publication;
  const needed = checkpoints.length > 0 ? [CapabilityName.Run, CapabilityName.Approve] : [CapabilityName.Run];
  for (const { name, capabilities } of actors.filter((actor) => callers.includes(actor.name))) {
    const missing = needed.filter((capability) => !capabilities.includes(capability)).join(", ");
    if (missing === "") continue;
    const problem = `this caller of the workflow ${publication.name} lacks the capability ${missing}`;
    throw yaml.error(["actors", name], problem, `add ${missing} to its capabilities`);
  }
}

function checkRecipient({ yaml, personas, roles }: Source, actors: readonly TeamActor[], publication: TeamPublication) {
  const { name, agent, role } = publication;
  const path = ["publications", name];
  if (agent === undefined) {
    if (![...personas, ...actors].some((member) => member.role === role))
      yaml.warnings.push(
        yaml.describe([...path, "role"], "nobody in this file has the role, so its requests may wait"),
      );
    return;
  }
  const persona = personas.find((each) => defaultAgentName(each.name) === defaultAgentName(agent));
  if (persona === undefined && !actors.some((actor) => actor.name === agent))
    throw yaml.error([...path, "agent"], `${agent} is not an agent or an actor in this file`);
  if (persona !== undefined && roles.has(persona.name)) {
    const problem = "the holders of a role get new names when they are replaced";
    throw yaml.error([...path, "agent"], problem, `publish role: ${persona.role}`);
  }
}
