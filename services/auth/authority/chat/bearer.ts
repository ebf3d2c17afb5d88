/**
 * Issues a bearer for a chat session to the holder of its secret (§10).
 *
 * Invariants
 * 1. The session's rows, the user's own grant, the lifecycle head and root credential are checked before and after
 *    signing (`check-chat.ts`, `../check.ts`).
 * 2. The bearer expires with the ID token, the session or the root credential, or after 900 s, whichever is first.
 */
import { rootCredentialId } from "../../../../shared/identity/server/credentials/root.ts";
import { readRow } from "../../../../shared/identity/server/store.ts";
import { type CotalError, ErrorCode, notExecuted } from "../../../../shared/core/contract/errors.ts";
import type { ChatHolderRow } from "../../../../shared/identity/rows/chat-sessions.ts";
import { HeadRow, ledgerKey } from "../../../../shared/identity/rows/ledger.ts";
import { type BearerSigner, MAX_BEARER_SECONDS, signBearer } from "../../../../shared/identity/keys/bearer.ts";
import { base64url } from "../../../../shared/core/keys/nats-jwt.ts";
import type { Authority, AuthRejection } from "../authority-type.ts";
import { type ChatDeps, principalOf } from "./dependencies.ts";
import { limitLifetime } from "../../../../shared/core/keys/lifetimes.ts";

export type ChatSigner = {
  readonly authority: Pick<Authority, "check">;
  readonly bearer: { readonly issuer: string; readonly audience: string; readonly signer: BearerSigner };
};

/** Contains a secret. Do not log it. */
export type ChatBearer = { readonly bearer: string; readonly expires: number };

type BearerDeps = Pick<ChatDeps, "ledger" | "now" | "random">;

/** `idTokenExpires` is the expiry of the caller's ID token, in Unix seconds. */
export async function chatBearer(
  { ledger, now, random }: BearerDeps,
  { authority, bearer }: ChatSigner,
  holder: ChatHolderRow,
  idTokenExpires: number,
): Promise<ChatBearer> {
  const { lifecycleUid, exp } = holder;
  const who = principalOf(holder);
  const head = await readRow(ledger, "records", ledgerKey.head(who), HeadRow);
  const credentialId = head?.value.currentCredentialId ?? rootCredentialId(lifecycleUid, 1);
  // `act` is the JWT claim that identifies the actor.
  const act = { ...who, lifecycleUid, credentialId };
  const checked = await authority.check(act);
  if (!checked.ok) throw denied(checked);
  const iat = Math.floor(now() / 1000);
  const expires = Math.min(iat + limitLifetime(MAX_BEARER_SECONDS), idTokenExpires, exp, checked.rootExpires);
  if (expires <= iat) {
    throw notExecuted(ErrorCode.Expired, "the ID token has expired", "sign in again: cotal login");
  }
  const signed = signBearer(
    {
      iss: bearer.issuer,
      aud: bearer.audience,
      iat,
      exp: expires,
      jti: base64url(random(16)),
      act: { ...act, name: checked.actor.name },
    },
    bearer.signer,
  );
  const rechecked = await authority.check(act);
  if (!rechecked.ok) throw denied(rechecked);
  return { bearer: signed, expires };
}

function denied({ code, reason }: AuthRejection): CotalError {
  return notExecuted(code, reason, "open a new chat session");
}
