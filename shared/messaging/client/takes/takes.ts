/**
 * Takes (claims) a role request from the delivery service just before the application receives it (§8.1). Until then
 * the sender can cancel it. `../inbox/mailbox.ts` decides when that moment is.
 *
 * A take names the request by stream sequence. A recreated queue reuses sequences, so the take also carries the queue's
 * creation time, called `epoch` here. The service answers `mismatch` if the take does not match what it has stored.
 *
 * Invariants
 * 1. A request reaches the application only after a successful take. The take does not count if, before its reply, the
 *    request was redelivered, the connection dropped or the ack wait ran out: another holder may have had it since.
 * 2. No take is sent while disconnected. One interrupted by a disconnect is retried after reconnecting.
 * 3. If the service rejects a take, the request is dropped without an ack. But if our epoch was out of date, it is
 *    NAKed, so that it comes back and is taken with the new one.
 * 4. If the service is busy or unreachable, the request is withheld and retried later. The cause is reported once.
 * 5. The first delivery of a request whose result the service records can be claimed by `begin` instead. Invariant 1 holds
 *    for that too, and if it fails, a take follows.
 */
import { backoffDelay } from "../../../core/async/backoff.ts";
import { toCotalError } from "../../../core/contract/errors.ts";
import { AnycastTakesAnswer } from "../../contract/delivery-shapes.ts";
import { EndpointName } from "../../../endpoints/contract/wire/grammar.ts";
import type { Call } from "../../../endpoints/client/caller.ts";
import type { Events } from "../events.ts";
import type { Hold } from "../inbox/unacknowledged.ts";
import type { EntryClaim, ClaimDecision } from "../inbox/mailbox.ts";
import { TAKE_CAUSES, type TakeCause, causeOf } from "./take-causes.ts";
import type { TakeRail } from "./take-rail.ts";
import type { DeliveryCommand } from "../../../endpoints/client/builtin-digests.ts";

export type TakerOptions = {
  readonly role: string;
  /** Sends each take to the delivery service and returns its outcome. */
  readonly rail: TakeRail;
  readonly call: Call;
  readonly events: Events;
  readonly isUp: () => boolean;
  readonly timeoutMs: number;
  /** Called when the queue's epoch (creation time) is first known and pulling can start. */
  readonly onReady: () => void;
  /** Called when the requests withheld from the application (invariant 4) should be retried. */
  readonly onRetry: () => void;
};

/** See invariant 5. Resolves with whether the request has been claimed, and returns undefined if it has not tried. */
type TryBegin = () => Promise<boolean> | undefined;

export type Taker = {
  /** Fetches the queue's epoch. Resolves after the first attempt and retries in the background. */
  readonly begin: () => Promise<void>;
  readonly epoch: () => string | undefined;
  /** Returns the check with which the mailbox takes the request whose message ID is `id`. */
  readonly claimFor: (hold: Hold, id: string, tryBegin?: TryBegin) => EntryClaim;
  /** Call `down` when the connection drops, and `up` when it is restored. */
  readonly down: () => void;
  readonly up: () => void;
  readonly close: () => void;
};

const BACKOFF = { baseMs: 500, capMs: 10_000 };
/** How many takes in a row may succeed but not count (invariant 1) before backing off. */
const MAX_TAKES = 3;
/** A delivery that is younger than this still has its ack wait before it. */
const FRESH_MS = 100;

