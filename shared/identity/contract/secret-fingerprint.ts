/** Lets the holder of a secret check that it is still the actor's secret, without signing in. */
import { digestHex, digestOf } from "../../core/contract/canonical.ts";

const LENGTH = 16;

/** `secretDigest` is the one in the actor's grant. Neither it nor the secret can be derived from the result. */
export const secretFingerprint = (secretDigest: string): string => digestHex(digestOf(secretDigest)).slice(0, LENGTH);
