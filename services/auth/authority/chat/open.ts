/**
 * Opens a chat session (§10). The client identifies it by the hash of a secret (the holder hash). The holder row tracks
 * progress, and the session row stores the permissions, which come from the user's own grant (the parent).
 *
 * After checking the parent grant, permissions, JWT size and quota, it writes in this order: holder `reserved`, quota
 * slot, holder `provisioning`, session `pending`, lifecycle and root credential, session `active`, holder `active`.
 *
 * Invariants
 * 1. Every step is a create or compare-and-set that a retry skips if done, so retrying with the same holder hash after
 *    a crash yields the same session.
 * 2. The actor, UID and expiry are fixed when the holder row is created. A retry with different arguments is rejected,
 *    and a retired hash can never be reused.
 * 3. A request rejected before the holder row is created writes nothing.
 */
import { keepStart } from "../../../../shared/core/contract/shorten.ts";
import { type Row, createOrRead } from "../../../../shared/identity/server/store.ts";
import { canonicalDigest } from "../../../../shared/core/contract/canonical.ts";
import { CotalError, ErrorCode, Outcome, badRequest, notExecuted } from "../../../../shared/core/contract/errors.ts";
import { MAX_NAME_LENGTH } from "../../../../shared/core/contract/grammar.ts";
import { generateLifecycleUid, encodeToken, checkName } from "../../../../shared/core/contract/principals.ts";
import {
  type ChatHolderRow,
  type ChatSession,
  ChatSessionRow,
  chatKey,
} from "../../../../shared/identity/rows/chat-sessions.ts";
import { excessPermission, normalisePermissions } from "../envelope.ts";
import { assertPrimary, retryLedgerConflicts } from "../dependencies.ts";
import { activateSession } from "./lifecycle.ts";
import { type ChatParent, requireChatParent, samePin } from "./parent.ts";
import {
  type ChatDeps,
  MAX_SESSION_SECONDS,
  actorOf,
  advanceHolder,
  retireHolder,
  moveSession,
  readHolder,
  readSession,
} from "./dependencies.ts";
import { assertSlotAvailable, takeSlot } from "./quota.ts";
import { releaseSlotIfRetired } from "./retire.ts";
import type { OpenChatInput } from "../remote-primary.ts";

/** If this throws with the outcome `unknown`, retry with the same holder hash. */
export async function openChat(deps: ChatDeps, request: OpenChatInput): Promise<ChatSession> {
  const progress = { wrote: false };
  try {
    return await retryLedgerConflicts(deps, () => openOnce(deps, request, progress));
  } catch (error) {
    throw progress.wrote ? withUnknownOutcome(error) : error;
  }
}

/** Errors that a retry cannot fix, regardless of what was already written. */
const FINAL_CODES: ReadonlySet<ErrorCode> = new Set([
  ErrorCode.PermissionDenied,
  ErrorCode.FailedPrecondition,
  ErrorCode.ResourceExhausted,
  ErrorCode.Expired,
]);

function withUnknownOutcome(error: unknown): unknown {
  if (!(error instanceof CotalError) || FINAL_CODES.has(error.code)) return error;
  const { code, message, details } = error;
  const next = "retry with the same holder hash to resume";
  return new CotalError(code, message, { outcome: Outcome.Unknown, next, details, cause: error });
}

async function openOnce(deps: ChatDeps, request: OpenChatInput, progress: { wrote: boolean }): Promise<ChatSession> {
  await assertPrimary(deps);
  const requestDigest = digestOfRequest(request);
  const found = await readHolder(deps, request);
  if (found !== undefined) assertResumable(deps, found.value, requestDigest);
  const parent = await requireChatParent(deps, request.owner);
  const holder = found ?? (await reserve(deps, request, requestDigest, parent, progress));
  progress.wrote = true;
  const existing = await readSession(deps, holder.value.lifecycleUid);
  if (existing !== undefined) assertParentUnchanged(holder.value, existing.value, parent);
  if (holder.value.state === "active" && existing !== undefined) return existing.value;
  const provisioning = holder.value.state === "reserved" ? await provision(deps, holder) : holder;
  const session = existing ?? (await createPendingSession(deps, request, provisioning.value, parent));
  await activateSession(deps, session.value);
  if (session.value.state === "pending") await moveSession(deps, session, "active");
  await advanceHolder(deps, provisioning, "active");
  return { ...session.value, state: "active" };
}

function digestOfRequest(request: OpenChatInput): string {
  const { owner, holderHash, name = null, allowSubscribe = null, allowPublish = null, lifeSeconds = null } = request;
  return canonicalDigest({ owner, holderHash, name, allowSubscribe, allowPublish, lifeSeconds });
}

