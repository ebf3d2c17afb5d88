/**
 * Publishes the session's presence record (§6).
 *
 * Invariants
 * 1. Heartbeats never report `offline`. One final offline record is written on close.
 * 2. `statusSince` changes with the status or activity, and `activitySince` only with the activity. An offline record
 *    omits `statusSince` and `attention`.
 * 3. `condition`, `activeAt` and `environment` come from the caller and are never inferred.
 * 4. `runtime.id` is random per process and lifecycle, and reveals nothing about the host.
 */
import { randomFillSync } from "node:crypto";
import { timerDelay, waitAtMost } from "../../../core/async/wait.ts";
import { badRequest, toCotalError } from "../../../core/contract/errors.ts";
import { kvKey } from "../../../core/contract/broker-subjects.ts";
import { bucketStream, spaceNames } from "../../../core/contract/names.ts";
import { generateNonce } from "../../../core/contract/principals.ts";
import {
  type AgentCard,
  AgentCard as AgentCardSchema,
  PROTOCOL_VERSION,
  type Presence,
  Presence as PresenceSchema,
  type PresenceRuntime,
  RUNTIME_SOURCE,
  type RosterSkill,
  checkMeta,
} from "../../contract/presence.ts";
import type { Events } from "../events.ts";
import type { Identity } from "../../../identity/client/identity.ts";
import type { Publisher } from "../publish/publisher.ts";

/** Optional fields of the session's agent card (§6). */
export type CardOptions = Partial<Pick<AgentCard, "kind" | "description" | "tags" | "skills" | "meta">>;

/**
 * The argument of `session.setPresence`. `null` removes a field; omitted fields are unchanged. Presence only informs
 * peers: no field affects delivery or permissions.
 */
export type PresenceChange = {
  readonly status?: Exclude<Presence["status"], "offline">;
  /** What the actor is doing, as free text. */
  readonly activity?: string | null;
  /** What is holding the actor up, such as a rate limit or a wait for approval. */
  readonly condition?: NonNullable<Presence["condition"]> | null;
  /** The id of the environment, such as a container, that the actor runs in. */
  readonly environment?: string | null;
  /** How willing the actor is to be interrupted. Initially `open`. */
  readonly attention?: NonNullable<Presence["attention"]>;
  /** By channel name, the channels that the actor declares `quiet` or `muted`. */
  readonly channelModes?: NonNullable<Presence["channelModes"]> | null;
  /** Replaces the skills of its card. */
  readonly skills?: readonly RosterSkill[];
  /** When the actor last made progress in its work, in epoch milliseconds. */
  readonly activeAt?: number;
};

export type PresenceWriter = {
  /** Updates the record, and publishes it immediately if it has changed. */
  readonly set: (change: PresenceChange) => void;
  readonly record: () => Presence;
  /** Starts publishing, unless it has already started or stopped. */
  readonly start: () => void;
  /** Publishes now. Used after a reconnect, when the record may have expired. */
  readonly beat: () => void;
  /** Stops the heartbeat and writes the final offline record. */
  readonly offline: (timeoutMs: number) => Promise<void>;
  readonly stop: () => void;
};

type State = Pick<
  Presence,
  "activity" | "condition" | "environment" | "attention" | "channelModes" | "activeAt" | "activitySince"
> & { readonly status: Exclude<Presence["status"], "offline">; readonly statusSince: number };

/** One id per process and lifecycle (§6 `runtime`). */
const runtimeIds = new Map<string, string>();

function runtimeOf(uid: string): PresenceRuntime {
  const id = runtimeIds.get(uid) ?? generateNonce((count) => randomFillSync(new Uint8Array(count)));
  runtimeIds.set(uid, id);
  return { id, startedAt: Math.round(performance.timeOrigin), source: RUNTIME_SOURCE };
}

/** About `intervalMs`, and ending with that of a quarter of this process's sessions. Waking up costs more than a heartbeat does. */
function sharedDelay(intervalMs: number): number {
  const [now, stepMs] = [performance.now(), intervalMs / 4];
  return timerDelay(Math.round((now + intervalMs) / stepMs) * stepMs - now);
}

export type PresenceOptions = {
  readonly identity: Identity;
  readonly card: CardOptions;
  readonly publisher: Publisher;
  readonly events: Events;
  readonly heartbeatMs: number;
  readonly isUp: () => boolean;
  /** Called with each periodic update, so that other periodic messages can share its socket write. */
  readonly onHeartbeat?: () => void;
  /** Epoch milliseconds. */
  readonly now: () => number;
};

