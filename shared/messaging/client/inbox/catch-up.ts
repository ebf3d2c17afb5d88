/**
 * Reads a large backlog of post copies in pages from the delivery service, which is faster than one pull for each.
 *
 * Invariants
 * 1. Paging starts only while the application handles items quickly, and after all pulled copies are settled.
 * 2. A page is acknowledged up to its first unhandled copy.
 * 3. After a NAK, a slow handler or any error, pulls take over. They fetch whatever is unacknowledged, and the usual
 *    deduplication drops what the application already has.
 */
import { setImmediate as nextTurn, setTimeout as sleep } from "node:timers/promises";
import { ErrorCode } from "../../../core/contract/errors.ts";
import { isCode } from "../../../core/broker/errors.ts";
import { waitAtMost } from "../../../core/async/wait.ts";
import {
  type CopyCursor,
  DurablePageAnswer,
  type DurablePageArgs,
  MAX_PAGE_COPIES,
  type PagedCopy,
} from "../../contract/delivery-shapes.ts";
import type { AckInfo } from "../../../core/contract/broker-subjects.ts";
import { readDelivery } from "../../contract/message.ts";
import { EndpointName } from "../../../endpoints/contract/wire/names.ts";
import type { Call } from "../../../endpoints/client/caller.ts";
import type { Backstop } from "./backstop.ts";
import type { DeliveryCommand } from "../../../endpoints/client/builtin-digests.ts";

export type CatchUpOptions = {
  readonly call: Call;
  /** Passes a copy to the application. */
  readonly present: Backstop["present"];
  /** Whether no pull is outstanding and no pulled copy is unsettled. */
  readonly isIdle: () => boolean;
  readonly onAck: () => void;
  /** Called when pulling may resume. */
  readonly onEnd: () => void;
  /** Monotonic milliseconds. */
  readonly now: () => number;
};

export type CatchUp = {
  /** Call for each pulled copy, with the number of earlier ones that are not handled yet. It may start paging. */
  readonly onPulled: (ack: AckInfo, held: number) => void;
  /** No pulls may be sent while this is true. */
  readonly isActive: () => boolean;
  /** Ends paging, and resolves when the handled copies are acknowledged. */
  readonly stop: () => Promise<void>;
};

/** The application counts as quick if it handles this many pulled copies within `SAMPLE_MS`. */
const SAMPLE_COPIES = 100;
const SAMPLE_MS = 1000;
const SLOW_MS = 2000;
const RETRY_MS = 5000;

const cursorOf = ([seq, timeMs]: PagedCopy): CopyCursor => ({ seq, timeMs });

export function createCatchUp(options: CatchUpOptions): CatchUp {
  const { now } = options;
  let running: Promise<void> | undefined;
  let isStopped = false;
  let [lastSeq, pulled, retryAt] = [0, 0, 0];
  let sample: { readonly since: number; readonly handled: number } | undefined;

  const run = async (): Promise<void> => {
    const deadline = now() + SLOW_MS;
    try {
      do await sleep(1);
      while (!options.isIdle() && !isStopped && now() < deadline);
      if (options.isIdle() && !isStopped) await readPages(options, lastSeq + 1, () => isStopped);
    } catch (error) {
      // A credentials file may lack this right. The durable copies then arrive one by one.
      isStopped ||= isCode(error, ErrorCode.PermissionDenied);
    }
    retryAt = now() + RETRY_MS;
    running = undefined;
    options.onEnd();
  };

  return {
    onPulled: ({ streamSequence, pending }, held) => {
      lastSeq = streamSequence;
      pulled += 1;
      if (pending < MAX_PAGE_COPIES || isStopped || running !== undefined) return;
      const handled = pulled - held;
      sample ??= { since: now(), handled };
      if (handled - sample.handled < SAMPLE_COPIES) return;
      const isQuick = now() - sample.since < SAMPLE_MS;
      sample = undefined;
      if (isQuick && now() >= retryAt) running = run();
    },
    isActive: () => running !== undefined,
    stop: async () => {
      isStopped = true;
      await running;
    },
  };
}

async function readPages(options: CatchUpOptions, from: number, isStopped: () => boolean): Promise<void> {
  let handled: CopyCursor | undefined;
  const request = async (limit: number, after?: CopyCursor): Promise<readonly PagedCopy[]> => {
    const args: DurablePageArgs = { from, limit, ...(after && { after }), ...(handled && { handled }) };
    const { data } = await options.call(EndpointName.Delivery, "durable-page" satisfies DeliveryCommand, args);
    return DurablePageAnswer.parse(data).copies;
  };
  let page = await request(MAX_PAGE_COPIES);
  for (let last = page.at(-1); last !== undefined && !isStopped(); last = page.at(-1)) {
    // Requests the next page first, so that the service reads it while this one is handled.
    const [next, count] = await Promise.all([
      request(MAX_PAGE_COPIES, cursorOf(last)),
      nextTurn(page).then((copies) => (isStopped() ? 0 : handlePage(options, copies))),
    ]);
    const lastHandled = page[count - 1];
    if (lastHandled !== undefined) handled = cursorOf(lastHandled);
    if (count < page.length) break;
    page = next;
  }
  // Each request also acknowledges up to `handled`. This one fetches nothing and only acknowledges.
  if (handled !== undefined) await request(0);
}

/** Passes a page to the application. Returns the number of copies before the first that was not handled in time. */
async function handlePage({ present, onAck }: CatchUpOptions, page: readonly PagedCopy[]): Promise<number> {
  const outcomes: ("ack" | "nak" | undefined)[] = page.map(() => undefined);
  let handled = 0;
  const finished = new Promise<void>((resolve) => {
    const settle = (index: number, outcome: "ack" | "nak"): void => {
      if (outcomes[index] !== undefined) return;
      outcomes[index] = outcome;
      if (outcome === "ack") onAck();
      while (outcomes[handled] === "ack") handled += 1;
      if (handled === page.length || outcomes[handled] === "nak") resolve();
    };
    for (const [index, [, , source, sourceSeq, body]] of page.entries()) {
      const read = readDelivery(source, body);
      // A pull fetches the invalid copy again and terminates it.
      if (!read.ok) return settle(index, "nak");
      const handle = { ack: () => settle(index, "ack"), nak: () => settle(index, "nak"), trackDeliveries: ignore };
      present(read.delivery, handle, sourceSeq);
    }
  });
  await waitAtMost(finished, SLOW_MS);
  return handled;
}

const ignore = (): void => undefined;
