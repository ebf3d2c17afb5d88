/** Finds the copies of a request's files that its agents have uploaded. */
import { mapConcurrent } from "../../../../shared/core/async/map-concurrent.ts";
import { type Principal, parseDotForm } from "../../../../shared/core/contract/principals.ts";
import type { RequestRow } from "../../../../shared/requests/rows.ts";
import { FileStore } from "../../file-store/store.ts";
import type { RequestContext } from "../context.ts";
import { agentsOf } from "../state.ts";

const CONCURRENT_LOOKUPS = 8;

type Copies = { readonly agent: Principal; readonly digests: readonly string[] };

/**
 * An agent uploads a file again to pass it on. If its own request is then refused, or it stops before it sends that,
 * no message names the copy. The keys are the agents' addresses.
 */
export async function copiesByAgent(
  context: RequestContext,
  requests: readonly RequestRow[],
): Promise<Map<string, Copies>> {
  const received = new Map<string, Set<string>>();
  for (const request of requests) {
    for (const address of agentsOf(request))
      received.set(address, new Set([...(received.get(address) ?? []), ...(request.files ?? [])]));
  }
  const store = new FileStore(context.store, context.space);
  const copies = new Map<string, Copies>();
  for (const [address, digestSet] of received) {
    const [agent, candidates] = [parseDotForm(address), [...digestSet]];
    const isCopied = await mapConcurrent(candidates, CONCURRENT_LOOKUPS, (each) => hasUploaded(store, address, each));
    const digests = candidates.filter((_, index) => isCopied[index]);
    if (agent !== undefined && digests.length > 0) copies.set(address, { agent, digests });
  }
  return copies;
}

async function hasUploaded(store: FileStore, address: string, digest: string): Promise<boolean> {
  for await (const { file } of store.find(digest, { kind: "dm", to: address })) if (file.from === address) return true;
  return false;
}
