/** Decides which customer the operator's list is narrowed to, so that the form for erasing one starts with that one. */
import type { RequestEntry } from "../../../shared/requests/contract/admin.ts";

type Entry = Pick<RequestEntry, "sender" | "requester" | "requesterName" | "thread">;
type Filter = Partial<Record<"sender" | "requester" | "thread", string | undefined>>;

/** `personName` is set for a person whom a publication has admitted. */
export type Caller = { readonly address: string; readonly personName: string | undefined };

/** Returns undefined unless the filter names a customer, and all the listed requests are that one caller's. */
export function callerIn(requests: readonly Entry[], filter: Filter): Caller | undefined {
  if ((filter.sender ?? filter.requester ?? filter.thread) === undefined) return undefined;
  const callers = requests.map(({ sender, requester = sender, requesterName, thread }): Caller => {
    // A thread is its sender's. But the id of an A2A context also finds the requests that a run has sent for its caller.
    const isSender = filter.thread === undefined ? filter.requester === undefined : filter.thread === thread;
    const address = isSender ? sender : requester;
    return { address, personName: address === requester ? requesterName : undefined };
  });
  if (new Set(callers.map(({ address }) => address)).size !== 1) return undefined;
  // An erased request has no name.
  return callers.find(({ personName }) => personName !== undefined) ?? callers[0];
}

/** The list of the requests in this one's thread. A child has none, because it belongs to its parent's. */
export function threadLink({
  sender,
  parent,
  thread,
  contextId,
}: RequestEntry): { name: string; path: string } | undefined {
  const name = contextId ?? thread;
  if (name === undefined || parent !== undefined) return undefined;
  return { name, path: `/requests?${new URLSearchParams({ sender, thread: name })}` };
}

export const requesterPath = ({ sender, requester = sender, requesterName }: RequestEntry): string =>
  `/requests?${new URLSearchParams({ requester: requesterName ?? requester })}`;
