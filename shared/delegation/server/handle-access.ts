/** Checks requests against handles, where the broker's permissions are not enough. */
import { blockTokens } from "../../endpoints/contract/wire/modes.ts";
import { recordKey } from "../../endpoints/rows/record-kinds.ts";
import type { PresentedHandle } from "../contract/commands.ts";
import type { Rights } from "../contract/handle-rights.ts";
import { type Chain, HandleRow, callerOf, parseChain } from "../contract/handles.ts";
import { artifactRefused, refusalReason } from "../contract/refusals.ts";
import { readDelegations } from "./delegations.ts";
import { readRow } from "../../identity/server/store.ts";
import { type Verifier, verifyChain } from "./verify-handle.ts";
import type { Caller } from "../../core/contract/principals.ts";

/** Reads a stored handle's chain: the handle and those that it derives from. `source` is `handle.<keyId>.<id>`. */
export async function readChain(ledger: Verifier["ledger"], source: string): Promise<Chain | undefined> {
  const [, keyId = "", id = ""] = source.split(".");
  return (await readRow(ledger, "records", recordKey("handle", { keyId, id }, "spec"), HandleRow))?.value.chain;
}

/** Whether the caller has redeemed a handle that is still valid and passes `allows`. */
export async function hasRedeemedHandle(
  verifier: Verifier,
  caller: Caller,
  allows: (rights: Rights) => boolean,
): Promise<boolean> {
  for (const { source, holder } of await readDelegations(verifier.ledger, caller.uid)) {
    // The list also has the handles that the caller issued to others.
    const chain = holder === caller.uid ? await readChain(verifier.ledger, source) : undefined;
    try {
      if (chain !== undefined && allows(await verifyChain(verifier, chain, caller))) return true;
    } catch (thrown) {
      if (refusalReason(thrown) === undefined) throw thrown;
    }
  }
  return false;
}

/** Throws unless the handle in a request's `auth` field allows that request. */
export async function checkPresented(verifier: Verifier, request: PresentedHandle): Promise<void> {
  const { endpoint, instanceId, command, target } = request;
  const { commands } = await verifyChain(verifier, parseChain(request.handle), callerOf(request.holder));
  const isAllowed = commands.some(
    (lent) =>
      lent.endpoint === endpoint &&
      lent.command === command &&
      (lent.instanceId ?? instanceId) === instanceId &&
      // Compares the mode and target as subject tokens.
      blockTokens(lent.target).join(".") === target.join("."),
  );
  if (!isAllowed) throw artifactRefused("not-lent", `the handle does not allow this use of ${endpoint} ${command}`);
}
