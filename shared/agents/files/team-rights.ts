/** Decides which of a persona file's own rights apply in a team, and records where each right comes from. */
import { z } from "zod";
import { containedIn, overlap } from "../../core/contract/channels.ts";
import type { PersonaFields } from "./persona.ts";

/**
 * `merge` applies all of a persona's channels and capabilities, `include` leaves out the channels that the team file
 * lists, and `reject` applies none. Other implementations of the format default to `reject`.
 */
export const PersonaPermissions = z.enum(["merge", "include", "reject"], "expected merge, include or reject");
export type PersonaPermissions = z.infer<typeof PersonaPermissions>;

export const CHANNEL_RIGHTS = ["subscribe", "allowSubscribe", "allowPublish"] as const;
export type ChannelRight = (typeof CHANNEL_RIGHTS)[number];
/** The fields that `personaPermissions` governs. */
const GRANTS = [...CHANNEL_RIGHTS, "capabilities"] as const;
const RIGHTS = [...GRANTS, "role", "permissions", "approvers", "acceptFrom"] as const;

export type Right = {
  readonly right: (typeof RIGHTS)[number];
  readonly value: string;
  /** The persona file, the agent's entry in the team file, or the team file's `channels`. */
  readonly source: "persona" | "agents" | "channels";
  readonly file: string;
  /** False for a persona's right that the entry overrides or `personaPermissions` leaves out. */
  readonly applied: boolean;
};

export type TeamChannels = {
  /** Every channel or pattern under `channels`. */
  readonly listed: readonly string[];
  /** Those that give the agent a right. To subscribe includes the right to read. */
  readonly granted: Readonly<Record<ChannelRight, readonly string[]>>;
};

/** Returns the persona's fields without the rights that the policy leaves out. */
export function restrictPersona<T extends PersonaFields>(
  persona: T,
  policy: PersonaPermissions,
  { listed, granted }: TeamChannels,
): T {
  if (policy === "merge") return persona;
  const restricted = { ...persona };
  if (policy === "reject") {
    for (const right of GRANTS) delete restricted[right];
    return restricted;
  }
  for (const right of CHANNEL_RIGHTS) {
    // A channel cannot be subtracted from a pattern, so a pattern stays only if it adds nothing on a listed channel.
    const addsNothing = (pattern: string): boolean =>
      listed.every((channel) => !overlap(pattern, channel) || granted[right].includes(channel));
    const kept = persona[right]?.filter(addsNothing);
    if (kept !== undefined) restricted[right] = kept;
  }
  const { subscribe = [], allowSubscribe } = restricted;
  if (allowSubscribe === undefined) return restricted;
  // A subscription stays readable even if the pattern that allowed it was left out.
  const isReadable =
    (list: readonly string[] = []) =>
    (channel: string) =>
      containedIn(list, channel) !== undefined;
  const orphans = subscribe
    .filter(isReadable(persona.allowSubscribe))
    .filter((name) => !isReadable(allowSubscribe)(name));
  return { ...restricted, allowSubscribe: [...allowSubscribe, ...orphans] };
}

/** Lists the rights that the fields state. One is applied if `kept` has it and `overrides` lacks its field. */
export function rightsIn(
  fields: PersonaFields,
  origin: Pick<Right, "source" | "file">,
  kept: PersonaFields = fields,
  overrides: PersonaFields = {},
): Right[] {
  const valuesOf = (from: PersonaFields, right: Right["right"]): string[] => [from[right] ?? []].flat();
  return RIGHTS.flatMap((right) =>
    valuesOf(fields, right).map((value) => ({
      right,
      value,
      ...origin,
      applied: overrides[right] === undefined && valuesOf(kept, right).includes(value),
    })),
  );
}

/** The channels and capabilities that an agent has only because its persona file gives them. */
export function rightsBeyondTeamFile(rights: readonly Right[]): Right[] {
  const stated = (...names: Right["right"][]): string[] =>
    rights.filter(({ source, right }) => source !== "persona" && names.includes(right)).map(({ value }) => value);
  return rights.filter(({ source, applied, right, value }) => {
    if (source !== "persona" || !applied || !GRANTS.some((grant) => grant === right)) return false;
    if (right === "capabilities") return true;
    const given = right === "allowPublish" ? stated(right) : stated("subscribe", "allowSubscribe");
    return containedIn(given, value) === undefined;
  });
}
