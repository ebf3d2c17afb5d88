/** Checks the capability handle in a submission's `auth` field. */
import { brokerLedgerStore } from "../../../shared/identity/server/broker-store.ts";
import { checkPresented } from "../../../shared/delegation/server/handle-access.ts";
import { type CotalError, toCotalError } from "../../../shared/core/contract/errors.ts";
import { presentedOn } from "../../../shared/delegation/contract/commands.ts";
import { refusalReason } from "../../../shared/delegation/contract/refusals.ts";
import { presentsHandle } from "../../../shared/delegation/contract/handles.ts";
import type { AcceptanceFact } from "../../../shared/actions/contract/facts.ts";
import type { SubmissionRef } from "../../../shared/actions/contract/subjects.ts";
import type { TargetBlock } from "../../../shared/endpoints/contract/wire/modes.ts";
import type { Journal } from "../goal-store/context.ts";

/**
 * Returns why the handle is refused, or `undefined` if it is valid. Throws if the ledger cannot be read, so that the
 * submission is retried instead of being rejected permanently.
 */
export async function handleRefusal(
  { space, store, writer }: Journal,
  address: Parameters<typeof presentedOn>[0],
  handle: string,
): Promise<CotalError | undefined> {
  try {
    await checkPresented(
      { space, ledger: brokerLedgerStore(store, writer, space), now: Date.now },
      presentedOn(address, handle),
    );
    return undefined;
  } catch (thrown) {
    if (refusalReason(thrown) === undefined) throw thrown;
    return toCotalError(thrown);
  }
}

/** Checks the handle again if the accepted command reauthorizes. */
export async function laterHandleRefusal(
  journal: Journal,
  { fact: { requires, request, authz: mode, target }, ...ref }: SubmissionRef & { readonly fact: AcceptanceFact },
): Promise<CotalError | undefined> {
  if (requires === undefined || !presentsHandle(request.auth)) return undefined;
  // Only the fields that the mode puts in a subject are compared.
  const block = mode && ({ ...target, mode, uid: target?.lifecycleUid } as TargetBlock);
  return handleRefusal(journal, { ...ref, command: request.op.command, ...(block && { target: block }) }, request.auth);
}
