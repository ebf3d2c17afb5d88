/**
 * A chat session takes its permissions from its parent, the user's `cli` actor (§10). It stores a pin, a fingerprint of
 * the parent's grant at the session's start, and can connect only while that pin still matches.
 *
 * Invariant: two pins match only if the lifecycle, head revision and entire actor row are the same. A pin that stops
 * matching never matches again.
 */
import { type Row, readRow } from "../../../../shared/identity/server/store.ts";
import { canonicalDigest } from "../../../../shared/core/contract/canonical.ts";
import { ErrorCode, notExecuted } from "../../../../shared/core/contract/errors.ts";
import { dotForm, principal } from "../../../../shared/core/contract/principals.ts";
import type { ActorRow } from "../../../../shared/identity/rows/actors.ts";
import { CHAT_PARENT, type ChatParentPin } from "../../../../shared/identity/rows/chat-sessions.ts";
import { HeadRow, ledgerKey } from "../../../../shared/identity/rows/ledger.ts";
import { delegationViolation, readActor } from "../actor-reads.ts";
import type { ChatLedgerDeps } from "./dependencies.ts";

export type ChatParent = { readonly grant: ActorRow; readonly pin: ChatParentPin };

/** Returns the user's current grant and its pin, or `undefined` if the grant is not active. */
export async function readChatParent({ ledger }: ChatLedgerDeps, owner: string): Promise<ChatParent | undefined> {
  const who = principal(owner, CHAT_PARENT);
  const [row, head] = await Promise.all([
    readActor(ledger, who),
    readRow(ledger, "records", ledgerKey.head(who), HeadRow),
  ]);
  if (row?.value.state !== "active" || row.value.kind !== "interactive") return undefined;
  if (!isCurrent(head, row.value)) return undefined;
  const { lifecycleUid } = row.value;
  const pin = {
    actor: CHAT_PARENT,
    lifecycleUid,
    headRevision: head.revision,
    rowDigest: canonicalDigest(row.value),
  } as const;
  return { grant: row.value, pin };
}

/** The first sign-in must have finished: it writes `currentCredentialId` to the head, which would change the pin. */
function isCurrent(head: Row<HeadRow> | undefined, { owner, actor, lifecycleUid }: ActorRow): head is Row<HeadRow> {
  return (
    head?.value.state === "active" &&
    head.value.owner === owner &&
    head.value.actor === actor &&
    head.value.lifecycleUid === lifecycleUid &&
    head.value.currentCredentialId !== undefined
  );
}

export function samePin(pin: ChatParentPin, other: ChatParentPin | undefined): boolean {
  return (
    pin.lifecycleUid === other?.lifecycleUid &&
    pin.headRevision === other.headRevision &&
    pin.rowDigest === other.rowDigest
  );
}

/** Like `readChatParent`, but throws if the user may not open a session. */
export async function requireChatParent(deps: ChatLedgerDeps, owner: string): Promise<ChatParent> {
  const found = await readChatParent(deps, owner);
  const who = principal(owner, CHAT_PARENT);
  if (found === undefined) {
    throw notExecuted(
      ErrorCode.PermissionDenied,
      `cannot open a chat session: ${dotForm(who)} has not signed in or is no longer granted`,
      `sign in as ${CHAT_PARENT} once: cotal whoami`,
    );
  }
  const violation = await delegationViolation(deps.ledger, found.grant);
  if (violation === undefined) return found;
  throw notExecuted(
    ErrorCode.PermissionDenied,
    `${dotForm(who)} may not open a chat session: ${violation}`,
    "ask the operator for a narrower grant: cotal actor narrow",
  );
}
