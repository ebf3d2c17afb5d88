/**
 * The step of opening a chat session that creates its lifecycle, consumers, ACL row and root credential (§13.1).
 *
 * Invariants
 * 1. The operation ID comes from the lifecycle UID, so a retry or a clean-up resumes the same activation.
 * 2. The root credential expires with the session, so no JWT outlives the session.
 * 3. A session can be retired while this runs. Retirement marks the session's holder row first, so that row is reread
 *    just before the gate opens. If it is marked, activation stops. If it is marked later, the lifecycle already
 *    exists, and the retirement finds and ends it.
 */
import { activate } from "../../../../shared/identity/server/lifecycle/activation.ts";
import { recordRootCredential } from "../../../../shared/identity/server/credentials/record.ts";
import { rootCredentialId } from "../../../../shared/identity/server/credentials/root.ts";
import { createOrRead } from "../../../../shared/identity/server/store.ts";
import { ErrorCode, notExecuted } from "../../../../shared/core/contract/errors.ts";
import type { ChatSession } from "../../../../shared/identity/rows/chat-sessions.ts";
import { AclRow, ledgerKey } from "../../../../shared/identity/rows/ledger.ts";
import { aclOf } from "../acl.ts";
import { activationRequestFor } from "../activation.ts";
import type { AuthorityDeps } from "../dependencies.ts";
import { actorOf, principalOf, readHolder, sessionName } from "./dependencies.ts";

/** Chat sessions are never taken over, so they stay in the first epoch. */
const EPOCH = 1;

/** Writes everything that must be durable before a bearer is issued. Idempotent. */
export async function activateSession(deps: AuthorityDeps, session: ChatSession): Promise<void> {
  const { lifecycleUid: uid, exp } = session;
  const who = principalOf(session);
  const credentialId = rootCredentialId(uid, EPOCH);
  await activate(deps.ledger, activationRequestFor(deps, "chat", who, uid), async () => {
    await deps.makeDurables(who, uid, undefined);
    const acl = aclOf(actorOf(session), credentialId, deps.now());
    await createOrRead(deps.ledger, "acl", ledgerKey.acl(who, uid), AclRow, acl);
    const holder = await readHolder(deps, session);
    if (holder?.value.state === "provisioning" && holder.value.lifecycleUid === uid) return;
    throw notExecuted(
      ErrorCode.FailedPrecondition,
      `${sessionName(who)} was retired while it was being opened`,
      "open a new one",
    );
  });
  await recordRootCredential(deps.ledger, { principal: who, uid, credentialId, expires: exp });
}
