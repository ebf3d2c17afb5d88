/** Capability handles, other signed artifacts, and the trust anchors that verify them. */
export type { Anchor, AnchorRole, AnchorSpec } from "../contract/anchors.ts";
export { type RefusalReason, refusalReason } from "../contract/refusals.ts";
export { type ArtifactCheck, type ArtifactKey, keyIdOf, signArtifact, verifyArtifact } from "./artifacts.ts";
export { keyFromSeed } from "../../core/keys/keys.ts";
export { type Anchors, anchorsOf } from "./anchors.ts";
export { type Handles, type LendOptions, handlesOf, inspectHandle } from "./handles.ts";
export type { RedeemedHandle } from "./redeemed.ts";
export type { Payment, Receipt } from "../contract/receipts.ts";
export type { DeclaredTrait, TraitStatus } from "../contract/traits.ts";
export { type ReceiptExpectation, inspectReceipt, signPayment, verifyReceipt } from "./receipts.ts";
export { type Traits, traitsOf } from "./traits.ts";
