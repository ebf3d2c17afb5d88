/**
 * Checks that an actor may connect to a session that an endpoint opened for it (the `session-caller` view; §10,
 * §13.6). The session has a row in the `sessions` bucket. The endpoint gives the actor (the holder) a signed "session
 * grant". What the actor presents must match the stored row.
 */
import { readRow } from "../../../shared/identity/server/store.ts";
import { ErrorCode } from "../../../shared/core/contract/errors.ts";
import { SessionRow } from "../../../shared/delegation/rows.ts";
import { mayServeSession } from "./session-hosts.ts";
import type { AuthorityDeps } from "./dependencies.ts";
import { sessionKey } from "../../../shared/identity/rows/sources.ts";

/** The session that the actor asks for. `epoch` is that of the instance that serves it. */
export type SessionClaim = {
  readonly endpoint: string;
  readonly sessionId: string;
  readonly epoch: number;
};

type Holder = { readonly owner: string; readonly actor: string; readonly lifecycleUid: string };

/** The token exchange compares the session grant's signature. The callout compares the expiry stored in the bearer. */
export type SessionProof = { readonly grantSig: string } | { readonly exp: number };

export type SessionGrantCheck =
  | { readonly ok: true; readonly exp: number }
  | { readonly ok: false; readonly code: ErrorCode; readonly reason: string };

export async function checkSessionGrant(
  deps: Pick<AuthorityDeps, "ledger" | "isReservedOwner" | "now">,
  holder: Holder,
  { endpoint, sessionId, epoch }: SessionClaim,
  proof: SessionProof,
): Promise<SessionGrantCheck> {
  const row = (await readRow(deps.ledger, "sessions", sessionKey(sessionId), SessionRow))?.value;
  const nowSeconds = Math.floor(deps.now() / 1000);
  const { Expired, PermissionDenied, FailedPrecondition } = ErrorCode;
  if (row?.sessionId !== sessionId) return reject(PermissionDenied, "there is no such session");
  if (row.state !== "active") return reject(Expired, `the session is ${row.state}`);
  const mismatch =
    "grantSig" in proof
      ? proof.grantSig === row.grantSig
        ? undefined
        : "the session was created by another grant"
      : proof.exp === row.exp
        ? undefined
        : "the session's expiry does not match the bearer";
  if (mismatch !== undefined) return reject(PermissionDenied, mismatch);
  const { owner, actor, lifecycleUid } = row.holder;
  if (owner !== holder.owner || actor !== holder.actor || lifecycleUid !== holder.lifecycleUid) {
    return reject(PermissionDenied, "the session belongs to another holder");
  }
  if (row.endpoint !== endpoint || row.serving.epoch !== epoch) {
    return reject(PermissionDenied, "the session is served by another endpoint or epoch");
  }
  if (row.exp <= nowSeconds) return reject(Expired, "the session has expired");
  if (!(await mayServeSession(deps, holder.owner, { endpoint, ...row.serving }))) {
    return reject(FailedPrecondition, "the instance that serves the session has restarted or is no longer registered");
  }
  return { ok: true, exp: row.exp };
}

const reject = (code: ErrorCode, reason: string): SessionGrantCheck => ({ ok: false, code, reason });
