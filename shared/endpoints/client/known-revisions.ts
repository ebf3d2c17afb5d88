/**
 * Keeps a withdrawn write from running on an instance that starts after the withdrawal, and so never agreed to refuse it.
 * A write carries the highest registration revision that its caller knows, and a later instance refuses it. A caller that is
 * still waiting then sends it again with that instance's revision. Nobody does that for a withdrawn write.
 *
 * Invariant: every instance that would run a write was registered before it was sent, so a withdrawal lists it.
 */
import { LRUCache } from "lru-cache";
import { ErrorCode, notExecuted } from "../../core/contract/errors.ts";
import { laterInstanceIn } from "../contract/wire/inquiry.ts";
import type { TransportRequest, TransportResponse } from "./request.ts";
import type { RequestTransport } from "./transport.ts";

const MAX_ENDPOINTS = 256;

/** `isCurrentCaller` says whether no other process has taken over this caller's requests, and could have withdrawn them. */
export function withKnownRevisions(
  ask: RequestTransport["ask"],
  isCurrentCaller: () => Promise<boolean>,
): RequestTransport["ask"] {
  const revisions = new LRUCache<string, number>({ maxSize: MAX_ENDPOINTS, sizeCalculation: () => 1 });

  const askKnown = async (request: TransportRequest, known: number, deadlineMs: number): Promise<TransportResponse> => {
    const { endpoint } = request.address;
    const deadline = performance.now() + deadlineMs;
    const knownRevision = Math.max(known, revisions.get(endpoint) ?? 0);
    const response = await ask({ ...request, knownRevision }, deadlineMs);
    const later = laterInstanceIn(response.reply);
    if (later === undefined) return response;
    // The check follows the instance's registration, so a process that takes over after it lists that instance.
    if (later > knownRevision && (await isCurrentCaller().catch(() => false))) {
      revisions.set(endpoint, Math.max(later, revisions.get(endpoint) ?? 0));
      const leftMs = Math.floor(deadline - performance.now());
      if (leftMs >= 1) return askKnown(request, later, leftMs);
    }
    // Without the reply's detail, because a handler that passed this error on would have its own caller call again.
    throw notExecuted(ErrorCode.Unavailable, `a new instance of ${endpoint} did not accept the request`, "call again");
  };

  return (request, deadlineMs) =>
    request.describedRevision === undefined
      ? ask(request, deadlineMs)
      : askKnown(request, request.describedRevision, deadlineMs);
}
