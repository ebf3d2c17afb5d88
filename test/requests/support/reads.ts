/** Counts what daemons read from a space's store, by listening in its account. */
import type { NatsConnection } from "@nats-io/transport-node";

/** The streams of requests. Leases and presence are polled all the time, and so are left out. */
const STREAMS = "DM|TASK|OBJ_cotal_files|KV_cotal_(?:records|acl|anycast)";
const READ = new RegExp(
  `^\\$JS\\.API\\.(?:STREAM\\.(?:MSG\\.GET|INFO)|DIRECT\\.GET|CONSUMER\\.(?:CREATE|INFO))\\.(?:${STREAMS})_|^\\$JS\\.API\\.CONSUMER\\.MSG\\.NEXT\\.DM_\\w+\\.count_`,
);

/** `bytes` is the size of what those reads have returned, apart from the messages that a consumer has delivered. */
export type Reads = { readonly reads: number; readonly bytes: number; readonly requests: readonly string[] };

/** `store` must be allowed to subscribe to everything. */
export async function countReads(store: NatsConnection, work: () => Promise<unknown>): Promise<Reads> {
  const requests: string[] = [];
  const replySubjects = new Set<string | undefined>();
  let bytes = 0;
  const subscription = store.subscribe(">", {
    callback: (_error, message) => {
      if (replySubjects.has(message.subject)) bytes += message.data.length;
      if (!READ.test(message.subject)) return;
      requests.push(`${message.subject} ${message.string()}`);
      replySubjects.add(message.reply);
    },
  });
  await store.flush();
  try {
    await work();
    await store.flush();
  } finally {
    subscription.unsubscribe();
  }
  return { reads: requests.length, bytes, requests };
}
