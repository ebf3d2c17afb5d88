/** Checks that no other connection to the store account could write during a restore. */
import { type NatsConnection, TimeoutError } from "@nats-io/transport-node";
import { z } from "zod";
import { retry } from "../../shared/core/async/retry.ts";
import { sys } from "../../shared/core/contract/broker-subjects.ts";
import { ErrorCode, notExecuted } from "../../shared/core/contract/errors.ts";

const ConnzReply = z.looseObject({ data: z.looseObject({ total: z.number() }) });
const WAIT_MS = 3000;
/** How long to wait for further servers of a cluster to reply. */
const QUIET_MS = 500;
/** A closed connection stays listed briefly. */
const SETTLE_MS = 5000;

export async function assertExclusiveAccess(nc: NatsConnection): Promise<void> {
  const others = await retry({ until: (count) => count === 0, delay: QUIET_MS, timeoutMs: SETTLE_MS }, () =>
    countOtherConnections(nc),
  );
  if (others === 0) return;
  throw notExecuted(
    ErrorCode.FailedPrecondition,
    others < 0
      ? "the broker did not report this space's connections"
      : `the store of this space has other connections (${others})`,
    "stop every daemon of the space, then run the same command again",
  );
}

/** Sums every server's count, less one for this connection. The result is therefore -1 if no server replies. */
async function countOtherConnections(nc: NatsConnection): Promise<number> {
  const answers = await nc.requestMany(sys.ownConnections, JSON.stringify({ limit: 1 }), {
    strategy: "stall",
    // A limit on the total time could cut short the wait for another server.
    maxWait: Infinity,
    timeout: WAIT_MS,
    stall: QUIET_MS,
  });
  let others = -1;
  try {
    for await (const answer of answers) others += ConnzReply.parse(answer.json()).data.total;
  } catch (thrown) {
    if (!(thrown instanceof TimeoutError)) throw thrown;
  }
  return others;
}
