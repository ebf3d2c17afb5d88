/** The section `roles` of a team file: how many agents hold a role, its limits for each caller, and whether it keeps the text of requests. See docs/reference/team-files.md. */
import { z } from "zod";
import { isObject } from "../../core/contract/json.ts";
import { type CallerLimits, DEFAULT_CALLER_LIMITS, MAX_OPEN_REQUESTS } from "../../requests/contract/caller-limits.ts";
import { Duration, Flag, MAX_TEXT_LENGTH, type Persona, wholeNumber } from "./persona.ts";
import { Fields, type YamlFile, parseKnownFields } from "./yaml-file.ts";

export type TeamRole = {
  readonly holders: number;
  /** How long a holder that is no longer wanted may take to finish its requests. */
  readonly drainMs: number;
  /** A request that each new holder must answer before the old ones drain. */
  readonly testRequest?: string | undefined;
};

export const DEFAULT_DRAIN_MS = 5 * 60_000;
const MAX_HOLDERS = 64;
/** Leaves room for a holder's number. */
const MAX_NAME_LENGTH = 56;

const PerCallerFields = z.object({
  maxOpenRequests: wholeNumber(1)
    .refine((count) => count <= MAX_OPEN_REQUESTS, `expected at most ${MAX_OPEN_REQUESTS}`)
    .default(DEFAULT_CALLER_LIMITS.maxOpenRequests),
  maxRequestsPerHour: wholeNumber(1).default(DEFAULT_CALLER_LIMITS.maxRequestsPerHour),
  maxFileMiB: wholeNumber(0).default(DEFAULT_CALLER_LIMITS.maxFileMiB),
});

const RoleFields = z.object({
  holders: wholeNumber(0)
    .refine((count) => count <= MAX_HOLDERS, `expected at most ${MAX_HOLDERS}`)
    .default(1),
  drainTimeout: Duration.default(DEFAULT_DRAIN_MS),
  testRequest: z.string("expected the text of a request").min(1).max(MAX_TEXT_LENGTH).optional(),
  perCaller: z.unknown().optional(),
  keepRequestText: z.unknown().optional(),
});

const roleEntries = (yaml: YamlFile): [string, unknown][] =>
  Object.entries(yaml.parse(Fields, yaml.fields["roles"] ?? {}, ["roles"]));

const hasLimits = (entry: unknown): entry is Record<string, unknown> => isObject(entry) && "perCaller" in entry;

const REQUEST_FIELDS = ["perCaller", "keepRequestText"];

/** An entry with nothing but `REQUEST_FIELDS` leaves the agents as they are. */
function setsHolders(entry: unknown): boolean {
  const fields = isObject(entry) ? Object.keys(entry).filter((field) => !field.startsWith("x-")) : [];
  return fields.length === 0 || fields.some((field) => !REQUEST_FIELDS.includes(field));
}

function assertHeld(yaml: YamlFile, role: string, heldRoles: readonly (string | undefined)[]): void {
  if (!heldRoles.includes(role))
    throw yaml.error(["roles", role], "no agent or actor has this role", `set role: ${role} in a persona`);
}

/** Returns those of `heldRoles` that have `keepRequestText`. The field of that name at the file's top is the default. */
export function parseRolesKeepingText(yaml: YamlFile, heldRoles: readonly (string | undefined)[]): string[] {
  const byDefault = yaml.parse(Flag, yaml.fields["keepRequestText"] ?? false, ["keepRequestText"]);
  const keeps = new Map(heldRoles.filter((role) => role !== undefined).map((role) => [role, byDefault]));
  for (const [role, entry] of roleEntries(yaml)) {
    if (!isObject(entry) || !("keepRequestText" in entry)) continue;
    assertHeld(yaml, role, heldRoles);
    keeps.set(role, yaml.parse(Flag, entry["keepRequestText"], ["roles", role, "keepRequestText"]));
  }
  return [...keeps.keys()].filter((role) => keeps.get(role));
}

/** `heldRoles` are those of the file's agents and actors. */
export function parseCallerLimits(
  yaml: YamlFile,
  heldRoles: readonly (string | undefined)[],
): Map<string, CallerLimits> {
  const limits = new Map<string, CallerLimits>();
  for (const [role, entry] of roleEntries(yaml)) {
    if (!hasLimits(entry)) continue;
    assertHeld(yaml, role, heldRoles);
    const given = entry["perCaller"] || {};
    limits.set(role, parseKnownFields(yaml, PerCallerFields, given, ["roles", role, "perCaller"]));
  }
  return limits;
}

/** Returns each role by the name of the persona that holds it. */
export function parseRoles(yaml: YamlFile, personas: readonly Persona[]): Map<string, TeamRole> {
  const entries = roleEntries(yaml).filter(([, entry]) => setsHolders(entry));
  return new Map(
    entries.map(([role, entry]) => {
      const path = ["roles", role];
      const given = typeof entry === "string" ? { holders: entry } : (entry ?? {});
      const { holders, drainTimeout, testRequest } = parseKnownFields(yaml, RoleFields, given, path);
      const [holder, other] = personas.filter((persona) => persona.role === role);
      if (holder === undefined) throw yaml.error(path, "no agent has this role", `set role: ${role} in a persona`);
      if (other !== undefined)
        throw yaml.error(path, `both ${holder.name} and ${other.name} have this role`, "give it to only one agent");
      if (holder.name.length > MAX_NAME_LENGTH)
        throw yaml.error(["agents", holder.name], `a holder's name can have at most ${MAX_NAME_LENGTH} characters`);
      return [holder.name, { holders, drainMs: drainTimeout, testRequest }];
    }),
  );
}
