/**
 * Presence records, which each connected actor publishes about itself, and their validation (§6).
 *
 * Invariants
 * 1. `readPresence` rejects malformed or misattributed records and reports the reason.
 * 2. Presence is for display. Permission to send or act never depends on it (§6).
 * 3. An offline entry has no `statusSince`, and a live entry never has the status `offline`.
 */
import { z } from "zod";
import { MAX_NAME_LENGTH, REVERSE_DNS } from "../../core/contract/grammar.ts";
import { badRequest } from "../../core/contract/errors.ts";
import { keepStart } from "../../core/contract/shorten.ts";

/** Default heartbeat interval and liveness window, in milliseconds (§6). */
export const HEARTBEAT_MS = 2000;
export const LIVENESS_WINDOW_MS = 6000;

/** The advertised wire version. Version 0.5 added workflow runs. */
export const PROTOCOL_VERSION = "0.5";

export const PresenceStatus = z.enum(["idle", "waiting", "working", "offline"]);
export type PresenceStatus = z.infer<typeof PresenceStatus>;

/** Whether an actor welcomes interruptions (`open`) or not (`dnd`, `focus`). It does not affect delivery. */
export const AttentionMode = z.enum(["open", "dnd", "focus"]);
/** What an actor says it does with a channel's posts: reads them later (`quiet`) or ignores them (`muted`). */
export const ChannelMode = z.enum(["quiet", "muted"]);

/** What is holding up an agent, such as a provider error or a wait for approval. */
export const ConditionCode = z.enum([
  "rate_limit",
  "overloaded",
  "auth",
  "billing",
  "budget",
  "context",
  "model",
  "request",
  "server",
  "retrying",
  "approval",
  "input",
  "failed",
]);
export const PresenceCondition = z.looseObject({
  code: ConditionCode,
  source: z.string().optional(),
  message: z.string().optional(),
  since: z.number().optional(),
});
export type PresenceCondition = z.infer<typeof PresenceCondition>;

export const AgentSkill = z.looseObject({
  id: z.string(),
  name: z.string(),
  description: z.string().optional(),
});

export const AgentCard = z.looseObject({
  id: z.string(),
  name: z.string().max(MAX_NAME_LENGTH),
  kind: z.enum(["agent", "endpoint"]),
  role: z.string().optional(),
  description: z.string().optional(),
  tags: z.array(z.string()).optional(),
  skills: z.array(AgentSkill).optional(),
  meta: z.record(z.string(), z.unknown()).optional(),
  protocolVersion: z.string().optional(),
});
export type AgentCard = z.infer<typeof AgentCard>;

/** The informational `meta` keys that the protocol defines (§6). Any other key must be a reverse-DNS name (§11). */
export const RESERVED_META_KEYS = [
  "connector",
  "model",
  "provider",
  "host",
  "cwd",
  "repo",
  "branch",
  "head",
  "sessionKind",
  "sessionId",
  "terminal",
] as const;

export const RUNTIME_SOURCE = "endpoint-process";
/** Identifies the process that publishes the presence, and when it started. */
export const PresenceRuntime = z.looseObject({
  id: z.string(),
  startedAt: z.number(),
  source: z.literal(RUNTIME_SOURCE),
});
export type PresenceRuntime = z.infer<typeof PresenceRuntime>;

/** The published record. `ts` is the last heartbeat and `activeAt` the last progress in work, in epoch milliseconds. */
export const Presence = z.looseObject({
  card: AgentCard,
  status: PresenceStatus,
  condition: PresenceCondition.optional(),
  environment: z.string().optional(),
  activity: z.string().optional(),
  statusSince: z.number().optional(),
  activitySince: z.number().optional(),
  activeAt: z.number().optional(),
  attention: AttentionMode.optional(),
  lifecycleUid: z.string().optional(),
  runtime: PresenceRuntime.optional(),
  channelModes: z.record(z.string(), ChannelMode).optional(),
  ts: z.number(),
});
export type Presence = z.infer<typeof Presence>;

/** Fields that must be valid for a record to be accepted (§6). Other fields are ignored if their type is wrong. */
const ReceivedPresence = z.looseObject({
  card: z.looseObject({
    id: z.string(),
    name: z.string().max(MAX_NAME_LENGTH),
    role: z.string().optional(),
  }),
  status: PresenceStatus,
  activity: z.string().optional(),
  attention: z.string().optional(),
  condition: z.looseObject({ code: z.string() }).optional(),
  ts: z.number(),
});

/** A peer's reported condition. Unknown codes are preserved. */
export type RosterCondition = {
  readonly code: string;
  readonly source?: string;
  readonly message?: string;
  readonly since?: number;
};

