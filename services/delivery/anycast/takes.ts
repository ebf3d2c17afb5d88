/**
 * Operations on role requests (§8.1). A holder takes a request before handling it, and until then the sender can cancel
 * it. Requests wait in the TASK stream (the queue). One that is taken or cancelled also gets a KV row (`row.ts`).
 *
 * Invariants
 * 1. The queue's creation time is read before and after reading a request and must match, so a decision never mixes
 *    data from a stream and its replacement (`readSnapshot`).
 * 2. The row is the source of truth. A conflict or an unknown write outcome is resolved by reading it again.
 * 3. A cancel records `removal: "pending"` before it deletes the message, so any process can finish it.
 * 4. Callers learn nothing about other senders' requests.
 * 5. A holder that has begun a request in place of a take has no row, but counts as having taken its first delivery. That
 *    matters after a crash of the broker, which can then make a first delivery twice.
 */
import { isCode, isUnknownOutcome } from "../../../shared/core/broker/errors.ts";
import { CotalError, ErrorCode, Outcome } from "../../../shared/core/contract/errors.ts";
import {
  type AnycastStatus,
  type TakeCode,
  type TakeReply,
  type TakeRequest,
  anycastKey,
  epochToken,
  parseAnycastKey,
} from "../../../shared/messaging/contract/anycast.ts";
import type { AnycastArgs } from "../../../shared/messaging/contract/delivery-shapes.ts";
import {
  type AnycastRow,
  type CancelledRow,
  type StoredRequest,
  cancelledRow,
  decideTake,
  withNoticeSearchStart,
  isRowOf,
  boundedRequestId,
  statusOf,
} from "./row.ts";
import type { AnycastStore, FoundRow } from "./store.ts";

/** Returns who has begun the open request with this message, and when. */
export type FindBeginning = (
  sender: string,
  messageId: string,
) => Promise<{ readonly agent: string; readonly at: number } | undefined>;

export type RequestsDeps = {
  readonly store: AnycastStore;
  /** Epoch milliseconds. */
  readonly now: () => number;
  /** Called when a row has unsent notices (`owed`): direct messages that tell the sender who took its request. */
  readonly onPendingNotices: (key: string, written?: FoundRow) => void;
  /** A recent sequence on the sender's notice subject, or 0. The check for a duplicate notice starts there. */
  readonly lastNotice: (sender: string) => Promise<number>;
  readonly findBeginning?: FindBeginning | undefined;
};

/** A validated take. The role and holder come from the NATS subject on which it arrived. */
export type IncomingTake = { readonly role: string; readonly holder: string; readonly body: TakeRequest };

export type Requests = {
  readonly take: (take: IncomingTake) => Promise<TakeReply>;
  /** `caller` is the authenticated sender, as `owner.actor`. */
  readonly status: (caller: string, args: AnycastArgs) => Promise<AnycastStatus>;
  readonly cancel: (caller: string, args: AnycastArgs) => Promise<AnycastStatus>;
  /** Deletes a cancelled request from the queue and records the result (invariant 3). */
  readonly finish: (pending: PendingRow) => Promise<void>;
  /** The queue's creation time, which identifies the stream. Takes and row keys call it the `epoch`. */
  readonly created: () => Promise<string>;
};

export type PendingRow = FoundRow & { readonly row: CancelledRow };

/** Maximum attempts when the request changes concurrently. */
const MAX_ATTEMPTS = 8;

const TAKE_ERRORS: Readonly<Record<TakeCode, string>> = {
  cancelled: "the sender cancelled this request",
  taken: "this request was already taken at the same or a later delivery count",
  gone: "no request is stored at this sequence",
  mismatch: "the take is malformed or does not match the request stored at this sequence",
  busy: "the take cannot be processed now; try again",
};

export const rejectedTake = (code: TakeCode): TakeReply => ({ ok: false, code, error: TAKE_ERRORS[code] });

/** A request's message in the queue (`stored`) and its KV row (`found`). `created` is the queue's creation time. */
type Snapshot = {
  readonly created: string;
  readonly key: string;
  readonly stored: StoredRequest | undefined;
  readonly found: FoundRow | undefined;
  /**
   * Set if the row belongs to a request that the stream lost, for example in a power cut, and whose sequence has been
   * reused. `found` then has no `row`, only the KV revision for overwriting it. This is the old row's last notice
   * number (`rev`), from which new notices continue so that their IDs stay unique.
   */
  readonly lostRev?: number;
};

