/**
 * Limits the number of concurrent chat sessions per owner (§10).
 *
 * Invariants
 * 1. Each session takes one slot in its owner's row, under the hash of its secret, so a retried open reuses the slot.
 * 2. A slot is released once, after the session's lifecycle is retired (`retire.ts`).
 */
import { type Row, readRow } from "../../../../shared/identity/server/store.ts";
import { ErrorCode, notExecuted } from "../../../../shared/core/contract/errors.ts";
import {
  type ChatHolderRow,
  ChatOwnerRow,
  MAX_CHAT_SLOTS,
  chatKey,
} from "../../../../shared/identity/rows/chat-sessions.ts";
import { retryLedgerConflicts } from "../dependencies.ts";
import type { ChatDeps, ChatHolderKey, ChatLedgerDeps } from "./dependencies.ts";

type QuotaDeps = Pick<ChatDeps, "ledger" | "random" | "slotsPerOwner">;

async function readSlots({ ledger }: ChatLedgerDeps, owner: string): Promise<Row<ChatOwnerRow> | undefined> {
  const key = chatKey.owner(owner);
  const found = await readRow(ledger, "auth", key, ChatOwnerRow);
  if (found === undefined || found.value.owner === owner) return found;
  throw notExecuted(ErrorCode.FailedPrecondition, `the ledger row ${key} names another owner`, "restore the space");
}

/** Throws `resource-exhausted` if other sessions hold every slot. Called before any write. */
export async function assertSlotAvailable(deps: QuotaDeps, holderKey: ChatHolderKey): Promise<void> {
  const found = await readSlots(deps, holderKey.owner);
  if (!holdsSlot(found?.value, holderKey)) assertBelowLimit(deps, found?.value);
}

export async function takeSlot(deps: QuotaDeps, holder: ChatHolderRow): Promise<void> {
  const { owner, holderHash, lifecycleUid } = holder;
  await retryLedgerConflicts(deps, async () => {
    const found = await readSlots(deps, owner);
    if (holdsSlot(found?.value, holder)) return;
    assertBelowLimit(deps, found?.value);
    const slots = [...(found?.value.slots ?? []), { holderHash, lifecycleUid }];
    const row: ChatOwnerRow = { v: 1, owner, slots };
    if (found === undefined) await deps.ledger.create("auth", chatKey.owner(owner), row);
    else await deps.ledger.cas("auth", chatKey.owner(owner), row, found.revision);
  });
}

/** Idempotent. */
export async function releaseSlot(deps: Pick<ChatDeps, "ledger" | "random">, holder: ChatHolderRow): Promise<void> {
  await retryLedgerConflicts(deps, async () => {
    const found = await readSlots(deps, holder.owner);
    if (found === undefined || !holdsSlot(found.value, holder)) return;
    const slots = found.value.slots.filter(({ holderHash }) => holderHash !== holder.holderHash);
    await deps.ledger.cas("auth", chatKey.owner(holder.owner), { ...found.value, slots }, found.revision);
  });
}

function holdsSlot(row: ChatOwnerRow | undefined, { holderHash }: ChatHolderKey): boolean {
  return row?.slots.some((slot) => slot.holderHash === holderHash) === true;
}

function assertBelowLimit({ slotsPerOwner }: QuotaDeps, row: ChatOwnerRow | undefined): void {
  const limit = Math.min(slotsPerOwner, MAX_CHAT_SLOTS);
  const taken = row?.slots.length ?? 0;
  if (taken < limit) return;
  throw notExecuted(
    ErrorCode.ResourceExhausted,
    `this user already has ${taken} chat sessions; the limit is ${limit}`,
    "retire a session; its slot is released once its connections have closed",
  );
}
