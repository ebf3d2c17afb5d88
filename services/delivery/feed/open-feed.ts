/**
 * Runs the membership feed (`feed.ts`) on two dedicated connections, and reopens them if they close. The `observer`
 * connection lists subscriptions through the system account, and the `feed` connection stores the result.
 *
 * A failure of these connections or of the observer's credential file makes the feed stale but never affects messaging.
 */
import { waitAtMost, whenAborted } from "../../../shared/core/async/wait.ts";
import { repeat } from "../../../shared/core/async/retry.ts";
import { pollInterval } from "../../../shared/core/async/timings.ts";
import type { Connection } from "../../../shared/core/broker/connection/connect.ts";
import type { LeaseHolder } from "../../../shared/core/broker/leases/lease.ts";
import type { OwnCredential } from "../../../shared/profiles/self-minted-credential.ts";
import { toCotalError } from "../../../shared/core/contract/errors.ts";
import type { SystemUser } from "../keys.ts";
import { createGather } from "../../../shared/core/broker/cluster/gather.ts";
import { type Feed, type FeedEvent, startFeed } from "./feed.ts";

export type OpenFeedOptions = {
  readonly space: string;
  /** Public key of the front account. */
  readonly front: string;
  /** Identifies this process when it competes for the lease to write the feed. */
  readonly who: LeaseHolder;
  readonly instanceId: string;
  readonly everyMs: number;
  readonly onEvent: (event: FeedEvent) => void;
  readonly connect: (
    name: string,
    credential: Pick<SystemUser, "authenticator" | "inboxPrefix">,
  ) => Promise<Connection>;
  /** The `membership-rw` credential for the store account. */
  readonly writer: OwnCredential;
  /** Reads the `membership-observer` credential for the system account. Throws if the file is invalid. */
  readonly readObserver: () => SystemUser;
};

export type OpenFeed = Feed & {
  /** The observer's current user and connection, or `undefined` while disconnected. */
  readonly observer: () => readonly [SystemUser, Connection] | undefined;
};

const RETRY_MS = pollInterval(5000);
const CLOSE_MS = 1000;
const STOP_MS = 3000;

export function openFeed(options: OpenFeedOptions): OpenFeed {
  const stopping = new AbortController();
  let observer: readonly [SystemUser, Connection] | undefined;
  const stopped = whenAborted(stopping.signal);

  const runUntilClosed = async (): Promise<void> => {
    const opened: Connection[] = [];
    const connect: OpenFeedOptions["connect"] = async (name, credential) => {
      const connection = await options.connect(name, credential);
      opened.push(connection);
      return connection;
    };
    try {
      const user = options.readObserver();
      const system = await connect("observer", user);
      const store = await connect("feed", options.writer);
      observer = [user, system];
      const feed = startFeed({ ...options, store: store.nc, gather: createGather(system) });
      const cause = await Promise.race([stopped, system.closed, store.closed]);
      await feed.stop();
      if (cause !== undefined) throw cause;
    } finally {
      observer = undefined;
      await Promise.all(opened.map((connection) => connection.drain(CLOSE_MS)));
    }
  };
  const onError = (thrown: unknown): void => options.onEvent({ kind: "failed", error: toCotalError(thrown) });
  const running = repeat({ delay: RETRY_MS, signal: stopping.signal, onError }, runUntilClosed);
  return {
    observer: () => observer,
    stop: async () => {
      stopping.abort();
      // Do not wait for a pending connection attempt. It is cancelled when the space closes.
      await waitAtMost(running, STOP_MS);
    },
  };
}
