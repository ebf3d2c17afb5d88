/** Finds role queues that have waiting requests and no reader. */
import { streamState } from "../../../shared/core/broker/streams/ensure.ts";
import { consumersOf } from "../../../shared/core/broker/consumers/list.ts";
import type { Finding } from "../../../shared/spaces/contract/provisioner-shapes.ts";
import type { SpaceContext } from "../context.ts";
import { warning } from "../finding.ts";

/** Nothing is reported until the oldest request of any role is this old, which allows time for a holder to start. */
const MAX_WAIT_MS = 10 * 60_000;

export async function queues({ store, names }: SpaceContext, brokerNow: number): Promise<Finding[]> {
  const oldest = (await streamState(store, names.task)).firstTimeMs;
  // The broker reports year 1 for an empty stream.
  if (!(oldest > 0) || brokerNow - oldest < MAX_WAIT_MS) return [];
  const findings: Finding[] = [];
  for await (const { name, pending, openPulls, unacked } of consumersOf(store, names.task)) {
    // An open pull or an unacknowledged delivery shows that there is a reader.
    if (pending === 0 || openPulls > 0 || unacked > 0) continue;
    findings.push(
      warning(
        "role queue",
        `${pending} requests are waiting in ${name}, and no agent with that role is reading them`,
        "start an agent with that role, or cancel the requests with cotal task cancel",
      ),
    );
  }
  return findings;
}