export function createRequests({ store, now, onPendingNotices, lastNotice, findBeginning }: RequestsDeps): Requests {
  /** Any earlier read of the creation time can be the first of the two in invariant 1. */
  let lastCreated: string | undefined;

  /** With `expectsNoRow`, a queued request's row is not read. The caller must then create it, which fails if it exists. */
  const readSnapshot = async (seq: number, expectsNoRow = false): Promise<Snapshot> => {
    for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt += 1) {
      const created = lastCreated ?? (await store.created());
      const stored = await store.request(seq);
      const key = anycastKey(created, seq);
      const row = expectsNoRow && stored !== undefined ? undefined : store.row(key);
      const [after, found] = await Promise.all([store.created(), row]);
      lastCreated = after;
      if (after !== created) continue;
      if (stored === undefined || found?.row === undefined || isRowOf(found.row, stored))
        return { created, key, stored, found };
      return { created, key, stored, found: { ...found, row: undefined }, lostRev: found.row.rev };
    }
    throw contentionError();
  };

  /** Creates or updates the row. Returns undefined on a conflict or unknown outcome; the caller must then read again. */
  const tryWriteRow = async (key: string, row: AnycastRow, previous?: FoundRow): Promise<FoundRow | undefined> => {
    try {
      const revision = await (previous === undefined ? store.create(key, row) : store.cas(key, row, previous.revision));
      return { key, revision, row };
    } catch (error) {
      if (isCode(error, ErrorCode.Conflict) || isUnknownOutcome(error)) return undefined;
      throw error;
    }
  };

  const take = async ({ role, holder, body }: IncomingTake): Promise<TakeReply> => {
    for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt += 1) {
      const isFirstTake = attempt === 0 && body.count === 1;
      const { created, key, stored, found, lostRev = 0 } = await readSnapshot(body.seq, isFirstTake);
      if (epochToken(body.epoch) !== epochToken(created)) return rejectedTake("mismatch");
      if (stored === undefined) return rejectedTake(found?.row?.state === "cancelled" ? "cancelled" : "gone");
      const { id } = stored;
      if (id === undefined || stored.role !== role || id !== body.id) return rejectedTake("mismatch");
      const begun = body.count === 1 && found?.row === undefined ? await findBeginning?.(stored.sender, id) : undefined;
      // A restore recreates the queue, and any holder may then take what was begun before.
      if (begun !== undefined && begun.agent !== holder && begun.at >= Date.parse(created))
        return rejectedTake("taken");
      const claim = { holder: { id: holder, name: body.from.name }, count: body.count };
      const decision = decideTake(found?.row, { ...stored, id }, claim, now(), lostRev + 1);
      if (decision.kind === "refused") return rejectedTake(decision.code);
      let current = found;
      if (decision.kind === "write") {
        const row = withNoticeSearchStart(decision.row, found?.row, await lastNotice(stored.sender));
        current = await tryWriteRow(key, row, found);
        if (current === undefined) continue;
      }
      if (current?.row !== undefined && current.row.owed.length > 0) onPendingNotices(key, current);
      return { ok: true };
    }
    return rejectedTake("busy");
  };

  /** Finds the caller's row, which may date from before the queue's stream was recreated. */
  const findCallersRow = async (
    caller: string,
    { seq, id }: AnycastArgs,
    { key, found }: Snapshot,
  ): Promise<FoundRow | undefined> => {
    const isOwn = ({ row }: FoundRow): boolean => row !== undefined && isCallersRow(row, caller, id);
    if (found?.row !== undefined) return isOwn(found) ? found : undefined;
    return (await store.rowsAt(seq)).findLast((candidate) => candidate.key !== key && isOwn(candidate));
  };

  const statusFrom = async (caller: string, args: AnycastArgs, snapshot: Snapshot): Promise<AnycastStatus> => {
    const { seq } = args;
    if (snapshot.found?.row === undefined && isCallersRequest(snapshot.stored, caller, args.id)) {
      return { state: "waiting", seq, role: snapshot.stored.role };
    }
    const own = await findCallersRow(caller, args, snapshot);
    return own?.row === undefined ? { state: "unknown", seq } : statusOf(seq, own.row, own.key === snapshot.key);
  };

  const finish = async ({ key, revision, row }: PendingRow): Promise<void> => {
    const seq = parseAnycastKey(key)?.seq ?? 0;
    const stored = await store.request(seq);
    const isCurrent = stored !== undefined && isRowOf(row, stored) && key === anycastKey(await store.created(), seq);
    const removal = isCurrent && (await store.deleteRequest(seq)) ? "deleted" : "already-gone";
    await tryWriteRow(key, { ...row, removal }, { key, revision, row });
  };

  const cancel = async (caller: string, args: AnycastArgs): Promise<AnycastStatus> => {
    const { seq, id } = args;
    for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt += 1) {
      const snapshot = await readSnapshot(seq);
      const row = snapshot.found?.row;
      if (row === undefined && isCallersRequest(snapshot.stored, caller, id)) {
        // Not taken yet. The next iteration sees whether this write or a concurrent take won.
        await tryWriteRow(snapshot.key, cancelledRow(snapshot.stored, now()), snapshot.found);
        continue;
      }
      const own = await findCallersRow(caller, args, snapshot);
      if (own?.row?.state !== "cancelled" || own.row.removal !== "pending") return statusFrom(caller, args, snapshot);
      try {
        await finish({ ...own, row: own.row });
      } catch (error) {
        // The removal is recorded as pending, so a retry or the sweep finishes it.
        if (isUnknownOutcome(error)) return statusFrom(caller, args, snapshot);
        throw error;
      }
    }
    throw contentionError();
  };

  return {
    take,
    cancel,
    finish,
    status: async (caller, args) => statusFrom(caller, args, await readSnapshot(args.seq)),
    created: store.created,
  };
}

function isCallersRow(
  { sender, id }: Pick<AnycastRow, "sender" | "id">,
  caller: string,
  expectedId: string | undefined,
): boolean {
  return sender === caller && (expectedId === undefined || id === boundedRequestId(expectedId));
}

function isCallersRequest(
  stored: StoredRequest | undefined,
  caller: string,
  expectedId: string | undefined,
): stored is StoredRequest {
  return stored?.sender === caller && (expectedId === undefined || stored.id === expectedId);
}

function contentionError(): CotalError {
  return new CotalError(ErrorCode.Unavailable, "the request kept changing while it was being read", {
    outcome: Outcome.Unknown,
    next: "try again",
  });
}