function assertResumable({ now }: ChatDeps, holder: ChatHolderRow, requestDigest: string): void {
  const next = "generate a new holder secret and open a session with it";
  if (holder.state === "retired") {
    throw notExecuted(ErrorCode.FailedPrecondition, "the session for this holder hash was retired", next);
  }
  if (holder.requestDigest !== requestDigest) {
    throw notExecuted(
      ErrorCode.AlreadyExists,
      "this holder hash already opened a session with different arguments",
      next,
    );
  }
  if (holder.exp * 1000 <= now()) {
    throw notExecuted(ErrorCode.Expired, "the session for this holder hash has expired", next);
  }
}

/** Compares the pin, a fingerprint of the user's grant, with the one stored when the session was opened. */
function assertParentUnchanged(holder: ChatHolderRow, session: ChatSession, parent: ChatParent): void {
  if (session.state !== "retired" && samePin(session.parent, parent.pin)) return;
  throw new CotalError(ErrorCode.PermissionDenied, "the grant that this session was opened under has changed", {
    outcome: holder.state === "active" ? Outcome.Executed : Outcome.NotExecuted,
    next: "retire it and open a new one",
  });
}

/** Creates the holder row, which fixes the session's actor, UID and expiry. */
async function reserve(
  deps: ChatDeps,
  request: OpenChatInput,
  requestDigest: string,
  parent: ChatParent,
  progress: { wrote: boolean },
): Promise<Row<ChatHolderRow>> {
  const { owner, holderHash, lifeSeconds = MAX_SESSION_SECONDS } = request;
  if (lifeSeconds > MAX_SESSION_SECONDS) {
    throw badRequest(
      "a chat session can last at most 8 hours",
      "request a shorter lifetime, and open another session when it expires",
    );
  }
  const at = deps.now();
  const value: ChatHolderRow = {
    v: 1,
    state: "reserved",
    owner,
    holderHash,
    actor: `chat_${encodeToken(deps.random(17), 26)}`,
    lifecycleUid: generateLifecycleUid(deps.random),
    requestDigest,
    exp: Math.floor(at / 1000) + lifeSeconds,
    at,
  };
  await deps.assertPermissionsFitJwt(actorOf(sessionOf(request, value, parent)));
  await assertSlotAvailable(deps, request);
  progress.wrote = true;
  return { value, revision: await deps.ledger.create("auth", chatKey.holder(value), value) };
}

/** Takes a quota slot, which activation requires. If none is free, starts retiring the holder row (`fenced`). */
async function provision(deps: ChatDeps, holder: Row<ChatHolderRow>): Promise<Row<ChatHolderRow>> {
  try {
    await takeSlot(deps, holder.value);
  } catch (error) {
    const isFull = error instanceof CotalError && error.code === ErrorCode.ResourceExhausted;
    if (isFull) await retireHolder(deps, holder, "fenced");
    throw error;
  }
  try {
    return await advanceHolder(deps, holder, "provisioning");
  } catch (error) {
    // A concurrent retirement may have missed the slot that was just taken.
    await releaseSlotIfRetired(deps, holder.value);
    throw error;
  }
}

async function createPendingSession(
  deps: ChatDeps,
  request: OpenChatInput,
  holder: ChatHolderRow,
  parent: ChatParent,
): Promise<Row<ChatSession>> {
  const key = chatKey.session(holder.lifecycleUid);
  const session = sessionOf(request, holder, parent);
  const { value, revision } = await createOrRead(deps.ledger, "auth", key, ChatSessionRow, session);
  if (value.state === "pending" || value.state === "active") return { value, revision };
  throw notExecuted(
    ErrorCode.FailedPrecondition,
    "the session was retired while it was being opened",
    "open a new one",
  );
}

/** Builds the session row. Throws if it has permissions that the parent lacks (§9). */
function sessionOf(request: OpenChatInput, holder: ChatHolderRow, { grant, pin }: ChatParent): ChatSession {
  const { owner, holderHash, actor, lifecycleUid, exp, at } = holder;
  const { allowSubscribe, allowPublish } = normalisePermissions({
    allowSubscribe: request.allowSubscribe ?? grant.allowSubscribe,
    allowPublish: request.allowPublish ?? grant.allowPublish,
    capabilities: [],
  });
  const excess = excessPermission(grant, { allowSubscribe, allowPublish, capabilities: [] });
  if (excess !== undefined) {
    throw notExecuted(
      ErrorCode.PermissionDenied,
      `the session would exceed the grant of ${pin.actor}: ${excess}`,
      "request only channels that the grant allows",
    );
  }
  const name = request.name === undefined ? defaultName(grant.name) : checkName(request.name);
  return {
    v: 1,
    state: "pending",
    owner,
    actor,
    lifecycleUid,
    holderHash,
    name,
    allowSubscribe,
    allowPublish,
    parent: pin,
    exp,
    at,
  };
}

/** The name must differ from the user's, because an ambiguous mention reaches nobody. */
function defaultName(name: string): string {
  const suffix = " (chat)";
  const maxLength = MAX_NAME_LENGTH - suffix.length;
  return `${keepStart(name, maxLength)}${suffix}`;
}
