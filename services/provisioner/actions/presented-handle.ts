/** Checks the capability handle in a submission's `auth` field. */
import { brokerLedgerStore } from "../../../shared/identity/server/broker-store.ts";
import { checkPresented } from "../../../shared/delegation/server/handle-access.ts";
import { type CotalError, toCotalError } from "../../../shared/core/contract/errors.ts";
import { presentedOn } from "../../../shared/delegation/contract/commands.ts";
import { refusalReason } from "../../../shared/delegation/contract/refusals.ts";
import type { Journal } from "./context.ts";
import type { Valid } from "./validate.ts";

/**
 * Returns why the handle is refused, or `undefined` if it is valid. Throws if the ledger cannot be read, so that the
 * submission is retried instead of being rejected permanently.
 */
export async function handleRefusal(
  { space, store, writer }: Journal,
  { address }: Valid,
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
