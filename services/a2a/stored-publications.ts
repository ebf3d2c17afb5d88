/**
 * A server's view of the publications in a space.
 *
 * Invariants
 * 1. A lookup uses a read that began after it did, so every instance sees a change as soon as it has been made.
 * 2. Only one read runs at a time, and all waiting lookups share the next. So strangers cannot flood the delivery service.
 */
import { NO_PUBLICATIONS, readCallerKey, readPublications } from "../../shared/a2a/client.ts";
import type { Publication } from "../../shared/a2a/contract/publications.ts";
import type { Call } from "../../shared/endpoints/client/caller.ts";
import { withRetries } from "./tasks/context.ts";

export type StoredPublications = {
  readonly read: () => Promise<ReadonlyMap<string, Publication>>;
  /** These two wait while the delivery service restarts. */
  readonly find: (name: string) => Promise<Publication | undefined>;
  readonly callerKey: () => Promise<string>;
};

/** A restore replaces the key, and numbers the revisions again. */
const MAX_AGE_MS = 60_000;
const DEADLINE_MS = 4000;

export function storedPublications(call: Call): StoredPublications {
  let known = NO_PUBLICATIONS;
  let key: Promise<string> | undefined;
  let resetAt = performance.now();
  const readChanges = async (): Promise<ReadonlyMap<string, Publication>> => {
    if (performance.now() - resetAt > MAX_AGE_MS) {
      known = NO_PUBLICATIONS;
      key = undefined;
      resetAt = performance.now();
    }
    known = await readPublications(call, known, DEADLINE_MS);
    return known.byName;
  };

  let running: Promise<unknown> = Promise.resolve();
  let next: ReturnType<typeof readChanges> | undefined;
  const read: StoredPublications["read"] = () =>
    (next ??= running.then(() => {
      next = undefined;
      const result = readChanges();
      running = result.catch(() => undefined);
      return result;
    }));

  const fetchKey = (): Promise<string> =>
    withRetries(() => readCallerKey(call)).catch((thrown: unknown) => {
      key = undefined;
      throw thrown;
    });
  return { read, find: async (name) => (await withRetries(read)).get(name), callerKey: () => (key ??= fetchKey()) };
}
