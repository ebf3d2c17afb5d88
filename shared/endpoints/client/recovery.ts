/**
 * Recovers calls whose request or reply was lost, by repeating the inquiries of `inquiries.ts`.
 *
 * Invariants
 * 1. A write is sent again only after it has been withdrawn.
 * 2. Few searches run at once for each endpoint, because it may be silent only because it is overloaded.
 */
import { backoffDelay } from "../../core/async/backoff.ts";
import { pause } from "../../core/async/wait.ts";
import { Outcome } from "../../core/contract/errors.ts";
import { isCoreEndpoint, isDeclarableCommand } from "../contract/wire/names.ts";
import { replyOutcome } from "../contract/wire/outcome.ts";
import { callOn } from "./caller.ts";
import { KnownEpochs } from "./epochs.ts";
import { type Finding, type InquiryDependencies, type LostRequest, RequestSearch } from "./inquiries.ts";
import { withKnownRevisions } from "./known-revisions.ts";
import { readInstances } from "./registry.ts";
import type { TransportResponse } from "./request.ts";
import { type OverdueCall, type RequestTransport, type TransportOptions, createTransport } from "./transport.ts";

/** When the first inquiry is sent, unless the caller reconnects earlier. Daemons hold a long poll for five seconds. */
const OVERDUE_MS = { service: 1000, daemon: 6000 };
const BACKOFF = { baseMs: 250, capMs: 2000, jitter: 0.25 };
const MAX_SEARCHES = 16;
/** Short, because a draining instance exits as soon as its handlers have ended. */
const WAIT_AGAIN_MS = 10;

/** How long to keep asking: while the handler is running, and while nothing is known. */
export type SearchLimits = { readonly runningMs: number; readonly undecidedMs: number };

export type RecoveringTransport = RequestTransport & {
  /** Finds out what became of a request that this transport is not waiting for, such as an earlier process's. */
  readonly recover: (request: LostRequest, limits: SearchLimits) => Promise<Finding>;
};

let lastAttempt = 0;
/** Follows the time, so that it also rises from one process to the next. */
const attemptFromClock = (): number => (lastAttempt = Math.max(lastAttempt + 1, Date.now() * 1000));

/**
 * A transport whose `ask` survives a lost request or reply. Its credential should allow `describe`. A caller whose requests
 * another process can take over, with `recover`, must pass `isCurrentCaller`.
 */
export function createRecoveringTransport(
  given: TransportOptions,
  nextAttempt = attemptFromClock,
  isCurrentCaller = (): Promise<boolean> => Promise.resolve(true),
): RecoveringTransport {
  const options = { epochs: new KnownEpochs(), ...given };
  // Inquiries have their own transport, so that they do not count against the limit of pending calls.
  let inquiries: RequestTransport | undefined;
  const plain = (): RequestTransport => (inquiries ??= createTransport(options));
  const deps: InquiryDependencies = {
    ask: (request, deadlineMs) => plain().ask(request, deadlineMs),
    instancesOf: (endpoint) => readInstances(callOn(plain()), endpoint),
    nextAttempt,
  };
  const searches = new Map<string, number>();

  const searchIfRoom = async (endpoint: string, search: RequestSearch): Promise<Finding | undefined> => {
    const count = (): number => searches.get(endpoint) ?? 0;
    if (count() >= MAX_SEARCHES) return undefined;
    searches.set(endpoint, count() + 1);
    const finding = await search.next();
    searches.set(endpoint, count() - 1);
    return finding;
  };

  /** The first request may still be answered, so a refusal of the second is ignored. */
  const repeatRead = async ({ request, leftMs }: OverdueCall): Promise<TransportResponse | undefined> => {
    const response = await transport.ask(request, leftMs()).catch(() => undefined);
    return response && replyOutcome(response.reply) !== Outcome.NotExecuted ? response : undefined;
  };

  const recoverOverdue = async (call: OverdueCall): Promise<TransportResponse | undefined> => {
    const { request, attempt, ageMs, ended } = call;
    const { endpoint, command } = request.address;
    // Instances have no record of reserved commands, most of which the provisioner answers.
    if (!isDeclarableCommand(command)) return undefined;
    const search = new RequestSearch(deps, { endpoint, command, id: request.id, attempt, ageMs });
    for (let rounds = 0; !ended.aborted;) {
      const finding = await searchIfRoom(endpoint, search);
      if (ended.aborted || finding?.kind === "unknown") break;
      if (finding?.kind === "replied") return finding.response;
      if (finding?.kind === "withdrawn") {
        call.stopListening();
        return transport.ask(request, call.leftMs());
      }
      const repeated = finding?.kind === "repeatable" ? await repeatRead(call) : undefined;
      if (repeated !== undefined) return repeated;
      await pause(backoffDelay(BACKOFF, finding === undefined ? 0 : rounds++), ended);
    }
    return undefined;
  };

  const recover: RecoveringTransport["recover"] = async (request, { runningMs, undecidedMs }) => {
    const search = new RequestSearch(deps, { ...request, wait: runningMs > 0 });
    const startedAt = performance.now();
    let heardAt = startedAt;
    for (let rounds = 0; ;) {
      const finding = await search.next();
      const now = performance.now();
      if (finding.kind === "running" && now - startedAt < runningMs) {
        heardAt = now;
        await pause(WAIT_AGAIN_MS, undefined);
      } else if (finding.kind === "undecided" && now - heardAt < undecidedMs && !options.nc.isClosed()) {
        await pause(backoffDelay(BACKOFF, rounds++), undefined);
      } else {
        return finding;
      }
    }
  };

  const overdueMs = (endpoint: string): number => (isCoreEndpoint(endpoint) ? OVERDUE_MS.daemon : OVERDUE_MS.service);
  const transport = createTransport(options, { nextAttempt, overdueMs, recoverOverdue });
  return { ...transport, ask: withKnownRevisions(transport.ask, isCurrentCaller), recover };
}
