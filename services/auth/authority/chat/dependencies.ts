/**
 * Dependencies, reads and state transitions for chat sessions (§10). Each session has a holder row, keyed by the hash
 * of its secret, and a session row, keyed by its lifecycle UID.
 */
import { type Row, corrupt } from "../../../../shared/identity/server/store.ts";
import { readRow } from "../../../../shared/identity/server/store.ts";
import { CotalError, ErrorCode } from "../../../../shared/core/contract/errors.ts";
import { type Principal, dotForm, principal } from "../../../../shared/core/contract/principals.ts";
import type { ActorRow } from "../../../../shared/identity/rows/actors.ts";
import {
  type ChatEnd,
  ChatHolderRow,
  type ChatSession,
  ChatSessionRow,
  END_EDGES,
  HOLDER_EDGES,
  SESSION_EDGES,
  chatKey,
  mayMove,
} from "../../../../shared/identity/rows/chat-sessions.ts";
import type { LedgerPage, AuthorityDeps } from "../dependencies.ts";

export type ChatDeps = AuthorityDeps & {
  /** Maximum concurrent sessions per owner. */
  readonly slotsPerOwner: number;
  /** Reads a page of holder rows in order of last change. */
  readonly holderPage: (fromSeq: number, limit: number) => Promise<LedgerPage>;
};

export type ChatLedgerDeps = Pick<AuthorityDeps, "ledger">;

export const MAX_SESSION_SECONDS = 8 * 3600;

/** Identifies a session by its owner and the hash of its secret. */
export type ChatHolderKey = Pick<ChatHolderRow, "owner" | "holderHash">;

export const principalOf = ({ owner, actor }: Principal): Principal => principal(owner, actor);

export async function readHolder(
  { ledger }: ChatLedgerDeps,
  holderKey: ChatHolderKey,
): Promise<Row<ChatHolderRow> | undefined> {
  const key = chatKey.holder(holderKey);
  const found = await readRow(ledger, "auth", key, ChatHolderRow);
  if (found === undefined || chatKey.holder(found.value) === key) return found;
  throw keyMismatch(key);
}

/** Returns `undefined` if the session is missing or compacted (reduced to a tombstone). */
export async function readSession({ ledger }: ChatLedgerDeps, uid: string): Promise<Row<ChatSession> | undefined> {
  const key = chatKey.session(uid);
  const found = await readRow(ledger, "auth", key, ChatSessionRow);
  if (found === undefined) return undefined;
  const { value, revision } = found;
  if (value.lifecycleUid !== uid) throw keyMismatch(key);
  return value.state === "compacted" ? undefined : { value, revision };
}

function keyMismatch(key: string): CotalError {
  return corrupt(key, "does not match its key");
}

export async function advanceHolder(
  { ledger, now }: Pick<ChatDeps, "ledger" | "now">,
  { value, revision }: Row<ChatHolderRow>,
  state: "provisioning" | "active",
): Promise<Row<ChatHolderRow>> {
  if (value.state === "retired" || !mayMove(HOLDER_EDGES, value.state, state)) throw invalidTransition();
  const next: ChatHolderRow = { ...value, state, at: now() };
  return { value: next, revision: await ledger.cas("auth", chatKey.holder(value), next, revision) };
}

/** Records a stage of retirement: `fenced` (cannot connect), `settled` (cleaned up) or `compacted` (final). */
export async function retireHolder(
  { ledger, now }: Pick<ChatDeps, "ledger" | "now">,
  { value, revision }: Row<ChatHolderRow>,
  end: ChatEnd,
): Promise<Row<ChatHolderRow>> {
  const isLive = value.state !== "retired";
  if (isLive && !mayMove(HOLDER_EDGES, value.state, "retired")) throw invalidTransition();
  if (!mayMove(END_EDGES, isLive ? "absent" : value.end, end)) throw invalidTransition();
  const next: ChatHolderRow = { ...value, state: "retired", end, at: now() };
  return { value: next, revision: await ledger.cas("auth", chatKey.holder(value), next, revision) };
}

export async function moveSession(
  { ledger, now }: Pick<ChatDeps, "ledger" | "now">,
  { value, revision }: Row<ChatSession>,
  state: "active" | "retired" | "compacted",
): Promise<void> {
  if (!mayMove(SESSION_EDGES, value.state, state)) throw invalidTransition();
  const { lifecycleUid } = value;
  const next: ChatSessionRow =
    state === "compacted" ? { v: 1, state, lifecycleUid, at: now() } : { ...value, state, at: now() };
  await ledger.cas("auth", chatKey.session(lifecycleUid), next, revision);
}

function invalidTransition(): CotalError {
  return new CotalError(ErrorCode.Internal, "invalid state transition");
}

/** Represents a session as a child actor with channel permissions but no role or capabilities. */
export function actorOf(session: ChatSession): ActorRow {
  const { owner, actor, lifecycleUid, name, allowSubscribe, allowPublish, parent, at } = session;
  return {
    v: 1,
    owner,
    actor,
    lifecycleUid,
    state: "active",
    kind: "interactive",
    name,
    allowSubscribe,
    allowPublish,
    capabilities: [],
    parent: { owner, actor: parent.actor, lifecycleUid: parent.lifecycleUid },
    at,
  };
}

export const sessionName = (row: Principal): string => `the chat session ${dotForm(row)}`;
