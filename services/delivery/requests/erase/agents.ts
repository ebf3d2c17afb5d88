/** Finds the agents that have seen a request, and the copies of its files that they have uploaded. */
import { type Principal, parseDotForm } from "../../../../shared/core/contract/principals.ts";
import type { RequestRow } from "../../../../shared/requests/rows.ts";
import { FileStore } from "../../files/store.ts";
import type { RequestContext } from "../context.ts";

type Copies = { readonly agent: Principal; readonly digests: string[] };

/** Returns their addresses. */
export function agentsOf({ route, agent, receivedBy = [], usage = {} }: RequestRow): string[] {
  const recipient = route !== undefined && "agent" in route ? route.agent : undefined;
  return [...new Set([recipient, agent, ...receivedBy, ...Object.keys(usage)])].filter((each) => each !== undefined);
}

/**
 * An agent uploads a file again to pass it on. If its own request is then refused, or it stops before it sends that,
 * no message names the copy. The keys are the agents' addresses.
 */
export async function copiesByAgent(
  context: RequestContext,
  requests: readonly RequestRow[],
): Promise<Map<string, Copies>> {
  const copies = new Map<string, Copies>();
  for (const request of requests) {
    for (const address of agentsOf(request)) {
      const agent = parseDotForm(address);
      const digests = await uploadedBy(context, address, request.files ?? []);
      if (agent === undefined || digests.length === 0) continue;
      copies.set(address, { agent, digests: [...(copies.get(address)?.digests ?? []), ...digests] });
    }
  }
  return copies;
}

async function uploadedBy(context: RequestContext, address: string, digests: readonly string[]): Promise<string[]> {
  const store = new FileStore(context.store, context.space);
  const uploaded = new Set<string>();
  for (const digest of digests) {
    for await (const { file } of store.find(digest, { kind: "dm", to: address }))
      if (file.from === address) uploaded.add(digest);
  }
  return [...uploaded];
}
