/**
 * Caches parsed endpoint subjects. Repeated calls differ only in the last token, a nonce, so the rest is the key.
 *
 * Invariants
 * 1. The result equals that of parsing the whole subject, because the nonce never affects the other tokens.
 * 2. Nonces and malformed subjects are never cached. A full cache is cleared, which is cheaper than LRU tracking.
 */
import { MAX_SUBJECT_BYTES, REQUEST_NONCE } from "../../../core/contract/grammar.ts";

/** Each entry takes less than 2 KB. */
const MAX_CACHED = 1024;

/** Builds a cached subject parser. `parsePrefix` receives everything before the last dot. */
export function cachedSubjectParser<T extends object>(
  parsePrefix: (prefix: string) => T | undefined,
): (subject: string) => (T & { readonly nonce: string }) | undefined {
  const cache = new Map<string, T>();
  return (subject) => {
    if (subject.length > MAX_SUBJECT_BYTES) return undefined;
    const end = subject.lastIndexOf(".");
    const nonce = subject.slice(end + 1);
    if (end < 0 || !REQUEST_NONCE.test(nonce)) return undefined;
    const prefix = subject.slice(0, end);
    const cached = cache.get(prefix);
    if (cached !== undefined) return { nonce, ...cached };
    const parsed = parsePrefix(prefix);
    if (parsed === undefined) return undefined;
    if (cache.size >= MAX_CACHED) cache.clear();
    // Copy the key: in V8 a sliced string retains the original, including the nonce.
    cache.set(Buffer.from(prefix).toString(), parsed);
    return { nonce, ...parsed };
  };
}
