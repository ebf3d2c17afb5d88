/** Counts what a space's daemons read from its store. */
import type { NatsConnection } from "@nats-io/transport-node";

/** A page of up to 1,000 rows is one read, so `replies` and `bytes` show a scan better. */
export type StoreReads = { readonly reads: number; readonly replies: number; readonly bytes: number };

/** `store` is an unrestricted connection. Background polls count too, unless `pattern` does not match their subject and body. */
export async function countReads(
  store: NatsConnection,
  work: () => Promise<unknown>,
  pattern = /./,
): Promise<StoreReads> {
  const counts = { reads: 0, replies: 0, bytes: 0 };
  const awaited = new Set<string | undefined>();
  const requests = store.subscribe("$JS.API.>", {
    callback: (_error, request) => {
      const { subject, reply } = request;
      if (subject.startsWith("$JS.API.CONSUMER.MSG.NEXT.") || !pattern.test(`${subject} ${request.string()}`)) return;
      counts.reads += 1;
      awaited.add(reply);
    },
  });
  const sizes = new Map<string, { replies: number; bytes: number }>();
  // A reply can be seen before its request.
  const replies = store.subscribe(">", {
    callback: (_error, { subject, data }) => {
      if (!subject.startsWith("_INBOX")) return;
      const size = sizes.get(subject) ?? { replies: 0, bytes: 0 };
      sizes.set(subject, { replies: size.replies + 1, bytes: size.bytes + data.length });
    },
  });
  try {
    await store.flush();
    await work();
    await store.flush();
  } finally {
    for (const subscription of [requests, replies]) subscription.unsubscribe();
  }
  for (const [subject, size] of sizes) {
    if (!awaited.has(subject)) continue;
    counts.replies += size.replies;
    counts.bytes += size.bytes;
  }
  return counts;
}
