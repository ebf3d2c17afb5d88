/** Checks the targets of calls for a host that has no `checkTarget` of its own (§13.2). */
import pLimit from "p-limit";
import { CotalError, ErrorCode, notExecuted, toCotalError } from "../../core/contract/errors.ts";
import { dotForm } from "../../core/contract/principals.ts";
import { callBuiltin } from "../../endpoints/client/caller.ts";
import { notAChild } from "../../endpoints/contract/target-check.ts";
import { DetailKind } from "../../endpoints/contract/wire/error-codes.ts";
import { AuthzMode } from "../../endpoints/contract/wire/modes.ts";
import type { Responder } from "../../endpoints/server/answer.ts";
import { PROVISIONER_CLUSTER } from "../../spaces/contract/provisioner.ts";
import type { Session } from "../session/types.ts";

/** Shorter than a call's default deadline, so that the caller learns that nothing ran. */
const DEADLINE_MS = 4000;
/** Further checks wait, because by default the provisioner refuses more than 32 at once from one actor. */
const MAX_CONCURRENT = 8;

export function defaultTargetCheck(
  { call, me }: Pick<Session, "call"> & { readonly me: Pick<Session["me"], "mode"> },
  endpoint: string,
  onFault: (error: CotalError) => void,
): Responder["checkTarget"] {
  const limit = pLimit(MAX_CONCURRENT);
  return async ({ owner, actor, lifecycleUid, mappingRevision }, caller, mode, command) => {
    // The broker has authenticated a `self` target, and an open space does not record lifecycles.
    if (mode === AuthzMode.Self || me.mode === "open") return;
    const target = { owner, actor, lifecycleUid, mappingRevision };
    const needsLedger = mode === AuthzMode.Child || mode === AuthzMode.Ledger;
    const args = {
      endpoint,
      target,
      ...(needsLedger && { call: { mode, command, caller: { ...caller.principal, uid: caller.uid } } }),
    };
    const asked = limit(() =>
      callBuiltin(call, PROVISIONER_CLUSTER, "target-check", args, { deadlineMs: DEADLINE_MS }),
    );
    const { state, allowed } = await asked.catch((thrown: unknown) => {
      const error = toCotalError(thrown);
      onFault(error);
      const next = "try again; if it keeps failing, run cotal doctor, and renew the credential of the endpoint's host";
      throw notExecuted(ErrorCode.Unavailable, `${endpoint} cannot check the target (${error.code})`, next);
    });
    if (state === "current") {
      if (!needsLedger || allowed === true) return;
      if (mode === AuthzMode.Child) throw notAChild(target);
      const next = "ask the operator, or the owner of the service, to allow it again";
      throw notExecuted(ErrorCode.PermissionDenied, `you may no longer call ${endpoint} ${command}`, next);
    }
    throw new CotalError(ErrorCode.Expired, `${dotForm(target)} is not active under this lifecycle`, {
      next: "address the actor's current lifecycle; a new actor must have signed in once",
      details: state === "unmapped" ? [{ kind: DetailKind.TargetUnmapped }] : [],
    });
  };
}
