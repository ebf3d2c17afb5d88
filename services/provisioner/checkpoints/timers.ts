/**
 * The timer writer: turns checkpoint deadlines into broker schedules, and expires a checkpoint when its schedule fires.
 * A schedule is a message on the checkpoint's `armed` subject in the timer stream (`ept`). At the deadline, the broker
 * copies it to the `fire` subject. "Generation" here is a counter that rises each time the deadline is moved.
 *
 * Invariants
 * 1. A schedule's time and generation come from the checkpoint's status, never from a request.
 * 2. A schedule is replaced by compare-and-set, and only by a later generation.
 * 3. A schedule is exempt from the stream's `max_age` while the broker runs. A restart can still remove it, which the
 *    reconciler repairs.
 * 4. A fire counts only if the broker's scheduler sent it, its generation is current and the deadline has passed.
 */
import { putMessage, unlessConflict } from "../../../shared/core/broker/storage/write.ts";
import type { PulledMessage } from "../drain.ts";
import { deleteMessage } from "../../../shared/core/broker/storage/delete.ts";
import { leaderGet, leaderLast } from "../../../shared/core/broker/storage/leader.ts";
import type { CheckpointRef } from "../../../shared/checkpoints/contract/shapes.ts";
import { Header, hasProvenance } from "../../../shared/core/contract/headers.ts";
import { encodeJson, parseJson } from "../../../shared/core/contract/json.ts";
import { parseDataSubject } from "../../../shared/endpoints/contract/wire/data-subjects.ts";
import { TimerMessage, timerSubject } from "../../../shared/checkpoints/rows.ts";
import { type CheckpointStore, type StoredCheckpoint, findCheckpoint, settle } from "./store.ts";
import type { CallingInstance } from "../../../shared/endpoints/contract/records.ts";

/**
 * `stale`: the checkpoint is missing, settled or at another generation. `early`: the schedule fired before the deadline
 * because the broker's clock is ahead of ours. `overdue`: the reconciler expired the checkpoint.
 */
export type TimerResult = "armed" | "fired" | "stale" | "rejected" | "early" | "overdue";

/** How long a fired message is kept. After a longer outage, the reconciler expires the checkpoint. */
const FIRE_TTL = "1h";
const SCHEDULING_HEADER = /^nats-(?:schedule|ttl$|rollup$)/i;

/** Schedules the deadline, unless the checkpoint is settled or its current generation is already scheduled. */
export async function arm(context: CheckpointStore, stored: StoredCheckpoint): Promise<void> {
  const { store, writer, names, space } = context;
  const { spec, status } = stored;
  if (status.state !== "waiting") return;
  const subject = timerSubject(space, spec, "armed");
  const last = await leaderLast(store, names.ept, subject);
  const armed = last && TimerMessage.safeParse(parseJson(last.data)).data;
  if (armed !== undefined && armed.generation >= status.generation) return;
  const body = encodeJson({ timerId: spec.token, generation: status.generation } satisfies TimerMessage);
  const headers = {
    [Header.Schedule]: `@at ${new Date(status.deadline).toISOString()}`,
    [Header.ScheduleTarget]: timerSubject(space, spec, "fire"),
    [Header.ScheduleTtl]: FIRE_TTL,
    [Header.Ttl]: "never",
  };
  const write = putMessage(writer, names.ept, subject, body, last?.seq, { headers });
  if ((await unlessConflict(write)) === undefined) await arm(context, stored);
}

/** Removes a settled checkpoint's schedule. Never rejects, because a schedule that remains fires without effect. */
export async function disarm({ store, names, space }: CheckpointStore, { spec }: StoredCheckpoint): Promise<void> {
  await leaderLast(store, names.ept, timerSubject(space, spec, "armed"))
    .then((last) => last && deleteMessage(store, names.ept, last.seq))
    .catch(() => undefined);
}

/** Handles an instance's request to schedule one of its endpoint's checkpoints again. */
export async function handleScheduleRequest(context: CheckpointStore, message: PulledMessage): Promise<TimerResult> {
  const timer = parseTimer(message);
  if (timer === undefined || message.headerNames?.some((name) => SCHEDULING_HEADER.test(name))) return "rejected";
  const stored = await findCurrent(context, timer);
  if (stored === undefined) return "stale";
  await arm(context, stored);
  return "armed";
}

export async function handleFire(context: CheckpointStore, message: PulledMessage): Promise<TimerResult> {
  const timer = parseTimer(message);
  if (timer === undefined) return "rejected";
  const [entry, stored] = await Promise.all([
    leaderGet(context.store, context.names.ept, message.seq),
    findCurrent(context, timer),
  ]);
  if (entry?.headers?.get(Header.Scheduler) !== timerSubject(context.space, timer, "armed")) return "rejected";
  if (stored === undefined) return "stale";
  if (context.now() < stored.status.deadline) return "early";
  return (await settle(context, stored, { outcome: "expired" })) === undefined ? "stale" : "fired";
}

type Timer = CallingInstance & CheckpointRef & { readonly generation: number };

function parseTimer({ subject, data, headerNames }: PulledMessage): Timer | undefined {
  const address = parseDataSubject(subject);
  if (address?.category !== "ept" || headerNames === undefined || hasProvenance(headerNames)) return undefined;
  const body = TimerMessage.safeParse(parseJson(data)).data;
  return body?.timerId === address.timerId
    ? { ...address, token: body.timerId, generation: body.generation }
    : undefined;
}

async function findCurrent(context: CheckpointStore, timer: Timer): Promise<StoredCheckpoint | undefined> {
  const stored = await findCheckpoint(context, timer);
  return stored?.status.state === "waiting" && stored.status.generation === timer.generation ? stored : undefined;
}
