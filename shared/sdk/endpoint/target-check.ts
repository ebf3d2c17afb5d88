/** Checks the targets of calls for a host that has no `checkTarget` of its own (§13.2). */
import pLimit from "p-limit";
import { CotalError, ErrorCode, notExecuted, toCotalError } from "../../core/contract/errors.ts";
import { dotForm } from "../../core/contract/principals.ts";
import { callBuiltin } from "../../endpoints/client/caller.ts";
import type { Contract } from "../../endpoints/contract/schema/contract.ts";
import { DetailKind } from "../../endpoints/contract/wire/error-codes.ts";
import { AuthzMode } from "../../endpoints/contract/wire/modes.ts";
import type { Responder } from "../../endpoints/server/answer.ts";
import { PROVISIONER_CLUSTER } from "../../spaces/contract/provisioner.ts";
import type { Session } from "../session/types.ts";

/** Shorter than a call's default deadline, so that the caller learns that nothing ran. */
const DEADLINE_MS = 4000;
/** Further checks wait, because by default the provisioner refuses more than 32 at once from one actor. */
const MAX_CONCURRENT = 8;

/** These modes also need proof that the caller may act on the target, which only the host can give. */
export function assertDefaultCheckSuffices({ commands }: Contract): void {
  for (const [name, { document }] of commands) {
    const mode = document.modes?.find((one) => one === AuthzMode.Child || one === AuthzMode.Ledger);
    if (mode === undefined) continue;
    const message = `cannot serve this endpoint: ${name} has the target mode ${mode}, so it requires checkTarget`;
    throw notExecuted(ErrorCode.FailedPrecondition, message, "pass checkTarget, or remove that mode");
  }
}

export function defaultTargetCheck(
  { call, me }: Session,
  endpoint: string,
  onFault: (error: CotalError) => void,
): Responder["checkTarget"] {
  const limit = pLimit(MAX_CONCURRENT);
  return async ({ owner, actor, lifecycleUid, mappingRevision }, _caller, mode) => {
    // The broker has authenticated a `self` target, and an open space does not record lifecycles.
    if (mode === AuthzMode.Self || me.mode === "open") return;
    const target = { owner, actor, lifecycleUid, mappingRevision };
    const asked = limit(() =>
      callBuiltin(call, PROVISIONER_CLUSTER, "target-check", { endpoint, target }, { deadlineMs: DEADLINE_MS }),
    );
    const { state } = await asked.catch((thrown: unknown) => {
      const error = toCotalError(thrown);
      onFault(error);
      const next =
        "try again; if it keeps failing, upgrade the daemons and renew the credential of the endpoint's host";
      throw notExecuted(ErrorCode.Unavailable, `${endpoint} cannot check the target (${error.code})`, next);
    });
    if (state === "current") return;
    throw new CotalError(ErrorCode.Expired, `${dotForm(target)} is not active under this lifecycle`, {
      next: "address the actor's current lifecycle",
      details: state === "unmapped" ? [{ kind: DetailKind.TargetUnmapped }] : [],
    });
  };
}
