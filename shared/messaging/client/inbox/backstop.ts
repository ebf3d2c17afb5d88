/**
 * Reads the session's backstop: its stored copies of durable channel posts and mentions (§8).
 *
 * Invariants
 * 1. A copy is presented as the original post. Its source subject header, which only the delivery service writes, is
 *    validated like the subject of a live message (§5).
 * 2. A copy is acknowledged once the post has been handled, even if the application got it live or from history
 *    (`in-flight.ts`).
 * 3. An event is emitted if the per-member limit may have evicted copies.
 */
import type { Msg } from "@nats-io/transport-node";
import { headersOf } from "../../../core/broker/headers.ts";
import type { AckInfo } from "../../../core/contract/broker-subjects.ts";
import { Header, isProvenance } from "../../../core/contract/headers.ts";
import { type Delivery, type ReadResult, RejectReason, readDelivery } from "../../contract/message.ts";
import type { Events } from "../events.ts";
import type { AckHandle, InFlightMessages } from "./in-flight.ts";
import type { Hold } from "./unacknowledged.ts";
import { type InboxItem, makeItem } from "./item.ts";
import { messageKey } from "../../contract/handled.ts";

export type BackstopOptions = {
  /** The subject that this lifecycle's copies are stored under. */
  readonly subject: string;
  /** The session's own `owner.actor`, so that its posts are skipped. `undefined` if it asked for them (`ownPosts`). */
  readonly hidden: string | undefined;
  readonly events: Events;
  readonly inFlight: InFlightMessages;
  readonly deliver: (item: InboxItem) => void;
};

export type Backstop = {
  readonly read: (message: Msg) => ReadResult;
  /** Queues a copy, or returns false for a duplicate or a post from `hidden`. `hold` is the copy's ack handle. */
  readonly receive: (delivery: Delivery, hold: Hold, message: Msg, ack: AckInfo) => boolean;
  /** Like `receive`, for a copy read in a page instead of from the consumer. `seq` is the original post's sequence. */
  readonly present: (delivery: Delivery, hold: AckHandle, seq: number) => boolean;
};

/** The maximum number of copies stored per member, assumed if a copy has no header that states it (§8). */
const DEFAULT_LIMIT = "1000";
const ALWAYS_EXPECTS_COPY = (): boolean => true;

export function createBackstop(options: BackstopOptions): Backstop {
  const { events, inFlight } = options;
  let hasWarned = false;
  /** Cached by `read` for the `receive` call that follows. */
  let lastHeaders: CopyHeaders | undefined;

  const warnIfAtLimit = (limit: string, { pending }: AckInfo): void => {
    const isAtLimit = /^\d{1,15}$/.test(limit) && pending >= Number(limit) - 1;
    if (isAtLimit && !hasWarned) events.emit({ type: "shortfall", subject: options.subject, message: EVICTED });
    hasWarned = isAtLimit;
  };

  const present: Backstop["present"] = (delivery, hold, seq) => {
    if (delivery.from === options.hidden) {
      hold.ack();
      return false;
    }
    const key = messageKey(delivery);
    // A post without an id cannot be recognised as a duplicate.
    if (key === undefined) {
      events.received("chat");
      options.deliver(makeItem(delivery, { hold, seq }));
      return true;
    }
    // The post arrived live or from history and is not handled yet. This copy is acknowledged when it is.
    if (inFlight.attach(key, hold)) {
      events.count("duplicates");
      return false;
    }
    const handle = inFlight.track(key, ALWAYS_EXPECTS_COPY, hold);
    // The application has already handled the post.
    if (handle === undefined) {
      hold.ack();
      return false;
    }
    events.received("chat");
    options.deliver(makeItem(delivery, { hold: handle, seq }));
    return true;
  };

  return {
    present,
    read: (message) => {
      const { source, stored } = (lastHeaders = readCopyHeaders(message));
      if (source === undefined || message.subject !== options.subject) {
        return { ok: false, reason: RejectReason.MalformedSubject, detail: "not a copy of a channel message" };
      }
      return readDelivery(source, message.data, stored);
    },
    receive: (delivery, hold, message, ack) => {
      const { limit, sequence } = lastHeaders?.of === message ? lastHeaders : readCopyHeaders(message);
      lastHeaders = undefined;
      warnIfAtLimit(limit ?? DEFAULT_LIMIT, ack);
      return present(delivery, hold, Number(sequence ?? hold.seq));
    },
  };
}

const EVICTED =
  "the backlog reached the per-member limit, so older messages may have been dropped; history may still have them";

const NONE: readonly string[] = [];

type CopyHeaders = {
  readonly of: Msg;
  readonly source: string | undefined;
  readonly sequence: string | undefined;
  readonly limit: string | undefined;
  /** Names of any provenance headers, such as `Nats-Stream`. A copy that has one is rejected. */
  readonly stored: readonly string[];
};

/** Uses one pass, because looking up each header costs as much as parsing the message. */
function readCopyHeaders(message: Msg): CopyHeaders {
  const found: { -readonly [Field in keyof CopyHeaders]: CopyHeaders[Field] } = {
    of: message,
    source: undefined,
    sequence: undefined,
    limit: undefined,
    stored: NONE,
  };
  const headers = headersOf(message);
  if (headers === undefined || headers === "unreadable") return found;
  for (const [name, [value]] of headers) {
    if (name === Header.SourceSubject) found.source = value;
    else if (name === Header.SourceSequence) found.sequence = value;
    else if (name === Header.DeliveryLimit) found.limit = value;
    else if (isProvenance(name)) found.stored = [...found.stored, name];
  }
  return found;
}
