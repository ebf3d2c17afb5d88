/** Finds pools that no worker is taking items from, and settings under which an item could be lost or run again. */
import { consumersOf } from "../../../shared/core/broker/consumers/list.ts";
import { poolConsumer } from "../goal-store/consumers.ts";
import { consumerDrift, streamState } from "../../../shared/core/broker/streams/ensure.ts";
import type { Finding } from "../../../shared/spaces/contract/provisioner-shapes.ts";
import { MAX_ITEM_EXPIRY_MS } from "../../../shared/endpoints/contract/schema/documents.ts";
import { poolOfDurable } from "../../../shared/pools/contract/subjects.ts";
import type { SpaceContext } from "../context.ts";
import { differs, error, warning } from "../finding.ts";

/** The `epw` stream holds the pools' items, and `epf` their results. Findings are listed under the check `goals`. */
export async function pools({ store, names, space }: SpaceContext): Promise<Finding[]> {
  const findings: Finding[] = [];
  let hasPools = false;
  for await (const { name, config, pending, openPulls, unacked } of consumersOf(store, names.epw)) {
    const ref = poolOfDurable(name);
    if (ref === undefined) {
      findings.push(error("goals", `the unknown consumer ${name} can take items from ${names.epw}`, "delete it"));
      continue;
    }
    hasPools = true;
    for (const drift of consumerDrift(poolConsumer(space, ref), config)) {
      findings.push(error("goals", differs(`consumer ${name}`, drift), "restore the setting to resume the pool"));
    }
    if (pending === 0 || openPulls > 0 || unacked > 0) continue;
    const message = `${pending} items are waiting in the pool ${ref.endpoint} ${ref.pool}, and no worker is taking them`;
    findings.push(warning("goals", message, "start a worker"));
  }
  const maxAgeMs = hasPools ? (await streamState(store, names.epf)).config.max_age / 1e6 : 0;
  if (maxAgeMs > 0 && maxAgeMs <= MAX_ITEM_EXPIRY_MS) {
    const message = `results in ${names.epf} can expire before their pool items, which could then run again`;
    findings.push(error("goals", message, "remove its max_age, or set it above 7 days"));
  }
  return findings;
}
