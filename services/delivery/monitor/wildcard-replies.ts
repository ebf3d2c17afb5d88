/**
 * Finds clients that publish with a wildcard reply subject. When the broker answers such a message, it stops routing
 * every pending reply from the store account that matches the wildcard, so other clients of that server lose theirs.
 *
 * Inspecting every message would slow the space and hide "no responders" from senders. So a few probe requests are
 * kept pending instead, and messages are inspected only for a while after their replies were dropped.
 */
import { randomBytes } from "node:crypto";
import type { Msg, NatsConnection, Subscription } from "@nats-io/transport-node";
import { pollInterval } from "../../../shared/core/async/timings.ts";
import { alignedDelay, pause } from "../../../shared/core/async/wait.ts";
import { storeExports } from "../../../shared/core/contract/exports.ts";
import { dotForm, generateNonce } from "../../../shared/core/contract/principals.ts";
import { keepStart } from "../../../shared/core/contract/shorten.ts";
import { MONITOR_QUEUE, routeProbeSubject, senderOf } from "../../../shared/messaging/contract/senders.ts";
import type { ServerWatch } from "./types.ts";

const PROBE_MS = Math.max(250, pollInterval(1000));
/** Until a reply is dropped. Probes stay pending in between, so no drop is missed. */
const QUIET_PROBE_MS = Math.max(250, pollInterval(5000));
const INSPECT_MS = 300_000;
/** Counted within `INSPECT_MS`. One or two drops are normal when account JWTs are updated, as in a revocation. */
const DROPS_BEFORE_INSPECTING = 3;
/** Shaped like the SDK's reply subjects for sends and pulls, so that the same patterns match them. */
const PROBE_REPLIES = ["pub", "pull.probe.0"];
const WILDCARD = /(?:^|\.)[*>](?:\.|$)/;

/** Runs until the signal aborts. Rejects if a connection is lost. */
export async function watchWildcardReplies(watch: ServerWatch): Promise<void> {
  const probe = await createProbe(watch);
  let inspection: Subscription[] = [];
  let drops: number[] = [];
  while (!watch.signal.aborted) {
    if ((await probe()) === "dropped") drops.push(performance.now());
    drops = drops.filter((at) => performance.now() - at < INSPECT_MS);
    if (drops.length >= DROPS_BEFORE_INSPECTING && inspection.length === 0) inspection = inspect(watch);
    if (drops.length === 0) for (const subscription of inspection.splice(0)) subscription.unsubscribe();
    await pause(drops.length === 0 ? alignedDelay(QUIET_PROBE_MS) : PROBE_MS, watch.signal);
  }
}

/**
 * Each call sends new probes and answers those of the previous call. Both connections are to one server, which handles
 * each connection's messages in order, so a reply that is missing after both flushes was dropped and is not just late.
 */
async function createProbe({ space, front, store }: ServerWatch): Promise<() => Promise<"dropped" | "ok">> {
  const subject = routeProbeSubject(space, generateNonce(randomBytes));
  const pending: Msg[] = [];
  let replies = 0;
  store.nc.subscribe(subject, {
    callback: (error, request) => {
      if (error === null) pending.push(request);
    },
  });
  const prefixes = PROBE_REPLIES.map((shape) => `${front.inboxPrefix}.${shape}`);
  await store.nc.flush();
  let previous: Subscription[] = [];
  const send = (nc: NatsConnection, reply: string): Subscription => {
    const subscription = nc.subscribe(reply, { callback: () => void (replies += 1) });
    nc.publish(subject, undefined, { reply });
    return subscription;
  };
  return async () => {
    const due = pending.splice(0);
    const next = prefixes.map((prefix) => send(front.nc, `${prefix}.${generateNonce(randomBytes)}`));
    await front.nc.flush();
    replies = 0;
    for (const request of due) request.respond();
    await store.nc.flush();
    await front.nc.flush();
    for (const subscription of previous) subscription.unsubscribe();
    previous = next;
    return replies < due.length ? "dropped" : "ok";
  };
}

function inspect({ space, front, log, onViolation }: ServerWatch): Subscription[] {
  log.info("The broker dropped pending replies; inspecting reply subjects for five minutes");
  const callback = (error: Error | null, message: Msg): void => {
    if (error !== null || !WILDCARD.test(message.reply ?? "")) return;
    const sender = senderOf(space, message.subject);
    onViolation({
      reason: "wildcard-reply",
      principal: sender && dotForm(sender),
      subject: keepStart(message.subject, 200),
    });
  };
  return storeExports(space).map(({ subject }) => front.nc.subscribe(subject, { queue: MONITOR_QUEUE, callback }));
}
