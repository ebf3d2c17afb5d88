/** Checks that a priced command is paid for, and signs receipts (§13.10). */
import type { Session } from "../../sdk/session/types.ts";
import { inspectPayment, verifyPayment } from "../client/receipts.ts";
import { canonicalDigest, canonicalJson } from "../../core/contract/canonical.ts";
import { type CotalError, ErrorCode, notExecuted } from "../../core/contract/errors.ts";
import { dotForm } from "../../core/contract/principals.ts";
import type { Executor } from "../../actions/contract/subjects.ts";
import type { Anchor } from "../contract/anchors.ts";
import type { Payment, Receipt } from "../contract/receipts.ts";
import type { AttemptDeps } from "../../actions/server/attempt.ts";
import type { ActionContext } from "../../endpoints/server/handlers.ts";
import { type ArtifactKey, keyIdOf, signArtifact, verifyArtifact } from "../client/artifacts.ts";
import { type GovernedHost, currentAnchor } from "./context.ts";

/** Throws unless a receipt signed now would verify. */
export async function checkReceiptKey(
  key: ArtifactKey,
  { space, endpoint }: Pick<Payment, "space" | "endpoint">,
  readAnchor: (keyId: string) => Promise<Anchor | undefined>,
): Promise<void> {
  const keyId = keyIdOf(key.publicKey);
  const check = { what: "a test receipt", space, keyId, role: "receipts", names: [endpoint] } as const;
  verifyArtifact(signArtifact({ space }, key), await readAnchor(keyId), check);
}

/**
 * Throws unless `due` has been paid. The endpoint's own `verifyPayment` decides if there is one. Otherwise the
 * submission's `auth` option must hold a signed proof of payment.
 */
export async function checkPayment(host: GovernedHost, due: Payment, goal: ActionContext): Promise<void> {
  const readAnchor = (keyId: string) => currentAnchor(host, keyId, goal);
  // Nobody should pay for a receipt that does not verify.
  if (host.receiptKey !== undefined) await checkReceiptKey(host.receiptKey, due, readAnchor);
  if (host.verifyPayment !== undefined) {
    const verdict: unknown = await host.verifyPayment(due, goal);
    if (verdict !== true) throw unpaid(due);
    return;
  }
  if (goal.auth === undefined) throw unpaid(due);
  const proof = inspectPayment(goal.auth);
  verifyPayment(proof, await readAnchor(proof.keyId), due, goal.acceptedAt);
}

function unpaid({ command, price }: Payment): CotalError {
  const message = `${command} costs ${canonicalJson(price)} and has not been paid for`;
  return notExecuted(ErrorCode.PermissionDenied, message, "submit it with a new id, and the proof of payment as auth");
}

export function receiptSigner(
  key: ArtifactKey,
  { me }: { readonly me: Pick<Session["me"], "space" | "principal"> },
  { endpoint, instanceId, epoch }: Executor,
): NonNullable<AttemptDeps["signReceipt"]> {
  const signer = { keyId: keyIdOf(key.publicKey) };
  return ({ id, sourceSeq, caller, contractDigests, request }, { state, data, error }) => {
    const ok = state === "succeeded";
    const receipt: Omit<Receipt, "sig"> = {
      v: 1,
      requestId: id,
      sourceSeq,
      space: me.space,
      endpoint,
      command: request.op.command,
      instance: { id: dotForm(me.principal), instanceId, epoch },
      caller,
      schemaDigests: contractDigests,
      argsDigest: canonicalDigest(request.args ?? null),
      outcome: { ok, code: error?.code },
      resultDigest: ok ? canonicalDigest(data ?? null) : undefined,
      ts: Date.now(),
      signer,
    };
    return canonicalJson(signArtifact(receipt, key));
  };
}
