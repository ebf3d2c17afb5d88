/**
 * Finds and removes pulls that never expire on a role's queue. The consumer's `max_expires` does not apply to such a
 * pull, which even outlives its sender if its reply subject has another subscriber. A role request that is delivered
 * to an abandoned pull is delayed by the ack wait.
 *
 * The broker cannot cancel a pull, so we use the pulls up by queueing empty messages, which we then delete. A role
 * holder that receives such a message, including one left by a crash, terminates it as malformed.
 */
import { setTimeout as sleep } from "node:timers/promises";
import type { Msg, NatsConnection } from "@nats-io/transport-node";
import { consumerInfo, stateOf } from "../../../shared/core/broker/consumers/durable-state.ts";
import { deleteMessage } from "../../../shared/core/broker/storage/delete.ts";
import { createWriter } from "../../../shared/core/broker/storage/write.ts";
import { jsApi } from "../../../shared/core/contract/broker-subjects.ts";
import { isObject, parseJson } from "../../../shared/core/contract/json.ts";
import { roleDurable, spaceNames } from "../../../shared/core/contract/names.ts";
import type { Principal } from "../../../shared/core/contract/principals.ts";
import { keepStart } from "../../../shared/core/contract/shorten.ts";
import { spaceSubjects } from "../../../shared/core/contract/subjects.ts";
import { MONITOR_QUEUE, roleOf, rolePullSubjects } from "../../../shared/messaging/contract/senders.ts";
import { MAX_ROLE_BATCH } from "../../../shared/core/broker/consumers/durables.ts";
import { requestInfoOf } from "../connections/request-info.ts";
import type { ServerWatch } from "./types.ts";

/** An acknowledgement with this prefix is also a pull. The rest of its body is the pull request. */
const ACK_AND_NEXT = "+NXT";
/** Lets a burst of pulls arrive, and limits how often a client can cause a clean-up. */
const CLEAR_DELAY_MS = 500;
/** Well below the consumer's `max_ack_pending`. */
const BATCH = 64;
const DELIVERY_POLLS = 100;
const DELIVERY_POLL_MS = 20;

/** Watches for as long as the store connection is open. `me` sends the empty messages. */
export function watchEndlessPulls({ space, store, log, signal, onViolation }: ServerWatch, me: Principal): void {
  /** The largest batch that an endless pull has asked for, by role. */
  const roles = new Map<string, number>();
  let isClearing = false;
  const clear = async (): Promise<void> => {
    isClearing = true;
    // Iteration includes the roles that are added meanwhile.
    for (const role of roles.keys()) {
      await sleep(CLEAR_DELAY_MS);
      const batch = roles.get(role) ?? 1;
      roles.delete(role);
      await useUpPulls(store.nc, space, role, me, batch).catch((err: unknown) => {
        if (!signal.aborted) log.warn("Cannot remove the pulls on a role's queue", { role, err });
      });
    }
    isClearing = false;
  };
  const pullPrefix = jsApi.next(spaceNames(space).task, "");
  const callback = (error: Error | null, message: Msg): void => {
    if (error !== null || !message.reply) return;
    const { subject } = message;
    const body = message.string();
    const isPull = subject.startsWith(pullPrefix);
    if (!isPull && !body.startsWith(ACK_AND_NEXT)) return;
    const pull = isPull ? body : body.slice(ACK_AND_NEXT.length);
    if (!neverExpires(pull)) return;
    onViolation({
      reason: "endless-pull",
      principal: requestInfoOf(message)?.principal,
      subject: keepStart(subject, 200),
    });
    const role = roleOf(space, subject);
    if (role !== undefined) roles.set(role, Math.max(roles.get(role) ?? 1, largestBatch(pull)));
    if (!isClearing) void clear();
  };
  for (const subject of rolePullSubjects(space)) store.nc.subscribe(subject, { queue: MONITOR_QUEUE, callback });
}

/** The broker reads a body that is not a JSON object as a batch size, and ignores the case of field names. */
export function neverExpires(body: string): boolean {
  const pull = parseJson(body);
  if (!isObject(pull)) return true;
  const isSet = (field: string): boolean => {
    const values = fieldValues(pull, field);
    return values.length > 0 && values.every(Boolean);
  };
  return !isSet("EXPIRES") && !isSet("NO_WAIT");
}

/** An upper bound of how many messages a pull asks for, however it is written. */
function largestBatch(body: string): number {
  const pull = parseJson(body);
  const sizes = isObject(pull) ? fieldValues(pull, "BATCH") : [Number.parseInt(body, 10)];
  return Math.min(MAX_ROLE_BATCH, Math.max(1, ...sizes.map((size) => Number(size) || 1)));
}

const fieldValues = (pull: object, field: string): unknown[] =>
  Object.entries(pull).flatMap(([name, value]: [string, unknown]) => (name.toUpperCase() === field ? [value] : []));

/** The broker serves waiting pulls in turn, so `batch` messages for each of them use them all up. */
async function useUpPulls(
  nc: NatsConnection,
  space: string,
  role: string,
  me: Principal,
  batch: number,
): Promise<void> {
  const { task } = spaceNames(space);
  const { append } = createWriter({ nc });
  const subject = spaceSubjects(space).svc(role, me);
  const readQueue = async () => stateOf(await consumerInfo(nc, task, roleDurable(role)));
  let { openPulls } = await readQueue();
  for (let left = openPulls * batch; left > 0 && openPulls > 0; left -= BATCH) {
    const stored = await Promise.all(
      Array.from({ length: Math.min(left, BATCH) }, () => append(task, subject, new Uint8Array())),
    );
    for (let polls = 0; polls < DELIVERY_POLLS; polls += 1) {
      await sleep(DELIVERY_POLL_MS);
      const queue = await readQueue();
      ({ openPulls } = queue);
      if (openPulls === 0 || queue.pending === 0) break;
    }
    await Promise.all(stored.map(({ seq }) => deleteMessage(nc, task, seq)));
  }
}
