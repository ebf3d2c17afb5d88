/**
 * The idempotency key that the SDK generates for a start without one. A host keeps it only as long as a retry may need
 * it. The key's form says so, so that it needs no argument of its own.
 */
const PREFIX = "cotal-generated:";
const TTL_SECONDS = 3600;

export const generatedKey = (nonce: string): string => PREFIX + nonce;

/** Returns `undefined` for a caller's own key, which never expires. */
export const keyTtlSeconds = (key = ""): number | undefined => (key.startsWith(PREFIX) ? TTL_SECONDS : undefined);

/** The A2A server starts a task's run with the key `a2a/TASK_ID`. */
export const a2aTaskOfKey = (key = ""): string | undefined => /^a2a\/([0-9a-f]{32})$/.exec(key)?.[1];
