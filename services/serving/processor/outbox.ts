/**
 * Calls the application (the service's endpoint) for each pending operation, and appends its reply to the input log.
 *
 * Invariants
 * 1. A call is made only after the operation is committed as pending.
 * 2. It is repeated, with the same idempotency key, until a reply is stored or the operation ends. A process that takes
 *    over the service repeats it too.
 * 3. Each process sends a cancellation only once. It is advice to the application, and its failure changes nothing.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { backoffDelay } from "../../../shared/core/async/backoff.ts";
import { pollInterval } from "../../../shared/core/async/timings.ts";
import type { Call } from "../../../shared/endpoints/client/caller.ts";
import {
  type InvocationArgs,
  InvocationReply,
  type APPLICATION_CLUSTER,
} from "../../../shared/serving/contract/application-contract.ts";
import {
  type Active,
  type Configuration,
  type Invocation,
  MAX_PAYLOAD_BYTES,
  sha256,
} from "../../../shared/serving/rows/records.ts";
import type { ServingStore } from "../store.ts";
import type { CommandName } from "../../../shared/endpoints/contract/schema/declare.ts";

/** An application that dies during a call sends nothing, so a call is repeated after this time. */
const ATTEMPT_MS = pollInterval(5000);
const BACKOFF = { baseMs: 50, capMs: pollInterval(2000) };

export type OutboxOptions = {
  readonly store: ServingStore;
  readonly configuration: Configuration;
  readonly call: Call;
  readonly signal: AbortSignal;
  readonly onFailure: (error: unknown) => void;
};

/** Returns a function to call with the state at startup and after each commit. */
export function createOutbox(options: OutboxOptions): (active: Active) => void {
  let pending: readonly Invocation[] = [];
  // `slots` has one call for each pending operation. `cancelled` has the calls that the latest commit cancelled.
  return ({ slots, cancelled }) => {
    const added = slots.filter((slot) => !pending.includes(slot));
    pending = slots;
    for (const slot of added) void deliver(options, slot, () => pending.includes(slot));
    for (const slot of cancelled) callApplication(options, "serving-cancel", slot).catch(options.onFailure);
  };
}

async function deliver(options: OutboxOptions, slot: Invocation, isPending: () => boolean): Promise<void> {
  const { service, target, principal, operation, correlation, deadline } = slot;
  let reply: string | undefined;
  for (let retries = 0; isPending() && Date.now() < deadline && !options.signal.aborted; retries += 1) {
    try {
      reply ??= InvocationReply.parse(await callApplication(options, "serving-invoke", slot)).result;
      // The reply is hex. If it is too large, only its size is stored.
      const replyBytes = reply.length / 2;
      const result = replyBytes > MAX_PAYLOAD_BYTES ? "" : reply;
      await options.store.append(service, target, {
        kind: "reply",
        principal,
        operation,
        correlation,
        replyBytes,
        result,
      });
      return;
    } catch (error) {
      if (isPending() && !options.signal.aborted) options.onFailure(error);
      await sleep(backoffDelay(BACKOFF, retries), undefined, { ref: false });
    }
  }
}

async function callApplication(
  { store, configuration, call }: OutboxOptions,
  command: CommandName<typeof APPLICATION_CLUSTER>,
  slot: Invocation,
): Promise<unknown> {
  // Stored records refer to names by number.
  const [endpoint, service, caller] = await Promise.all([
    store.nameOf("application", slot.target),
    store.nameOf("service", slot.service),
    store.nameOf("principal", slot.principal),
  ]);
  const { operation, revision, codec, deadline, payload } = slot;
  // The idempotency key (invariant 2).
  const key = sha256(`${configuration.ingress} ${caller} ${operation}`).slice(0, 32);
  const args: InvocationArgs = { key, service, caller, operation, revision, codec, deadline, payload };
  return (await call(endpoint, command, args, { deadlineMs: ATTEMPT_MS })).data;
}
