/** Finds an endpoint's newest contract while instances of an older revision are still running. */
import { waitAtMost } from "../../core/async/wait.ts";
import type { ListedEndpoint } from "../contract/registry.ts";
import type { Descriptor } from "../contract/schema/descriptor.ts";
import type { Incarnation } from "../contract/wire/grammar.ts";
import { MAX_REFUSALS } from "./bound-call.ts";
import { hasStopped } from "./registry.ts";

export type DescribedEndpoint = { readonly descriptor: Descriptor; readonly by: Incarnation };

/** The registry also lists instances that have crashed or are frozen, so the search is limited. */
const SEARCH_MS = 5000;

const contractOf = ({ clusterDigests }: ListedEndpoint): string => clusterDigests.toSorted().join();

/** The distinct contracts of the instances that have not stopped. */
export const contractsOf = (instances: readonly ListedEndpoint[]): Set<string> =>
  new Set(instances.filter((entry) => !hasStopped(entry)).map(contractOf));

/**
 * Returns a descriptor for each contract that is being served, newest first. Not every credential may address an
 * instance, so this repeats `describe` and lets the broker pick.
 */
export async function describeRevisions(
  first: DescribedEndpoint,
  instances: readonly ListedEndpoint[],
  describe: () => Promise<DescribedEndpoint>,
): Promise<DescribedEndpoint[]> {
  const unseen = contractsOf(instances);
  const described: DescribedEndpoint[] = [];
  const counts = new Map<string, number>();
  const deadline = performance.now() + SEARCH_MS;
  for (let next: DescribedEndpoint | undefined = first; next !== undefined;) {
    const { instanceId } = next.by;
    const count = (counts.get(instanceId) ?? 0) + 1;
    counts.set(instanceId, count);
    if (count === 1) described.push(next);
    for (const entry of instances) if (entry.instanceId === instanceId) unseen.delete(contractOf(entry));
    const leftMs = deadline - performance.now();
    if (unseen.size === 0 || count === MAX_REFUSALS || leftMs <= 0) break;
    next = await waitAtMost(describe(), leftMs).catch(() => undefined);
  }
  return described.toSorted((a, b) => sumOfRevisions(b) - sumOfRevisions(a));
}

/** The order of registration does not tell which is newer, because an old revision may have restarted. */
const sumOfRevisions = ({ descriptor }: DescribedEndpoint): number =>
  descriptor.clusters.reduce((sum, { revision }) => sum + revision, 0);
