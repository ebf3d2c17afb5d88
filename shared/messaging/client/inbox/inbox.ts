/**
 * Hands a session's items to one iterator or one handler.
 *
 * Invariants
 * 1. An item is acknowledged only after it was handled: when the next item is requested, when the handler resolves, or
 *    explicitly. Breaking out of a loop acknowledges nothing.
 * 2. If a handler throws, its item is NAKed with backoff. Live channel messages are not redelivered.
 * 3. There is one reader at a time, because two would split the items unpredictably.
 */
import { backoffDelay } from "../../../core/async/backoff.ts";
import { waitAtMost } from "../../../core/async/wait.ts";
import { CotalError, ErrorCode, Outcome, toCotalError } from "../../../core/contract/errors.ts";
import type { Events } from "../events.ts";
import type { InboxItem } from "./item.ts";
import type { Mailbox } from "./mailbox.ts";

/** An iterator over incoming items. Requesting the next item acknowledges the previous one. */
export type Inbox = AsyncIterableIterator<InboxItem, undefined>;

/** The callback of `session.onItem`. If it throws, the message is not acknowledged. */
export type Handler = (item: InboxItem) => Promise<void> | void;

/** The result of `session.onItem`. */
export type Handling = {
  /** Stops taking items and waits for running handlers. */
  readonly stop: () => Promise<void>;
  /** Resolves when reading ends, with the error that ended the session, if any. */
  readonly ended: Promise<CotalError | undefined>;
  /** Changes how many items are handled at once. Running handlers continue. The SDK's sessions always have it. */
  readonly setConcurrency?: (concurrency: number) => void;
};

export type Readers = {
  readonly iterate: (options?: { readonly autoAck?: boolean }) => Inbox;
  readonly handle: (handler: Handler, concurrency: number) => Required<Handling>;
  /** Resolves when no handler is running, or after the timeout. */
  readonly idle: (timeoutMs: number) => Promise<void>;
  readonly isHandling: () => boolean;
};

const BACKOFF = { baseMs: 1000, capMs: 60_000 };

export function createReaders(mailbox: Mailbox<InboxItem>, events: Events): Readers {
  // A count and not a set of promises, because a long-lived set that keeps changing fills V8's old generation.
  let running = 0;
  const waiters: (() => void)[] = [];
  const nextChange = (): Promise<void> => new Promise((resolve) => void waiters.push(resolve));
  const announceChange = (): void => {
    while (waiters.length > 0) waiters.pop()?.();
  };
  const untilFewerThan = async (limit: number): Promise<void> => {
    while (running >= limit) await nextChange();
  };
  let reading = false;
  const claimInbox = (): void => {
    if (reading) {
      throw new CotalError(ErrorCode.FailedPrecondition, "this session's inbox already has a reader", {
        outcome: Outcome.NotExecuted,
        next: "stop the other loop or handler first",
      });
    }
    reading = true;
  };

  const iterate = ({ autoAck = true } = {}): Inbox => {
    claimInbox();
    let current: InboxItem | undefined;
    let ended = false;
    const finish = (): { done: true; value: undefined } => {
      if (!ended) reading = false;
      ended = true;
      return { done: true, value: undefined };
    };
    const wait = async (): Promise<IteratorResult<InboxItem, undefined>> => {
      try {
        current = await mailbox.next();
      } catch (thrown) {
        finish();
        throw thrown;
      }
      return current === undefined ? finish() : { done: false, value: current };
    };
    return {
      next: () => {
        if (autoAck) current?.ack();
        current = undefined;
        if (ended) return Promise.resolve(finish());
        current = mailbox.poll();
        return current === undefined ? wait() : Promise.resolve({ done: false, value: current });
      },
      return: () => {
        // The item may not have been handled. This does nothing if the reader acknowledged it.
        if (autoAck) current?.nak(0);
        current = undefined;
        // Ends a pending `mailbox.next()`.
        mailbox.release();
        return Promise.resolve(finish());
      },
      [Symbol.asyncIterator]() {
        return this;
      },
    };
  };

  const run = async (handler: Handler, item: InboxItem): Promise<void> => {
    running += 1;
    try {
      await handler(item);
      item.ack();
    } catch (thrown) {
      item.nak(backoffDelay(BACKOFF, item.deliveries - 1));
      events.emit({ type: "handler-failed", id: item.id, error: toCotalError(thrown) });
    } finally {
      running -= 1;
      announceChange();
    }
  };

  const handle = (handler: Handler, initialConcurrency: number): Required<Handling> => {
    claimInbox();
    let concurrency = initialConcurrency;
    let stopping = false;
    const loop = async (): Promise<CotalError | undefined> => {
      let failure: CotalError | undefined;
      try {
        for (;;) {
          while (running >= concurrency) await nextChange();
          if (stopping) return undefined;
          let item: InboxItem | undefined;
          try {
            item = await mailbox.next(() => concurrency - running);
          } catch (thrown) {
            // The error is also emitted as an event. Keep reading, because the inbox may recover.
            failure = toCotalError(thrown);
            continue;
          }
          if (item === undefined) return stopping ? undefined : failure;
          failure = undefined;
          void run(handler, item);
        }
      } finally {
        await untilFewerThan(1);
        reading = false;
      }
    };
    const ended = loop();
    return {
      ended,
      stop: async () => {
        stopping = true;
        mailbox.release();
        await ended;
      },
      setConcurrency: (changed) => {
        concurrency = changed;
        announceChange();
      },
    };
  };

  return {
    iterate,
    handle,
    isHandling: () => running > 0,
    idle: async (timeoutMs) => {
      await waitAtMost(untilFewerThan(1), timeoutMs);
    },
  };
}
