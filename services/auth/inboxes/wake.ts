/**
 * Keeps an inbox awake for as long as a new token is valid. An idle inbox can be read at once, and the monitor gives it
 * its replicas back. An inbox that was restored from a backup first needs consumers.
 *
 * Invariants
 * 1. A token that can read an inbox is handed out only after `keepAwake` has resolved for its expiry.
 * 2. The row becomes `awake` only once both consumers exist at the stored positions.
 * 3. The positions are saved for the monitor first, so that it repairs a late deletion by a frozen process.
 */
import { retry } from "../../../shared/core/async/retry.ts";
import type { Connection } from "../../../shared/core/broker/connection/connect.ts";
import {
  type DurableState,
  durableState,
  originMetadata,
  ownStartSeq,
} from "../../../shared/core/broker/consumers/durable-state.ts";
import { isConflict } from "../../../shared/core/broker/errors.ts";
import { bucketOf } from "../../../shared/core/broker/storage/bucket.ts";
import { isLater } from "../../../shared/core/broker/storage/rollback.ts";
import {
  type StreamState,
  createConsumer,
  deleteConsumer,
  streamState,
} from "../../../shared/core/broker/streams/ensure.ts";
import { type CotalError, ErrorCode, isUnreachable, notExecuted } from "../../../shared/core/contract/errors.ts";
import { spaceNames } from "../../../shared/core/contract/names.ts";
import { type Caller, dotForm } from "../../../shared/core/contract/principals.ts";
import {
  INBOX_PARTS,
  type InboxPart,
  type InboxPosition,
  InboxRow,
  type SavedPosition,
  type SleepingInbox,
  inboxKey,
  isIdle,
  positionKey,
} from "../../../shared/identity/rows/inboxes.ts";
import { consumerAt, usesOneReplica } from "../../../shared/messaging/server/inbox-state.ts";
import type { InboxDeps } from "./dependencies.ts";

export type WakeDeps = InboxDeps & {
  /** Opens a connection that may delete only this lifecycle's consumers. */
  readonly cleaner: (target: Caller) => Promise<Pick<Connection, "nc" | "close">>;
};

/** Added to a token's expiry, so that an actor's next tokens need no write. */
const SPARE_SECONDS = 60;
/** Long enough for elections, and shorter than a client's timeout for the exchange. */
const WAKE_TIMEOUT_MS = 40_000;

/** `expires` is the token's expiry in Unix seconds. Throws `unavailable` if the inbox cannot be woken yet. */
export async function keepAwake(deps: WakeDeps, owner: Caller, expires: number): Promise<void> {
  const records = bucketOf(deps, "records");
  const key = inboxKey(owner.uid);
  const retryIf = (error: CotalError): boolean => isConflict(error) || isUnreachable(error);
  await retry({ retryIf, delay: { baseMs: 20, capMs: 1000 }, timeoutMs: WAKE_TIMEOUT_MS }, async () => {
    const row = await records.read(key, InboxRow);
    // Whoever creates the row allows for every token that was issued before.
    if (row === undefined) return;
    const { value: inbox } = row;
    if (inbox.state === "awake" && inbox.usableUntil >= expires) return;
    if (inbox.state === "asleep") await Promise.all(INBOX_PARTS.map((part) => restore(deps, owner, part, inbox)));
    const awake: InboxRow = { v: 1, state: "awake", usableUntil: expires + SPARE_SECONDS };
    await records.put(key, awake, { ifRevision: row.revision });
    if (inbox.state === "asleep" || isIdle(inbox)) deps.onEvent({ kind: "woken" });
  });
}

async function restore(deps: WakeDeps, owner: Caller, part: InboxPart, inbox: SleepingInbox): Promise<void> {
  const { space, store, writer } = deps;
  const stream = await streamState(store, spaceNames(space)[part]);
  const { next, startSeq, createdAt } = validPosition(deps, inbox[part], inbox.sleptAt, stream);
  const isSingle = await usesOneReplica(deps);
  const saved: SavedPosition = { v: 1, next, startSeq, createdAt, readAt: stream.atMs, isSingle };
  await bucketOf(deps, "records").update(positionKey(owner, part), () => saved);
  const spec = consumerAt(space, owner, part, saved);
  await writer.effect(() => createConsumer(store, spec, originMetadata(saved)));
  // It may have existed already: an interrupted deletion leaves one at this position, and a frozen process at any.
  const found = await durableState(store, spec.stream, spec.name);
  if (found !== undefined && isAtPosition(found, next)) return;
  if (found !== undefined) {
    const cleaner = await deps.cleaner(owner);
    try {
      await deleteConsumer(cleaner.nc, spec.stream, spec.name);
    } finally {
      await cleaner.close();
    }
    deps.onEvent({ kind: "leftovers-removed" });
  }
  const message = `the inbox of ${dotForm(owner.principal)} has no consumer at its stored position (${spec.name})`;
  throw notExecuted(ErrorCode.Unavailable, message, "try again in a minute");
}

const isAtPosition = (found: DurableState, next: number): boolean =>
  ownStartSeq(found) <= next && found.deliveredSeq + 1 >= next;

/** A lost stream that the operator has replaced uses its sequences again. All its messages are then still to be read. */
function validPosition({ store }: InboxDeps, stored: InboxPosition, sleptAt: number, stream: StreamState) {
  const isReplaced =
    stream.messages === 0
      ? stream.lastSeq + 1 < stored.next
      : stream.firstSeq < stored.next && isLater(store, stream.firstTimeMs, sleptAt);
  return isReplaced ? { ...stored, next: 1, startSeq: 1 } : stored;
}
