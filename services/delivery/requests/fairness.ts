/**
 * Serves a role's callers in turn, if the role has limits for each caller.
 *
 * A role's queue is first in, first out. So a request is **held** in its row, unsent, while two of its caller's requests
 * wait in that queue. It is **released** when an agent starts on one of those, or one ends, and then queues behind the
 * other callers.
 *
 * A holder's inbox, to which follow-ups go, counts as a queue of its own. A holder reads it before the role's queue, so a
 * follow-up is also held until the requests that other callers had in the role's queue before it have been taken.
 *
 * Invariants
 * 1. The requests' rows are the only state. After a crash, the next sweep releases whatever is due.
 * 2. A process decides for one caller at a time, from its list of open requests. Processes that decide at the same moment
 *    can each exceed a limit by one request.
 */
import { waitAtMost } from "../../../shared/core/async/wait.ts";
import { CotalError, ErrorCode, Outcome } from "../../../shared/core/contract/errors.ts";
import { CALLER_LIMIT, type CallerLimits } from "../../../shared/requests/contract/caller-limits.ts";
import type { RequestTarget } from "../../../shared/requests/contract/requests.ts";
import { type RequestRow, requestKey } from "../../../shared/requests/rows.ts";
import { createKeyedQueue } from "../../../shared/core/async/keyed-queue.ts";
import {
  type CallerShare,
  HOUR_MS,
  type OpenRequest,
  type OpenRequests,
  isCallersOwn,
  shareKeyOf,
} from "./open-requests.ts";
import type { ReadCallerLimits } from "./role-limits.ts";
import { isSameTarget, nameOf } from "./state.ts";

export type FairnessOptions = {
  readonly open: OpenRequests;
  readonly readLimits: ReadCallerLimits;
  /** Reads the request, and takes its next step. */
  readonly advance: (request: OpenRequest) => Promise<void>;
  readonly onRefused: (role: string) => void;
  readonly onError: (error: unknown) => void;
};

/** With two, a holder finds a caller's next request in the queue while the one after it is being sent. */
const MAX_QUEUED = 2;
/** A process that has just started reads the open requests and the last hour's first. After this time, it decides with what it has read. */
const CATCH_UP_MS = 2000;
const INCOMPLETE_LIST = "cannot read all open requests in time, so a caller may exceed its limits";

export class Fairness {
  readonly #options: FairnessOptions;
  readonly #inOrder = createKeyedQueue();
  /** The shares whose requests are being released. The value is true if something has changed meanwhile. */
  readonly #releasing = new Map<string, boolean>();

  constructor(options: FairnessOptions) {
    this.#options = options;
  }

  async limitsOf(to: RequestTarget): Promise<CallerLimits | undefined> {
    return "role" in to ? this.#options.readLimits(to.role) : undefined;
  }

