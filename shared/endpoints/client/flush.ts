import { setImmediate as turn } from "node:timers/promises";
import type { NatsConnection } from "@nats-io/transport-node";
import { withTimeout } from "../../core/async/wait.ts";
import { closedAfterSend, callTimeoutError } from "./call-errors.ts";

/**
 * Waits until any permission error for earlier publishes has been handled. The broker sends such errors before its
 * PONG, and they reach `denials.ts` one event loop turn later. Throws if the flush fails, as one could then be missed.
 */
export async function waitForDenials(nc: NatsConnection, deadlineMs: number, label: string): Promise<void> {
  const onClosed = (): never => {
    throw closedAfterSend(label);
  };
  await withTimeout(nc.flush().catch(onClosed), deadlineMs, () => callTimeoutError(label, deadlineMs));
  await turn();
}
