/**
 * The idempotency key that the SDK generates for a start without one. A host keeps it only as long as a retry may need
 * it. The key's form says so, because hosts of earlier releases would refuse another argument.
 */
const PREFIX = "cotal-generated:";
const TTL_SECONDS = 3600;

export const generatedKey = (nonce: string): string => PREFIX + nonce;

/** Returns `undefined` for a caller's own key, which never expires. */
export const keyTtlSeconds = (key = ""): number | undefined => (key.startsWith(PREFIX) ? TTL_SECONDS : undefined);
