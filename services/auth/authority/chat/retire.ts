/**
 * Retires a chat session in three stages (§10). The `end` field of its holder row stores the last one reached:
 * - `fenced`: the session can no longer be used
 * - `settled`: its session row and lifecycle are retired, and its slot in the owner's session quota is free
 * - `compacted`: a day after expiry, cleanup has run again and the session row is reduced to a tombstone
 *
 * Invariants
 * 1. Once fenced, a session cannot connect, and a request that is still opening it fails.
 * 2. The slot is released only after the lifecycle's gate and head are retired.
 * 3. Every step is idempotent, so the work can be resumed after a crash.
 * 4. Only the primary goes beyond `fenced`. Other auth processes leave the rest to its sweep (`sweep.ts`).
 */
import type { Row } from "../../../../shared/identity/server/store.ts";
import { CotalError, ErrorCode, notExecuted } from "../../../../shared/core/contract/errors.ts";
import type { ChatHolderRow } from "../../../../shared/identity/rows/chat-sessions.ts";
import { narrowAcl } from "../acl.ts";
import { activationRequestFor } from "../activation.ts";
import { retryLedgerConflicts } from "../dependencies.ts";
import { startActorRetirement, activateForRetirement, finishActorRetirement } from "../retire.ts";
import {
  type ChatDeps,
  type ChatHolderKey,
  actorOf,
  retireHolder,
  moveSession,
  principalOf,
  readHolder,
  readSession,
} from "./dependencies.ts";
import { releaseSlot } from "./quota.ts";

export type RetiredChat = {
  readonly holder: ChatHolderRow;
  /** Why the slot is still in use. Absent once it is released. */
  readonly remains?: string;
};

/** Retires a session at its user's request. Throws `not-found` if no session has this secret. */
export async function retireChat(deps: ChatDeps, holderKey: ChatHolderKey): Promise<RetiredChat> {
  const fenced = await retryLedgerConflicts(deps, async () => {
    const found = await readHolder(deps, holderKey);
    if (found === undefined) throw sessionNotFound();
    return fence(deps, found);
  });
  return settleFenced(deps, fenced);
}

const sessionNotFound = (): CotalError =>
  notExecuted(ErrorCode.NotFound, "no chat session was opened with this secret", "nothing is left to retire");

/** Blocks further use of the session. Throws `conflict` if the row changed after it was read. */
export async function fence(deps: ChatDeps, holder: Row<ChatHolderRow>): Promise<Row<ChatHolderRow>> {
  return holder.value.state === "retired" ? holder : retireHolder(deps, holder, "fenced");
}

/** Runs the steps after fencing. Unfinished work is reported in `remains` and left to the sweep. */
export async function settleFenced(deps: ChatDeps, holder: Row<ChatHolderRow>): Promise<RetiredChat> {
  if (holder.value.state === "retired" && holder.value.end !== "fenced") return { holder: holder.value };
  if (!deps.isPrimary()) {
    return { holder: holder.value, remains: "the primary auth process will finish retiring it" };
  }
  try {
    await retireLifecycle(deps, holder.value);
    await releaseSlot(deps, holder.value);
    return { holder: await markSettled(deps, holder.value) };
  } catch (error) {
    if (!(error instanceof CotalError)) throw error;
    const { message, next } = error;
    return { holder: holder.value, remains: next === undefined ? message : `${message}; ${next}` };
  }
}

/** Releases a quota slot that an open request took while a concurrent retirement may have missed it. */
export async function releaseSlotIfRetired(deps: ChatDeps, holderKey: ChatHolderKey): Promise<void> {
  const found = await readHolder(deps, holderKey);
  if (found?.value.state !== "retired") return;
  const { holder } = await settleFenced(deps, found);
  if (holder.state === "retired" && holder.end !== "fenced") await releaseSlot(deps, holder);
}

/** Safe to call concurrently: only one caller writes. */
async function markSettled(deps: ChatDeps, holderKey: ChatHolderKey): Promise<ChatHolderRow> {
  return retryLedgerConflicts(deps, async () => {
    const found = await readHolder(deps, holderKey);
    if (found === undefined) throw sessionNotFound();
    const isDone = found.value.state === "retired" && found.value.end !== "fenced";
    return isDone ? found.value : (await retireHolder(deps, found, "settled")).value;
  });
}

async function retireLifecycle(deps: ChatDeps, holder: ChatHolderRow): Promise<void> {
  const { lifecycleUid: uid } = holder;
  const who = principalOf(holder);
  await retryLedgerConflicts(deps, async () => {
    const session = await readSession(deps, uid);
    if (session === undefined || session.value.state === "retired") return;
    // As on revocation, stop delivering the session's stored messages.
    await narrowAcl(deps, { ...actorOf(session.value), allowSubscribe: [] }, uid);
    await moveSession(deps, session, "retired");
  });
  // Retirement needs a head, which a session that never finished opening may lack. This creates it if necessary.
  await retryLedgerConflicts(deps, () => activateForRetirement(deps, activationRequestFor(deps, "chat", who, uid)));
  await startActorRetirement(deps, who, uid);
  await finishActorRetirement(deps, who, uid);
}

/** Runs a day after expiry. Repeats the cleanup in case a delayed open left something behind. */
export async function compactChat(deps: ChatDeps, holder: Row<ChatHolderRow>): Promise<void> {
  const { lifecycleUid: uid } = holder.value;
  await deps.removeResources(principalOf(holder.value), uid);
  await releaseSlot(deps, holder.value);
  await retryLedgerConflicts(deps, async () => {
    const session = await readSession(deps, uid);
    if (session === undefined) return;
    if (session.value.state === "retired") return moveSession(deps, session, "compacted");
    await moveSession(deps, session, "retired");
    const retired = await readSession(deps, uid);
    if (retired !== undefined) await moveSession(deps, retired, "compacted");
  });
  await retireHolder(deps, holder, "compacted");
}
