/**
 * Delivers a call that only some instances accept, because it is bound to one or is for one revision of a contract. The
 * broker picks an instance at random. Any other instance refuses without running the command, and the call is sent again.
 */
import { ErrorCode, Outcome } from "../../core/contract/errors.ts";
import { DetailKind } from "../contract/wire/error-codes.ts";
import { Route } from "../contract/wire/grammar.ts";
import type { RequestTransport, TransportResponse } from "./transport.ts";
import type { TransportRequest } from "./request.ts";

/**
 * The bound instance counts as gone once any one other instance has refused this often. If both were running, each
 * would be equally likely to be picked, so the chance of that would be about 2^-24.
 */
export const MAX_REFUSALS = 24;

export async function askBound(
  transport: RequestTransport,
  request: TransportRequest,
  deadlineMs: number,
  hasSeveralRevisions = false,
): Promise<TransportResponse> {
  const deadline = performance.now() + deadlineMs;
  const refusals = new Map<string, number>();
  for (let leftMs = deadlineMs; ;) {
    const response = await transport.ask(request, leftMs);
    const isRefused =
      (request.bind && reachedOtherInstance(response)) || (hasSeveralRevisions && reachedOtherRevision(response));
    if (request.address.route !== Route.One || !isRefused) return response;
    const count = (refusals.get(response.by.instanceId) ?? 0) + 1;
    refusals.set(response.by.instanceId, count);
    leftMs = Math.floor(deadline - performance.now());
    if (count === MAX_REFUSALS || leftMs < 1) return response;
  }
}

function reachedOtherRevision({ reply }: TransportResponse): boolean {
  return !reply.ok && reply.error.code === ErrorCode.ContractMismatch && reply.error.outcome === Outcome.NotExecuted;
}

function reachedOtherInstance({ reply }: TransportResponse): boolean {
  if (reply.ok) return false;
  const { code, outcome, details = [] } = reply.error;
  const isRefusal = outcome === Outcome.NotExecuted && details.some(({ kind }) => kind === DetailKind.BindRefused);
  return isRefusal && code === ErrorCode.FailedPrecondition;
}