  /**
   * Calls `store`, unless the caller has too many open requests. Those that agents make for it are not counted. It tells
   * `store` whether the request may go to the role's queue now.
   */
  admit<T>(request: RequestRow, limits: CallerLimits, store: (isDue: boolean) => Promise<T>): Promise<T> {
    const { maxOpenRequests } = limits;
    return this.#decide(request, async (share) => {
      const { role, open } = share;
      const own = [...open.values()].filter((each) => each.isCallersOwn);
      if (!isCallersOwn(request) || own.length < maxOpenRequests)
        return store(this.#isDue(share, request, request.to, limits));
      this.#options.onRefused(role);
      const message = `you have ${own.length} open requests to the role ${role}, which allows each caller ${maxOpenRequests}`;
      throw new CotalError(ErrorCode.FailedPrecondition, message, {
        outcome: Outcome.NotExecuted,
        next: "send it again when one of them has ended",
        details: [{ kind: CALLER_LIMIT }],
      });
    });
  }

  /** Tells `store` whether the request may be sent on this route now. `store` must release or hold it. */
  decideTurn<T>(
    request: RequestRow,
    route: RequestTarget,
    limits: CallerLimits,
    store: (isDue: boolean) => Promise<T>,
  ): Promise<T> {
    return this.#decide(request, (share) => store(this.#isDue(share, request, route, limits)));
  }

  #isDue(share: CallerShare, request: RequestRow, route: RequestTarget, limits: CallerLimits): boolean {
    const key = requestKey(request.sender, request.id);
    const isBefore = (other: OpenRequest): boolean =>
      other.key !== key && isSameTarget(other.heldFor, route) && other.createdAt < request.createdAt;
    const isNext = ![...share.open.values()].some(isBefore);
    return isNext && hasHourlyRoom(share, limits) && this.#hasRoom(share, route, request.dueAt);
  }

  /** Call it when a request has been held, has started or has ended. It releases the next ones in the background. */
  releaseAfter(request: RequestRow): void {
    if (request.heldFor === undefined && request.releasedAt === undefined) return;
    const share = this.#options.open.shareOf(request);
    if (share !== undefined) this.#startReleasing(share);
  }

  releaseAll(): void {
    for (const share of this.#options.open.shares.values()) {
      if ([...share.open.values()].some(({ heldFor }) => heldFor !== undefined)) this.#startReleasing(share);
    }
  }

  #decide<T>(request: RequestRow, decide: (share: CallerShare) => Promise<T>): Promise<T> {
    const { open } = this.#options;
    const decideBy = performance.now() + CATCH_UP_MS;
    return this.#inOrder(shareKeyOf(request), async () => {
      await this.#catchUp(Math.max(0, decideBy - performance.now()));
      const share = open.shareOf(request);
      if (share === undefined) throw new TypeError("only a role has limits for each caller");
      return decide(share);
    });
  }

  /** Reports it as an error if the list of open requests stays incomplete, because a limit can then be exceeded. */
  async #catchUp(waitMs: number): Promise<void> {
    const { open, onError } = this.#options;
    try {
      const isComplete = await waitAtMost(
        open.catchUp().then(() => true),
        waitMs,
      );
      // A decision that has spent most of its time behind others relies on what those have read.
      if (isComplete !== true && waitMs > CATCH_UP_MS / 2)
        onError(new CotalError(ErrorCode.Unavailable, INCOMPLETE_LIST));
    } catch (cause) {
      onError(new CotalError(ErrorCode.Unavailable, INCOMPLETE_LIST, { cause }));
    }
  }

  #startReleasing({ key, role }: CallerShare): void {
    const isRunning = this.#releasing.has(key);
    this.#releasing.set(key, true);
    if (isRunning) return;
    const run = async (): Promise<void> => {
      try {
        while (this.#releasing.get(key) === true) {
          this.#releasing.set(key, false);
          await this.#releaseDue(key, role);
        }
      } finally {
        this.#releasing.delete(key);
      }
    };
    run().catch(this.#options.onError);
  }

  async #releaseDue(shareKey: string, role: string): Promise<void> {
    const { open, readLimits, advance } = this.#options;
    const [limits] = await Promise.all([readLimits(role), this.#catchUp(CATCH_UP_MS)]);
    const tried = new Set<string>();
    const releaseShare = async (key: string): Promise<void> => {
      for (;;) {
        const share = open.shares.get(key);
        const next = share && this.#oldestDue(share, limits);
        if (next === undefined || tried.has(next.key)) return;
        tried.add(next.key);
        await advance(next);
      }
    };
    await releaseShare(shareKey);
    // Other callers' follow-ups may have waited for this caller's request to leave the role's queue.
    const followUps = [...(open.lines.get(role)?.heldFollowUps.values() ?? [])];
    for (const key of new Set(followUps.flatMap(({ share }) => share?.key ?? []))) await releaseShare(key);
  }

  /** Without limits, as after they have been removed, every held request is due. */
  #oldestDue(share: CallerShare, limits: CallerLimits | undefined): OpenRequest | undefined {
    if (limits !== undefined && !hasHourlyRoom(share, limits)) return undefined;
    const oldestByRoute = new Map<string, { readonly route: RequestTarget; readonly request: OpenRequest }>();
    for (const request of share.open.values()) {
      const { heldFor: route, createdAt } = request;
      if (route === undefined) continue;
      const oldest = oldestByRoute.get(nameOf(route))?.request;
      if (oldest === undefined || createdAt < oldest.createdAt) oldestByRoute.set(nameOf(route), { route, request });
    }
    const due = [...oldestByRoute.values()].filter(
      ({ route, request }) => !limits || this.#hasRoom(share, route, request.dueAt),
    );
    return due.map(({ request }) => request).toSorted((a, b) => a.createdAt - b.createdAt)[0];
  }

  /** Whether the caller may have one more request on this route. `dueAt` says since when that request has waited. */
  #hasRoom(share: CallerShare, route: RequestTarget, dueAt = Date.now()): boolean {
    if (countQueued(share, route) >= MAX_QUEUED) return false;
    if ("role" in route) return true;
    const inLineSince = Math.max(dueAt, share.followUpStartedAt);
    const isAhead = ({ share: other, queuedAt = Infinity }: OpenRequest): boolean =>
      other !== share && queuedAt <= inLineSince;
    return ![...(this.#options.open.lines.get(share.role)?.queued.values() ?? [])].some(isAhead);
  }
}

function hasHourlyRoom({ releases }: CallerShare, { maxRequestsPerHour }: CallerLimits): boolean {
  if (releases.size < maxRequestsPerHour) return true;
  const cutoff = Date.now() - HOUR_MS;
  return [...releases.values()].filter((at) => at > cutoff).length < maxRequestsPerHour;
}

const countQueued = ({ open }: CallerShare, route: RequestTarget): number =>
  [...open.values()].filter(({ waitsFor }) => isSameTarget(waitsFor, route)).length;
