/**
 * Answers other hosts' pings, and pings each other host for as long as it has claimed a run.
 *
 * Mistaking a host for dead corrupts nothing, because the journal rejects its next append. But a write that it was
 * calling may then have an unknown outcome, so a host gets enough time to move to another broker.
 */
import { NoRespondersError } from "@nats-io/transport-node";
import { pause } from "../../../shared/core/async/wait.ts";
import { createRequester } from "../../../shared/core/broker/connection/requests.ts";
import { LEASE_TTL_MS } from "../../../shared/core/broker/leases/lease.ts";
import { hostPingSubject, hostReplySubject } from "../../../shared/workflows/rows/records.ts";
import type { RunRow } from "../../../shared/workflows/rows/runs.ts";
import type { HostContext } from "../context.ts";

/** Ten seconds. Leaving a dead broker takes up to seven. */
const MAX_SILENCE_MS = (LEASE_TTL_MS * 4) / 3;
/** Pings are counted instead of time, so that a host which was itself frozen does not give up on the others. */
const MAX_UNANSWERED = 10;

export type Peers = {
  /** Watches a run that `peer` has claimed, until the returned function is called. */
  readonly watch: (peer: string, row: RunRow) => () => void;
};

/** The runs that one host has claimed, and how many pings were sent since its last answer. */
type Claims = { readonly rows: Set<RunRow>; unanswered: number };

export function watchPeers(
  { id, store: { nc, space }, stopping }: HostContext,
  onAbandoned: (row: RunRow) => void,
): Peers {
  const claimsByPeer = new Map<string, Claims>();
  const haveAnswered = new Set<string>();
  let isConnected = true;
  // A host may not publish to another's inbox, so replies have subjects of their own.
  const request = createRequester(nc, hostReplySubject(space, id));
  nc.subscribe(hostPingSubject(space, id), {
    callback: (error, message) => {
      if (error === null) message.respond();
    },
  });

  /** Resolves with true if the peer had gone before this host first saw it, as its own predecessor has after a crash. */
  const ping = async (peer: string, claims: Claims): Promise<boolean> => {
    claims.unanswered += 1;
    try {
      await request(hostPingSubject(space, peer), "", { timeoutMs: MAX_SILENCE_MS });
      claims.unanswered = 0;
      haveAnswered.add(peer);
      return false;
    } catch (error) {
      return error instanceof NoRespondersError && !haveAnswered.has(peer);
    }
  };

  const monitor = async (peer: string, claims: Claims): Promise<void> => {
    const gone = new AbortController();
    while (claims.unanswered < MAX_UNANSWERED && claims.rows.size > 0 && !gone.signal.aborted && !stopping.aborted) {
      if (isConnected) void ping(peer, claims).then((isGone) => (isGone ? gone.abort() : undefined));
      await pause(MAX_SILENCE_MS / MAX_UNANSWERED, gone.signal);
    }
    claimsByPeer.delete(peer);
    for (const row of claims.rows) onAbandoned(row);
  };

  const followConnection = async (): Promise<void> => {
    for await (const { type } of nc.status()) {
      if (type !== "disconnect" && type !== "reconnect") continue;
      isConnected = type === "reconnect";
      // The pings may have been lost on this side.
      for (const claims of claimsByPeer.values()) claims.unanswered = 0;
    }
  };
  void followConnection();

  return {
    watch: (peer, row) => {
      const claims = claimsByPeer.get(peer) ?? { rows: new Set<RunRow>(), unanswered: 0 };
      claims.rows.add(row);
      if (!claimsByPeer.has(peer)) {
        claimsByPeer.set(peer, claims);
        void monitor(peer, claims);
      }
      return () => void claims.rows.delete(row);
    },
  };
}