export function createPresence(options: PresenceOptions): PresenceWriter {
  const { identity, publisher, events, now } = options;
  let card = buildCard(identity, options.card);
  const runtime = runtimeOf(identity.uid);
  const { presence } = spaceNames(identity.space).bucket;
  const subject = kvKey(presence, identity.id);
  let state: State = { status: "idle", statusSince: now(), attention: "open" };
  let timer: NodeJS.Timeout | undefined;
  let failing = false;
  let isStopped = false;

  const record = (): Presence => ({ card, ...state, lifecycleUid: identity.uid, runtime, ts: now() });
  const write = async (value: Presence): Promise<void> => {
    try {
      await publisher.publish({ subject, stream: bucketStream(presence), payload: JSON.stringify(value) });
      failing = false;
    } catch (thrown) {
      // Report only the first of consecutive failures.
      if (!failing) events.emit({ type: "presence-unwritten", error: toCotalError(thrown) });
      failing = true;
    }
  };
  const beat = (): void => void write(record());
  const stop = (): void => {
    isStopped = true;
    clearTimeout(timer);
  };
  const scheduleBeat = (): void => {
    timer = setTimeout(() => {
      scheduleBeat();
      // The publisher would queue these, and send them all after the reconnect, when the brokers are busiest.
      if (options.isUp()) beat();
      options.onHeartbeat?.();
    }, sharedDelay(options.heartbeatMs));
  };
  return {
    record,
    beat,
    stop,
    set: (change) => {
      const next = applyChange(state, change, now());
      const nextCard = change.skills === undefined ? card : { ...card, skills: [...change.skills] };
      if (nextCard === card && JSON.stringify(next) === JSON.stringify(state)) return;
      assertValid({ card: nextCard, ...next, ts: now() });
      [card, state] = [nextCard, next];
      if (timer !== undefined) beat();
    },
    start: () => {
      if (timer !== undefined || isStopped) return;
      scheduleBeat();
      beat();
    },
    offline: async (timeoutMs) => {
      stop();
      if (timer === undefined) return;
      const { statusSince: _statusSince, attention: _attention, ...rest } = record();
      await waitAtMost(write({ ...rest, status: "offline" }), timeoutMs);
    },
  };
}

function buildCard(identity: Identity, card: CardOptions): AgentCard {
  if (card.meta !== undefined) checkMeta(card.meta);
  const own = {
    id: identity.id,
    name: identity.name,
    kind: card.kind ?? "agent",
    ...(identity.role === undefined ? {} : { role: identity.role }),
    ...(card.description === undefined ? {} : { description: card.description }),
    ...(card.tags === undefined ? {} : { tags: card.tags }),
    ...(card.skills === undefined ? {} : { skills: card.skills }),
    ...(card.meta === undefined ? {} : { meta: card.meta }),
    protocolVersion: PROTOCOL_VERSION,
  };
  const parsed = AgentCardSchema.safeParse(own);
  if (parsed.success) return parsed.data;
  const issue = parsed.error.issues[0];
  throw badRequest(`card.${issue?.path.join(".") ?? ""}: ${issue?.message ?? "invalid"}`);
}

function assertValid(record: Presence): void {
  const parsed = PresenceSchema.safeParse(record);
  if (parsed.success && record.status !== ("offline" as Presence["status"])) return;
  const issue = parsed.error?.issues[0];
  throw badRequest(
    issue === undefined
      ? "a connected session cannot set its status to offline"
      : `presence ${issue.path.join(".")}: ${issue.message}`,
  );
}

/** Applies a change and updates the timestamps (invariant 2). */
function applyChange(state: State, change: PresenceChange, time: number): State {
  const status = change.status ?? state.status;
  const activity = pick(change.activity, state.activity)?.toWellFormed();
  const activityChanged = activity !== state.activity;
  const changed = status !== state.status || activityChanged;
  const activitySince = activityChanged ? (activity === undefined ? undefined : time) : state.activitySince;
  const condition = pick(change.condition, state.condition);
  const environment = pick(change.environment, state.environment);
  const channelModes = pick(change.channelModes, state.channelModes);
  const attention = change.attention ?? state.attention;
  const activeAt = change.activeAt ?? state.activeAt;
  return {
    status,
    statusSince: changed ? time : state.statusSince,
    ...(activity === undefined ? {} : { activity }),
    ...(activitySince === undefined ? {} : { activitySince }),
    ...(condition === undefined ? {} : { condition }),
    ...(environment === undefined ? {} : { environment }),
    ...(channelModes === undefined ? {} : { channelModes }),
    ...(attention === undefined ? {} : { attention }),
    ...(activeAt === undefined ? {} : { activeAt }),
  };
}

function pick<T>(change: T | null | undefined, before: T | undefined): T | undefined {
  return change === undefined ? before : (change ?? undefined);
}
