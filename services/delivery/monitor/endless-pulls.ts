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
import { z } from "zod";
import { consumerInfo, stateOf } from "../../../shared/core/broker/consumers/durable-state.ts";
import { nameOf } from "../../../shared/core/broker/cluster/connection-pages.ts";
import { headersOf } from "../../../shared/core/broker/headers.ts";
import { deleteMessage } from "../../../shared/core/broker/storage/delete.ts";
import { createWriter } from "../../../shared/core/broker/storage/write.ts";
import { jsApi } from "../../../shared/core/contract/broker-subjects.ts";
import { Header } from "../../../shared/core/contract/headers.ts";
import { isObject, parseJson } from "../../../shared/core/contract/json.ts";
import { roleDurable, spaceNames } from "../../../shared/core/contract/names.ts";
import type { Principal } from "../../../shared/core/contract/principals.ts";
import { spaceSubjects } from "../../../shared/core/contract/subjects.ts";
import { MONITOR_QUEUE, roleOf, rolePullSubjects } from "../../../shared/messaging/contract/senders.ts";
import type { ServerWatch } from "./types.ts";

/** An acknowledgement with this prefix is also a pull. The rest of its body is the pull request. */
const ACK_AND_NEXT = "+NXT";
/** Lets a burst of pulls arrive, and limits how often a client can cause a clean-up. */
const CLEAR_DELAY_MS = 500;
/** Well below the consumer's `max_ack_pending`. */
const BATCH = 64;
const DELIVERY_POLLS = 100;
const DELIVERY_POLL_MS = 20;

const RequestInfo = z.looseObject({ id: z.number(), user: z.string().optional(), jwt: z.string().optional() });

/** Watches for as long as the store connection is open. `me` sends the empty messages. */
export function watchEndlessPulls({ space, store, log, signal, onViolation }: ServerWatch, me: Principal): void {
  const roles = new Set<string>();
  let isClearing = false;
  const clear = async (): Promise<void> => {
    isClearing = true;
    // Iteration includes the roles that are added meanwhile.
    for (const role of roles) {
      await sleep(CLEAR_DELAY_MS);
      roles.delete(role);
      await useUpPulls(store.nc, space, role, me).catch((err: unknown) => {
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
    if (!neverExpires(isPull ? body : body.slice(ACK_AND_NEXT.length))) return;
    onViolation({ reason: "endless-pull", principal: senderOf(message), subject: subject.slice(0, 200) });
    const role = roleOf(space, subject);
    if (role !== undefined) roles.add(role);
    if (!isClearing) void clear();
  };
  for (const subject of rolePullSubjects(space)) store.nc.subscribe(subject, { queue: MONITOR_QUEUE, callback });
}

/** The broker reads a body that is not a JSON object as a batch size, and ignores the case of field names. */
export function neverExpires(body: string): boolean {
  const pull = parseJson(body);
  if (!isObject(pull)) return true;
  const isSet = (field: string): boolean => {
    const values = Object.entries(pull).flatMap(([name, value]) => (name.toUpperCase() === field ? [value] : []));
    return values.length > 0 && values.every(Boolean);
  };
  return !isSet("EXPIRES") && !isSet("NO_WAIT");
}

/** Reads the header that the broker adds at the account import. If there are other headers, it could be forged. */
function senderOf(message: Msg): string | undefined {
  const headers = headersOf(message);
  if (typeof headers !== "object" || headers.keys().length !== 1) return undefined;
  const info = RequestInfo.safeParse(parseJson(headers.values(Header.RequestInfo).join())).data;
  return info && nameOf({ cid: info.id, authorized_user: info.user, jwt: info.jwt });
}

/** The broker serves pulls oldest first, so one message per waiting pull reaches them all. */
async function useUpPulls(nc: NatsConnection, space: string, role: string, me: Principal): Promise<void> {
  const { task } = spaceNames(space);
  const { append } = createWriter({ nc });
  const subject = spaceSubjects(space).svc(role, me);
  const readQueue = async () => stateOf(await consumerInfo(nc, task, roleDurable(role)));
  for (let left = (await readQueue()).openPulls; left > 0; left -= BATCH) {
    const stored = await Promise.all(
      Array.from({ length: Math.min(left, BATCH) }, () => append(task, subject, new Uint8Array())),
    );
    for (let polls = 0; polls < DELIVERY_POLLS; polls += 1) {
      await sleep(DELIVERY_POLL_MS);
      const { openPulls, pending } = await readQueue();
      if (openPulls === 0 || pending === 0) break;
    }
    await Promise.all(stored.map(({ seq }) => deleteMessage(nc, task, seq)));
  }
}
