/** Types and helpers shared by the checks that run before a guarded or priced command. */
import type { Checkpoints } from "../../checkpoints/client/checkpoints.ts";
import { retryTransient } from "../../endpoints/client/transient.ts";
import type { Session } from "../../sdk/session/types.ts";
import { anchorsOf } from "../client/anchors.ts";
import type { Anchor } from "../contract/anchors.ts";
import type { CotalError } from "../../core/contract/errors.ts";
import type { Payment } from "../contract/receipts.ts";
import type { ActionContext, CallContext } from "../../endpoints/server/handlers.ts";
import type { ArtifactKey } from "../client/artifacts.ts";

/** The options of `hostEndpoint` for receipts and payments. */
export type ReceiptOptions = {
  /** Signs a receipt for every action. Its anchor needs the role `receipts`. Required for priced commands. */
  readonly receiptKey?: ArtifactKey;
  /**
   * Runs just before a priced action, and again after a crash. Return `true` if it is paid for; `goal.auth` has the
   * caller's proof. By default that proof must come from `signPayment`.
   */
  readonly verifyPayment?: (payment: Payment, goal: ActionContext) => Promise<boolean>;
};

export type GovernedHost = ReceiptOptions & {
  readonly endpoint: string;
  readonly session: Session;
  readonly checkpoints: Checkpoints;
  readonly stopping: AbortSignal;
  readonly onTrouble?: (error: CotalError) => void;
};

export const isGoal = (call: CallContext): call is ActionContext => "seq" in call;

/** Reads a trust anchor. While the provisioner is unavailable, retries for as long as the request lasts. */
export const currentAnchor = (
  { session }: GovernedHost,
  keyId: string,
  call: CallContext,
): Promise<Anchor | undefined> => retryTransient(() => anchorsOf(session).get(keyId), call.signal);

/** The fields that identify one request in a payment. */
export function requestOf(
  { session, endpoint }: GovernedHost,
  command: string,
  call: CallContext,
): Omit<Payment, "price"> {
  const caller = { id: call.from, lifecycleUid: call.caller.uid };
  return { space: session.me.space, endpoint, command, caller, requestId: call.requestId };
}
