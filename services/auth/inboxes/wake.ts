/**
 * Keeps an inbox awake for as long as a new token is valid, and first wakes it if it sleeps.
 *
 * Invariants
 * 1. A token that can read an inbox is handed out only after `keepAwake` has resolved for its expiry.
 * 2. The row becomes `awake` only once both consumers exist at the stored positions, and nobody can still delete them.
 * 3. A consumer is created at its position in one request, and is never moved. So a process that repeats this late
 *    cannot change a consumer that is being read.
 */
import { retry } from "../../../shared/core/async/retry.ts";
import {
  type DurableState,
  durableState,
  originMetadata,
  ownStartSeq,
} from "../../../shared/core/broker/consumers/durable-state.ts";
import { isConflict } from "../../../shared/core/broker/errors.ts";
import { bucketOf } from "../../../shared/core/broker/storage/bucket.ts";
import { isLater } from "../../../shared/core/broker/storage/rollback.ts";
import { type StreamState, createConsumer, streamState } from "../../../shared/core/broker/streams/ensure.ts";
import { type CotalError, ErrorCode, isUnreachable, notExecuted } from "../../../shared/core/contract/errors.ts";
import { spaceNames } from "../../../shared/core/contract/names.ts";
import { type Caller, dotForm } from "../../../shared/core/contract/principals.ts";
import { type InboxPosition, InboxRow, type SleepingInbox, inboxKey } from "../../../shared/identity/rows/inboxes.ts";
import { INBOX_PARTS, type InboxPart, inboxConsumer } from "../../../shared/messaging/server/inbox-state.ts";
import { type InboxDeps, brokerTimeMs } from "./dependencies.ts";

/** Added to a token's expiry, so that an actor's next tokens need no write. */
const SPARE_SECONDS = 60;
/**
 * How long after its credential has expired a request to delete a consumer may still take effect. It covers the
 * difference between the servers' clocks, and the 6 seconds in which a cluster drops the routes of a frozen server.
 */
export const LATE_DELETE_SECONDS = 10;
/** Long enough to wait for an interrupted deletion, and shorter than a client's timeout for the exchange. */
const WAKE_TIMEOUT_MS = 40_000;

/** `expires` is the token's expiry in Unix seconds. Throws `unavailable` if the inbox cannot be woken yet. */
export async function keepAwake(deps: InboxDeps, owner: Caller, expires: number): Promise<void> {
  const records = bucketOf(deps, "records");
  const key = inboxKey(owner.uid);
  const retryIf = (error: CotalError): boolean => isConflict(error) || isUnreachable(error);
  await retry({ retryIf, delay: { baseMs: 20, capMs: 1000 }, timeoutMs: WAKE_TIMEOUT_MS }, async () => {
    const row = await records.read(key, InboxRow);
    // Whoever creates the row allows for every token that was issued before.
    if (row === undefined) return;
    if (row.value.state === "awake" && row.value.usableUntil >= expires) return;
    if (row.value.state === "asleep") await createConsumers(deps, owner, row.value);
    const awake: InboxRow = { v: 1, state: "awake", usableUntil: expires + SPARE_SECONDS };
    await records.put(key, awake, { ifRevision: row.revision });
    if (row.value.state === "asleep") deps.onEvent({ kind: "woken" });
  });
}

async function createConsumers(deps: InboxDeps, owner: Caller, inbox: SleepingInbox): Promise<void> {
  const safeAtMs = (inbox.deletableUntil + LATE_DELETE_SECONDS) * 1000;
  if (inbox.deletableUntil > 0 && (await brokerTimeMs(deps)) < safeAtMs) throw notReady(owner, "is being put to sleep");
  await Promise.all(INBOX_PARTS.map((part) => createAtPosition(deps, owner, part, inbox)));
}

async function createAtPosition(deps: InboxDeps, owner: Caller, part: InboxPart, inbox: SleepingInbox): Promise<void> {
  const { space, store, writer } = deps;
  const position = validPosition(deps, inbox[part], inbox.sleptAt, await streamState(store, spaceNames(space)[part]));
  const spec = inboxConsumer(space, owner, part, position.next);
  await writer.effect(() => createConsumer(store, spec, originMetadata(position)));
  // It may have existed already: an interrupted deletion leaves one at this position, and a frozen process at any.
  const found = await durableState(store, spec.stream, spec.name);
  if (found === undefined || !isAtPosition(found, position))
    throw notReady(owner, `has a consumer at another position (${spec.name})`);
}

const isAtPosition = (found: DurableState, { next }: InboxPosition): boolean =>
  ownStartSeq(found) <= next && found.deliveredSeq + 1 >= next;

/** Whether the inbox has a consumer at a wrong position. It cannot wake until that consumer has been deleted. */
export async function hasMisplacedConsumer(deps: InboxDeps, owner: Caller, inbox: SleepingInbox): Promise<boolean> {
  for (const part of INBOX_PARTS) {
    const { stream, name } = inboxConsumer(deps.space, owner, part);
    const found = await durableState(deps.store, stream, name);
    if (found === undefined) continue;
    const position = validPosition(deps, inbox[part], inbox.sleptAt, await streamState(deps.store, stream));
    if (!isAtPosition(found, position)) return true;
  }
  return false;
}

/** A lost stream that the operator has replaced uses its sequences again. All its messages are then still to be read. */
function validPosition({ store }: InboxDeps, stored: InboxPosition, sleptAt: number, stream: StreamState) {
  const isReplaced =
    stream.messages === 0
      ? stream.lastSeq + 1 < stored.next
      : stream.firstSeq < stored.next && isLater(store, stream.firstTimeMs, sleptAt);
  return isReplaced ? { ...stored, next: 1, startSeq: 1 } : stored;
}

function notReady({ principal }: Caller, reason: string): CotalError {
  const next = "try again in a minute; if this lasts, check that an auth service is the primary";
  return notExecuted(ErrorCode.Unavailable, `the inbox of ${dotForm(principal)} ${reason}`, next);
}