/** A peer's presence at the time it was read. Times are in epoch milliseconds. */
export type RosterEntry = {
  /** `owner.actor`. */
  readonly id: string;
  readonly name: string;
  readonly kind: "agent" | "endpoint";
  readonly role?: string;
  /** `offline` if the peer reported that, or its last heartbeat is older than the liveness window. */
  readonly status: PresenceStatus;
  /** False if `status` is `offline`. */
  readonly live: boolean;
  /** What the peer says it can do. Absent if it lists none, or the list is malformed. */
  readonly skills?: readonly RosterSkill[];
  /** What the peer says it is doing. */
  readonly activity?: string;
  /** How willing the peer is to be interrupted: `open`, `dnd` (do not disturb) or `focus`. */
  readonly attention?: string;
  /** What is holding the peer up, such as a rate limit. */
  readonly condition?: RosterCondition;
  /** When the status or activity last changed. */
  readonly statusSince?: number;
  readonly activitySince?: number;
  /** When the peer last made progress in its work. */
  readonly activeAt?: number;
  readonly lifecycleUid?: string;
  readonly runtime?: PresenceRuntime;
  readonly protocolVersion?: string;
  /** The last heartbeat. */
  readonly ts: number;
};

/** Something that a peer can do, from its card. */
export type RosterSkill = { readonly id: string; readonly name: string; readonly description?: string | undefined };
const ReceivedSkills = z.array(z.object(AgentSkill.shape)).min(1);

export type PresenceRead =
  | { readonly ok: true; readonly entry: RosterEntry }
  | { readonly ok: false; readonly key: string; readonly why: string };

/**
 * Validates a record and evaluates it at `now` (epoch milliseconds). A timestamp in the future counts as fresh, so a
 * clock that moves backwards never marks a peer offline.
 */
export function readPresence(key: string, value: unknown, now: number, window = LIVENESS_WINDOW_MS): PresenceRead {
  const parsed = ReceivedPresence.safeParse(value);
  if (!parsed.success) {
    const issue = parsed.error.issues[0];
    return { ok: false, key, why: `${issue?.path.join(".") ?? ""} ${issue?.message ?? ""}`.trim() };
  }
  const { card, status, ts } = parsed.data;
  if (card.id !== key) return { ok: false, key, why: "card.id is not the key" };
  const live = status !== "offline" && now - ts <= window;
  const raw = parsed.data as Record<string, unknown>;
  const skills = card["skills"] === undefined ? undefined : ReceivedSkills.safeParse(card["skills"]).data;
  const runtime = readRuntime(raw["runtime"]);
  return {
    ok: true,
    entry: {
      id: card.id,
      name: card.name,
      kind: card["kind"] === "endpoint" ? "endpoint" : "agent",
      ...(card.role === undefined ? {} : { role: card.role }),
      ...(skills !== undefined && { skills }),
      status: live ? status : "offline",
      live,
      ...(parsed.data.activity === undefined ? {} : { activity: parsed.data.activity }),
      ...(live && parsed.data.attention !== undefined ? { attention: parsed.data.attention } : {}),
      ...(parsed.data.condition === undefined ? {} : { condition: readCondition(parsed.data.condition) }),
      ...(live ? numberField(raw, "statusSince") : {}),
      ...numberField(raw, "activitySince"),
      ...numberField(raw, "activeAt"),
      ...stringField(raw, "lifecycleUid"),
      ...(runtime === undefined ? {} : { runtime }),
      ...stringField(card, "protocolVersion"),
      ts,
    },
  };
}

/**
 * Copies and type-checks each field instead of spreading the input. A value such as `{"toString":null}` would throw
 * when printed and break the whole roster (§6).
 */
function readCondition(condition: { readonly code: string; readonly [field: string]: unknown }): RosterCondition {
  return {
    code: condition.code,
    ...stringField(condition, "source"),
    ...stringField(condition, "message"),
    ...numberField(condition, "since"),
  };
}

/** Returns `undefined` if the runtime is malformed or has an unknown `source` (§6). */
function readRuntime(value: unknown): PresenceRuntime | undefined {
  const parsed = PresenceRuntime.safeParse(value);
  if (!parsed.success) return undefined;
  const { id, startedAt, source } = parsed.data;
  return { id, startedAt, source };
}

function stringField<K extends string>(record: Record<string, unknown>, field: K): { [key in K]?: string } {
  const value = record[field];
  return typeof value === "string" ? ({ [field]: value } as { [key in K]: string }) : {};
}

function numberField<K extends string>(record: Record<string, unknown>, field: K): { [key in K]?: number } {
  const value = record[field];
  return typeof value === "number" && Number.isFinite(value) ? ({ [field]: value } as { [key in K]: number }) : {};
}

/** Validates outgoing card metadata. Reserved keys need string values; others must be reverse-DNS names (§11). */
export function checkMeta(meta: Record<string, unknown>): void {
  const reserved: readonly string[] = RESERVED_META_KEYS;
  for (const [key, value] of Object.entries(meta)) {
    if (reserved.includes(key)) {
      if (typeof value !== "string") throw badRequest(`meta.${key} must be a string`);
    } else if (!REVERSE_DNS.test(key)) {
      throw badRequest(
        `meta key ${JSON.stringify(keepStart(key, 80))} is neither reserved nor reverse-DNS`,
        "name it under a domain you control, such as com.acme.region",
      );
    }
  }
}
