/**
 * The checks that `../check.ts` adds when a bearer belongs to a chat session (§10).
 *
 * Invariant: the check passes only if the session is active, unexpired and has the bearer's lifecycle, its holder row
 * is active, the user's own grant is unchanged since it was opened, and the bearer has no view or scope.
 */
import type { Row } from "../../../../shared/identity/server/store.ts";
import { type CotalError, notExecuted } from "../../../../shared/core/contract/errors.ts";
import { ErrorCode } from "../../../../shared/core/contract/errors.ts";
import type { ActorRow } from "../../../../shared/identity/rows/actors.ts";
import type { BearerAct } from "../authority-type.ts";
import type { AuthorityDeps } from "../dependencies.ts";
import { readChatParent, samePin } from "./parent.ts";
import { actorOf, readHolder, readSession, sessionName } from "./dependencies.ts";

/** The claims that every bearer has. Any other claim belongs to a view or scope. */
const IDENTITY_CLAIMS: ReadonlySet<string> = new Set(["owner", "actor", "lifecycleUid", "credentialId", "name"]);

/**
 * Returns the session as an actor row, or `undefined` if it does not exist. Throws if it may not connect. `act` holds
 * the verified bearer's identity claims.
 */
export async function readChatGrant(
  deps: Pick<AuthorityDeps, "ledger" | "now">,
  act: BearerAct,
): Promise<Row<ActorRow> | undefined> {
  const extraClaim = Object.entries(act).find(([claim, value]) => !IDENTITY_CLAIMS.has(claim) && value !== undefined);
  if (extraClaim !== undefined)
    throw denied(act, `its bearer has the claim ${extraClaim[0]}, but chat sessions cannot have a view or scope`);
  const [found, parent] = await Promise.all([readSession(deps, act.lifecycleUid), readChatParent(deps, act.owner)]);
  if (found === undefined) return undefined;
  const { value: session, revision } = found;
  if (session.owner !== act.owner || session.actor !== act.actor)
    throw denied(act, "its lifecycle belongs to another session");
  if (session.state !== "active") throw denied(act, `its row is ${session.state}`);
  if (session.exp * 1000 <= deps.now()) {
    throw notExecuted(ErrorCode.Expired, `${sessionName(act)} has expired`, "open a new chat session");
  }
  const holder = await readHolder(deps, session);
  if (holder?.value.state !== "active" || holder.value.lifecycleUid !== session.lifecycleUid) {
    throw denied(act, `its holder row is ${holder?.value.state ?? "missing"}`);
  }
  // The parent is the user's `cli` actor, and a pin is a fingerprint of its grant.
  if (!samePin(session.parent, parent?.pin)) throw denied(act, "the grant it was opened under has changed");
  return { value: actorOf(session), revision };
}

function denied(act: BearerAct, reason: string): CotalError {
  return notExecuted(
    ErrorCode.PermissionDenied,
    `${sessionName(act)} may not connect: ${reason}`,
    "open a new chat session",
  );
}
