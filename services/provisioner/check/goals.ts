/** Finds work that no instance is taking, and age limits that would let a submission run twice (§13.4). */
import { consumersOf } from "../../../shared/core/broker/consumers/list.ts";
import { streamState } from "../../../shared/core/broker/streams/ensure.ts";
import type { Finding } from "../../../shared/spaces/contract/provisioner-shapes.ts";
import { endpointOfDurable } from "../../../shared/actions/contract/subjects.ts";
import type { SpaceContext } from "../context.ts";
import { error, warning } from "../finding.ts";

const DAY_NS = 86_400e9;

export async function goals({ store, names }: SpaceContext): Promise<Finding[]> {
  const maxAge = async (stream: string): Promise<number> =>
    (await streamState(store, stream)).config.max_age || Infinity;
  const findings: Finding[] = [];
  // The `epj` stream stores submissions, and `epf` their decisions and results.
  if ((await maxAge(names.epf)) < (await maxAge(names.epj)) + DAY_NS) {
    const message = `decisions in ${names.epf} expire too early, so a stored submission could run again`;
    findings.push(error("goals", message, `remove its max_age, or set it at least a day above that of ${names.epj}`));
  }
  for await (const { name, pending, openPulls, unacked } of consumersOf(store, names.epf)) {
    const endpoint = endpointOfDurable(name);
    if (endpoint === undefined || pending === 0 || openPulls > 0 || unacked > 0) continue;
    const message = `${pending} submissions are waiting for ${endpoint}, and no instance is taking them`;
    findings.push(warning("goals", message, "start an instance of that endpoint"));
  }
  return findings;
}
