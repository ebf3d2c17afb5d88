/** Reads the other requests of a request's tree. `tree.ts` links them. */
import { mapConcurrent } from "../../../shared/core/async/map-concurrent.ts";
import { type Principal, parseDotForm } from "../../../shared/core/contract/principals.ts";
import type { RequestRow } from "../../../shared/requests/rows.ts";
import { type RequestContext, readRequest, readRequestByRef } from "./context.ts";

const CONCURRENT_READS = 16;

export async function readChildren(context: RequestContext, parent: RequestRow): Promise<RequestRow[]> {
  const rows = await mapConcurrent(parent.children ?? [], CONCURRENT_READS, ({ sender, id }) =>
    readWithReplaced(context, parseDotForm(sender), id),
  );
  // The idempotency key of a send that did not finish can have been used for another request since.
  return rows.flat().filter(({ ancestors }) => ancestors?.at(-1)?.messageId === parent.messageId);
}

/** Returns the request, and those that earlier actors of its sender's name have sent with the same idempotency key. */
export async function readWithReplaced(
  context: RequestContext,
  sender: Principal | undefined,
  id: string | undefined,
): Promise<RequestRow[]> {
  const row = sender === undefined || id === undefined ? undefined : (await readRequest(context, sender, id))?.value;
  return row === undefined ? [] : [row, ...(await readWithReplaced(context, sender, row.replaces))];
}

/** From the tree's root to the parent. A row that has expired is undefined. */
export const readAncestors = (context: RequestContext, { ancestors = [] }: RequestRow) =>
  Promise.all(ancestors.map((ancestor) => readRequestByRef(context, ancestor)));

/** Returns the request and its descendants. `update` can bring each descendant up to date. */
export async function readTree(
  context: RequestContext,
  request: RequestRow,
  update: (child: RequestRow) => Promise<RequestRow> | RequestRow = (child) => child,
): Promise<RequestRow[]> {
  const rows = [request];
  for (const child of await readChildren(context, request))
    rows.push(...(await readTree(context, await update(child), update)));
  return rows;
}
