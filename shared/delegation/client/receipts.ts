/** Verifies receipts, and signs and verifies payment proofs. None of this needs a connection. */
import type { z } from "zod";
import { canonicalDigest, canonicalJson, isBounded } from "../../core/contract/canonical.ts";
import { parseJson } from "../../core/contract/json.ts";
import type { Anchor } from "../contract/anchors.ts";
import { Payment, PaymentProof, Receipt } from "../contract/receipts.ts";
import { artifactRefused } from "../contract/refusals.ts";
import { type ArtifactKey, keyIdOf, signArtifact, verifyArtifact } from "./artifacts.ts";

/** What a receipt must be for. Its arguments and result are compared only if they are given. */
export type ReceiptExpectation = {
  readonly space: string;
  readonly args?: unknown;
  readonly result?: unknown;
  /** Refuses the receipt of a goal that did not succeed. A failed or unpaid goal has a genuine receipt too. */
  readonly requireSuccess?: boolean | undefined;
};

const DEFAULT_PROOF_TTL_MS = 3_600_000;

function parseArtifact<T>(schema: z.ZodType<T>, text: string, what: string): T {
  const json = parseJson(text);
  if (json === undefined || !isBounded(json)) throw artifactRefused("malformed", `${what} is not valid JSON`);
  const { data, error } = schema.safeParse(json);
  if (error === undefined) return data;
  const [issue] = error.issues;
  throw artifactRefused("malformed", `${what} is malformed at ${issue?.path.join(".") || "its top level"}`);
}

/**
 * Parses a receipt without verifying it. `signer.keyId` names the anchor that `verifyReceipt` needs.
 * @example const anchor = await anchorsOf(session).get(inspectReceipt(receipt).signer.keyId);
 */
export const inspectReceipt = (text: string): Receipt => parseArtifact(Receipt, text, "the receipt");

/**
 * Returns the receipt if it is genuine, and throws otherwise. It stays valid after its key expires.
 * @example verifyReceipt(receipt, anchor, { space: "main", args: "hello", result: "HELLO" });
 */
export function verifyReceipt(text: string, anchor: Anchor | undefined, expected: ReceiptExpectation): Receipt {
  const receipt = inspectReceipt(text);
  const { space, args, result, requireSuccess = false } = expected;
  const { signer, endpoint, ts } = receipt;
  const check = { what: "the receipt", space, ...signer, names: [endpoint], at: ts / 1000 };
  verifyArtifact(receipt, anchor, { ...check, role: "receipts" });
  if (requireSuccess && !receipt.outcome.ok) {
    const message = `the receipt is genuine, but its goal ended with ${receipt.outcome.code}`;
    throw artifactRefused("mismatch", message, "do not treat the work as done or paid for");
  }
  if (args !== undefined && canonicalDigest(args) !== receipt.argsDigest) {
    throw artifactRefused("mismatch", "the receipt is for other arguments");
  }
  if (result !== undefined && canonicalDigest(result) !== receipt.resultDigest) {
    throw artifactRefused("mismatch", "the receipt is for another result");
  }
  return receipt;
}

/**
 * Confirms a payment. The caller passes the result as `auth`, and must submit within `ttlMs` (default: an hour).
 * @example
 * const request = { space: "main", endpoint: "com.example.shop", command: "shout", requestId: "order1" };
 * const auth = signPayment({ ...request, caller: { id, lifecycleUid }, price: { credits: 5 } }, key);
 */
export function signPayment(payment: Payment, key: ArtifactKey, ttlMs: number = DEFAULT_PROOF_TTL_MS): string {
  const exp = Math.ceil((Date.now() + ttlMs) / 1000);
  return canonicalJson(signArtifact({ ...Payment.parse(payment), exp, keyId: keyIdOf(key.publicKey) }, key));
}

export const inspectPayment = (text: string): PaymentProof => parseArtifact(PaymentProof, text, "the payment proof");

/** Expiry is judged at `acceptedAt` (epoch milliseconds), so that paid work does not fail by waiting in a queue. */
export function verifyPayment(proof: PaymentProof, anchor: Anchor | undefined, due: Payment, acceptedAt: number): void {
  const [what, at] = ["the payment proof", acceptedAt / 1000];
  const { space, endpoint } = due;
  verifyArtifact(proof, anchor, { what, space, keyId: proof.keyId, role: "payments", names: [endpoint], at });
  const differs = (field: keyof Payment): boolean => canonicalJson(proof[field]) !== canonicalJson(due[field]);
  if (at >= proof.exp) throw artifactRefused("expired", `${what} has expired`);
  if (differs("caller")) throw artifactRefused("wrong-holder", `${what} is for another caller`);
  if (differs("endpoint") || differs("command") || differs("requestId")) {
    throw artifactRefused("replayed", `${what} is for another request`);
  }
  if (differs("price")) throw artifactRefused("mismatch", `${what} is not for the price ${canonicalJson(due.price)}`);
}
