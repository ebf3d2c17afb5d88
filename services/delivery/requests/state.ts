/** Reads a request's state from its row. */
import type { RequestState } from "../../../shared/requests/contract/requests.ts";
import type { RequestRow } from "../../../shared/requests/rows.ts";

export function stateOf({ end, agent, stoppedAt }: RequestRow): RequestState {
  return end?.state ?? (agent === undefined || stoppedAt !== undefined ? "waiting" : "working");
}

/** A question back to the sender counts as an answer. */
export const isAnswered = ({ end }: RequestRow): boolean => end?.state === "answered" || end?.state === "needs-input";

export const isGivenUp = (request: RequestRow): boolean => request.end !== undefined && !isAnswered(request);

/** Such a request stays open in case its recipient starts late. But it is not stuck, and holds up no other request. */
export const isDelivered = ({ isAcknowledged, agent }: RequestRow): boolean =>
  isAcknowledged === true && agent === undefined;

/** Returns the change that records that `address` has had the request's text. */
export const withReceiver = ({ receivedBy = [] }: RequestRow, address: string | undefined): Partial<RequestRow> =>
  address === undefined || receivedBy.includes(address) ? {} : { receivedBy: [...receivedBy, address] };
