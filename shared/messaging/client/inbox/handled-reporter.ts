/**
 * Tells the delivery service which posts this session has handled live, so that it can skip their copies.
 *
 * Reports are neither confirmed nor repeated. If one is lost, late or full, the service stores the copies as usual, and
 * the session acknowledges them when they arrive.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { MAX_REPORT_CHARACTERS, REPORT_INTERVAL_MS } from "../../contract/handled.ts";
import type { DenialWatch } from "../../../core/broker/connection/denials.ts";

export type HandledReporter = {
  /** Adds a post, by its `messageKey`, to the pending report. */
  readonly add: (key: string) => void;
  /** Sends the pending report now. */
  readonly flush: () => void;
};

/**
 * After an idle period, the first report waits only this long instead of `REPORT_INTERVAL_MS`, so that it reaches the
 * service before a burst of posts has been copied.
 */
const MIN_WAIT_MS = 300;
/** A presence heartbeat has the same interval, and sends the pending report in its own socket write if it comes first. */
const HEARTBEAT_LEAD_MS = 10;

export function createHandledReporter(nc: NatsConnection, subject: string, denials: DenialWatch): HandledReporter {
  let keys: string[] = [];
  let characters = 0;
  let timer: NodeJS.Timeout | undefined;
  let nextReportAt = 0;
  let isDenied = false;
  // A credentials file may lack the permission, and the broker logs every attempt.
  denials.watch("publish", subject, () => (isDenied = true));

  const flush = (): void => {
    clearTimeout(timer);
    timer = undefined;
    if (keys.length === 0) return;
    if (!nc.isClosed() && !nc.isDraining()) nc.publish(subject, JSON.stringify(keys));
    nextReportAt = performance.now() + REPORT_INTERVAL_MS + HEARTBEAT_LEAD_MS;
    keys = [];
    characters = 0;
  };
  return {
    flush,
    add: (key) => {
      if (isDenied || characters + key.length > MAX_REPORT_CHARACTERS) return;
      keys.push(key);
      characters += key.length;
      timer ??= setTimeout(flush, Math.max(MIN_WAIT_MS, nextReportAt - performance.now())).unref();
    },
  };
}
