/** Receipts, which an endpoint signs for finished work, and the payment proofs of priced commands (§13.10). */
import { z } from "zod";
import { DIGEST } from "../../core/contract/grammar.ts";
import { KeyId, Signature, UnixSeconds } from "./anchors.ts";

const count = z.int().nonnegative();
const digest = z.string().regex(DIGEST);
const caller = z.strictObject({ id: z.string(), lifecycleUid: z.string() });
const request = { space: z.string(), endpoint: z.string(), command: z.string(), caller, requestId: z.string() };

export const Receipt = z.strictObject({
  v: z.literal(1),
  ...request,
  // The submission's stream sequence.
  sourceSeq: count,
  // `id` is the principal that the instance runs as, in the form `OWNER.ACTOR`.
  instance: z.strictObject({ id: z.string(), instanceId: z.string(), epoch: count }),
  schemaDigests: z.strictObject({ input: digest, output: digest }),
  argsDigest: digest,
  outcome: z.strictObject({ ok: z.boolean(), code: z.string().optional() }),
  resultDigest: digest.optional(),
  ts: count,
  signer: z.strictObject({ keyId: KeyId }),
  sig: Signature,
});
/** An endpoint's signed statement of who asked for what, and how it ended. `ts` is in epoch milliseconds. */
export type Receipt = z.infer<typeof Receipt>;

export const Payment = z.object({ ...request, price: z.json() });
/** What is being paid for. A caller can use a request id only once, so this identifies one execution. */
export type Payment = z.infer<typeof Payment>;

export const PaymentProof = z.strictObject({
  ...Payment.shape,
  exp: UnixSeconds,
  keyId: KeyId,
  sig: Signature,
});
export type PaymentProof = z.infer<typeof PaymentProof>;