export function createTaker(options: TakerOptions): Taker {
  const { role, rail, call, events, isUp, timeoutMs } = options;
  let epoch: string | undefined;
  let disconnectCount = 0;
  let reportedCause: TakeCause | undefined;
  let failures = 0;
  let timer: NodeJS.Timeout | undefined;
  let closed = false;
  let pendingEpochFetch: Promise<TakeCause | undefined> | undefined;

  const markHealthy = (): void => {
    failures = 0;
    if (reportedCause !== undefined) events.emit({ type: "takes-again", role });
    reportedCause = undefined;
  };
  const retry = (): void => {
    clearTimeout(timer);
    if (!closed) void startOrResume();
  };
  /** Reports a new cause and schedules a retry with backoff. */
  const retryLater = (cause: TakeCause | undefined): "later" => {
    if (cause !== undefined && cause !== reportedCause && !closed) {
      reportedCause = cause;
      events.emit({ type: "takes-nothing", role, cause, ...TAKE_CAUSES[cause] });
    }
    clearTimeout(timer);
    if (!closed) timer = setTimeout(retry, backoffDelay(BACKOFF, failures)).unref();
    failures += 1;
    return "later";
  };

  /** Fetches the queue's epoch. Returns the cause on failure. */
  const refreshEpoch = (): Promise<TakeCause | undefined> =>
    (pendingEpochFetch ??= fetchEpoch().finally(() => (pendingEpochFetch = undefined)));
  const fetchEpoch = async (): Promise<TakeCause | undefined> => {
    try {
      const { data } = await call(
        EndpointName.Delivery,
        "anycast-takes" satisfies DeliveryCommand,
        {},
        { deadlineMs: timeoutMs },
      );
      const reply = AnycastTakesAnswer.safeParse(data);
      if (!reply.success) return "old-daemon";
      ({ epoch } = reply.data);
      return undefined;
    } catch (thrown) {
      return causeOf(toCotalError(thrown));
    }
  };
  /** Fetches the epoch so that pulling can start or, once it is known, retries the withheld requests. */
  const startOrResume = async (): Promise<void> => {
    if (epoch !== undefined) return options.onRetry();
    if (!isUp()) return;
    const cause = await refreshEpoch();
    if (closed) return;
    if (epoch === undefined) return void retryLater(cause);
    markHealthy();
    options.onReady();
  };

  const handleMismatch = async (hold: Hold): Promise<ClaimDecision> => {
    const cause = await refreshEpoch();
    if (cause !== undefined) return retryLater(cause);
    if (hold.settled()) return "gone";
    // NAK only if the queue was recreated since this delivery. The redelivery has the new epoch, so this cannot loop.
    if (hold.latestDelivery().epoch === epoch) hold.forget();
    else hold.nak(0);
    return "gone";
  };

  /**
   * Returns the function that takes one request. `hold` tracks the unacknowledged message. The result tells the mailbox
   * to deliver it (`show`), discard it (`gone`) or try again (`later`).
   */
  const claim = (hold: Hold, id: string) => async (): Promise<ClaimDecision> => {
    for (let tries = 0; tries < MAX_TAKES; tries += 1) {
      if (hold.settled()) return "gone";
      if (!isUp() || closed) return "later";
      if (!hold.isAlive()) {
        hold.forget();
        return "gone";
      }
      const delivery = hold.latestDelivery();
      const sent = { disconnectCount, ...delivery };
      hold.renew();
      const outcome = await rail.ask({ seq: delivery.seq, id, count: delivery.count, epoch: delivery.epoch ?? "" });
      if (hold.settled()) return "gone";
      if (outcome.kind === "down") return "later";
      // No responders. Fetching the epoch shows whether the service is stopped.
      if (outcome.kind === "nobody") return retryLater((await refreshEpoch()) ?? "no-answer");
      if (outcome.kind === "failed") return retryLater(outcome.cause);
      if (outcome.reply.ok) {
        markHealthy();
        const { seq, count } = hold.latestDelivery();
        // Take it again if a disconnect, a redelivery or the end of the ack wait came before the reply (invariant 1).
        if (sent.disconnectCount !== disconnectCount || seq !== sent.seq || count !== sent.count || !hold.isAlive())
          continue;
        hold.startRenewing();
        return "show";
      }
      const { code } = outcome.reply;
      if (code === "busy") return retryLater("busy");
      markHealthy();
      if (code === "mismatch") return handleMismatch(hold);
      hold.forget();
      return "gone";
    }
    return retryLater(undefined);
  };

  /** The request is begun only once. If the mailbox claims it again, that is a take. */
  const claimFor: Taker["claimFor"] = (hold, id, tryBegin) => {
    const receivedAt = performance.now();
    const take = claim(hold, id);
    let mayBegin = true;
    const open = async (): Promise<ClaimDecision> => {
      const isUntouched = (): boolean => !hold.settled() && hold.isAlive() && hold.latestDelivery().count === 1;
      const disconnectsBefore = disconnectCount;
      const beginning = mayBegin && isUp() && !closed && isUntouched() ? tryBegin?.() : undefined;
      if (beginning === undefined) return take();
      mayBegin = false;
      if (performance.now() - receivedAt > FRESH_MS) hold.renew();
      if (!(await beginning) || disconnectCount !== disconnectsBefore || !isUntouched()) return take();
      markHealthy();
      hold.startRenewing();
      return "show";
    };
    return { open, isGone: () => hold.settled() };
  };

  return {
    begin: startOrResume,
    epoch: () => epoch,
    claimFor,
    down: () => {
      disconnectCount += 1;
      rail.down();
    },
    up: () => {
      failures = 0;
      retry();
    },
    close: () => {
      closed = true;
      clearTimeout(timer);
      rail.close();
    },
  };
}
