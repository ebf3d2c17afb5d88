/**
 * Lists the space's open requests, without their content. Every process has its own list, which it updates from its own
 * reads and writes, and by reading the rows that have changed since it last looked.
 */
import type { BegunRequest } from "../anycast/untaken.ts";
import { LRUCache } from "lru-cache";
import { batchCalls } from "../../../shared/core/async/batch-calls.ts";
import type { Bucket, Row } from "../../../shared/core/broker/storage/bucket.ts";
import { upToEntries } from "../../../shared/core/cache-limit.ts";
import { dotForm } from "../../../shared/core/contract/principals.ts";
import { HEALTH_LIMITS } from "../../../shared/requests/contract/health.ts";
import type { RequestTarget } from "../../../shared/requests/contract/requests.ts";
import { RequestRow } from "../../../shared/requests/rows.ts";
import type { CursorStore } from "./cursors.ts";
import { RowFollower } from "./row-follower.ts";
import { type Waiting, phaseOf, waitingOf } from "./state.ts";

export type OpenRequest = Pick<RequestRow, "id" | "sender" | "createdAt" | "dueAt" | "heldFor"> & {
  readonly key: string;
  readonly revision: number;
  readonly isCallersOwn: boolean;
  readonly isChild: boolean;
  readonly isDelivered: boolean;
  /** Set from when the request is sent until an agent starts on it. */
  readonly waitsFor: RequestTarget | undefined;
  /** When a role with limits got it, while no holder has taken it from the role's queue. */
  readonly queuedAt: number | undefined;
  readonly begun: BegunRequest | undefined;
  readonly share: CallerShare | undefined;
  readonly waiting: Waiting | undefined;
};

/** What decides the order between a role's queue and the follow-ups that go past it, to a holder's inbox. */
export type RoleLine = { readonly queued: Map<string, OpenRequest>; readonly heldFollowUps: Map<string, OpenRequest> };

/** One caller's requests to one role. The caller of a child is that of its tree's root. */
export type CallerShare = {
  readonly key: string;
  readonly role: string;
  readonly open: Map<string, OpenRequest>;
  /** The `releasedAt` of open and ended requests, by key. `prune` removes those from over an hour ago. */
  readonly releases: Map<string, number>;
  /** When one of its follow-ups last left a holder's inbox, which made room for the next. */
  followUpStartedAt: number;
};

export type RowListener = (key: string, row: RequestRow | undefined) => void;

export const HOUR_MS = 3_600_000;
const RECENT_MS = Math.max(HOUR_MS, HEALTH_LIMITS.windowMs);
const MAX_RECENTLY_ENDED = 4096;

const callerOf = ({ caller, sender, ancestors }: RequestRow): string =>
  caller === undefined ? (ancestors?.[0]?.sender ?? dotForm(sender)) : dotForm(caller);

/** False if an agent has made the request while it worked for the caller. */
export const isCallersOwn = ({ sender, ancestors }: RequestRow): boolean =>
  ancestors === undefined || ancestors[0]?.sender === dotForm(sender);

export const shareKeyOf = (request: RequestRow): string => `${callerOf(request)} ${JSON.stringify(request.to)}`;

const begunOf = ({ route, seq, startedAt }: RequestRow): BegunRequest | undefined =>
  route !== undefined && "role" in route && seq !== undefined && startedAt !== undefined
    ? { role: route.role, seq }
    : undefined;

export class OpenRequests {
  /** By key. The sweep moves a request that it has checked to the end. */
  readonly byKey = new Map<string, OpenRequest>();
  readonly shares = new Map<string, CallerShare>();
  /** By role. */
  readonly lines = new Map<string, RoleLine>();
  /** Gets every changed row that `catchUp` reads. */
  onRow: RowListener | undefined;

  readonly #records: Bucket;
  readonly #follower: RowFollower<RequestRow>;
  /** A scan can return an older value than this process has just written. */
  readonly #endedRevisions = new LRUCache<string, number>(upToEntries(MAX_RECENTLY_ENDED));
  /** The requests that were open before a reconnect, and have not been read since. */
  readonly #unconfirmed = new Set<string>();

  constructor(store: CursorStore) {
    this.#records = store.records;
    this.#follower = new RowFollower(store, {
      kind: "request",
      schema: RequestRow,
      onRow: (key, row) => this.#recordChange(key, row),
      // Hourly limits and the health figures count ended requests too.
      neededUntil: ({ end, releasedAt = 0 }) => (end === undefined ? 0 : Math.max(end.at, releasedAt) + RECENT_MS),
      onRestart: () => this.#startAgain(),
    });
  }

  /** Reads the rows that any process has changed before this call. */
  readonly catchUp = batchCalls<void, void>(async (calls) => {
    await this.#follower.read();
    for (const key of this.#unconfirmed) {
      const row = await this.#records.readIfValid(key, RequestRow);
      if (row === undefined) this.forget(key);
      else this.#recordChange(key, row);
    }
    return calls;
  });

  /** Lets the next start skip the requests that ended long ago. */
  save(): Promise<void> {
    return this.#follower.save(Array.from(this.byKey.values(), ({ revision }) => revision));
  }

  #recordChange(key: string, row: Row<RequestRow>): void {
    this.#unconfirmed.delete(key);
    this.onRow?.(key, row.value);
    this.record(key, row);
  }

  /** A broker that has lost its newest rows uses their revisions again. */
  #startAgain(): void {
    this.#endedRevisions.clear();
    for (const request of this.byKey.values()) {
      this.#put({ ...request, revision: 0 });
      this.#unconfirmed.add(request.key);
    }
  }

  record(key: string, { value, revision }: Row<RequestRow>): void {
    if (revision <= (this.byKey.get(key)?.revision ?? this.#endedRevisions.get(key) ?? 0)) return;
    const { id, sender, createdAt, dueAt, heldFor, releasedAt, route, ancestors, receivedBy } = value;
    if (releasedAt !== undefined && releasedAt > Date.now() - HOUR_MS) this.#recordRelease(key, value, releasedAt);
    const phase = phaseOf(value);
    if (phase === "ended" || phase === "erased") {
      this.#endedRevisions.set(key, revision);
      return this.#remove(key);
    }
    const share = this.shareOf(value);
    // A later actor of the sender's name can have used the key for another role.
    if (this.byKey.get(key)?.share !== share) this.#remove(key);
    const waitsFor = phase === "routed" ? route : undefined;
    const isQueued = waitsFor !== undefined && "role" in waitsFor && receivedBy === undefined;
    this.#put({
      key,
      revision,
      id,
      sender,
      createdAt,
      dueAt,
      share,
      isCallersOwn: isCallersOwn(value),
      isChild: ancestors !== undefined,
      isDelivered: phase === "delivered",
      waiting: waitingOf(value),
      waitsFor,
      begun: begunOf(value),
      queuedAt: isQueued ? releasedAt : undefined,
      heldFor: phase === "held" ? heldFor : undefined,
    });
  }

  #recordRelease(key: string, request: RequestRow, releasedAt: number): void {
    const { route, end, startedAt = end?.at ?? 0 } = request;
    const share = this.shareOf(request);
    if (share === undefined) return;
    share.releases.set(key, releasedAt);
    if (route !== undefined && "agent" in route) share.followUpStartedAt = Math.max(share.followUpStartedAt, startedAt);
  }

  /** Returns undefined for a request to an agent by name. */
  shareOf(request: RequestRow): CallerShare | undefined {
    const { to } = request;
    if ("agent" in to) return undefined;
    const key = shareKeyOf(request);
    const share = this.shares.get(key) ?? {
      key,
      role: to.role,
      open: new Map(),
      releases: new Map(),
      followUpStartedAt: 0,
    };
    this.shares.set(key, share);
    return share;
  }

  /** Forgets the callers that have no open request, and have had none released in the last hour. */
  prune(): void {
    const cutoff = Date.now() - HOUR_MS;
    for (const { key, open, releases } of this.shares.values()) {
      for (const [request, at] of releases) if (at <= cutoff) releases.delete(request);
      if (open.size + releases.size === 0) this.shares.delete(key);
    }
    for (const [role, { queued, heldFollowUps }] of this.lines)
      if (queued.size + heldFollowUps.size === 0) this.lines.delete(role);
  }

  /** Call it if an open request's row no longer exists. */
  forget(key: string): void {
    this.#unconfirmed.delete(key);
    this.onRow?.(key, undefined);
    this.#remove(key);
  }

  #put(request: OpenRequest): void {
    const { key, share, queuedAt, heldFor } = request;
    this.#leaveLine(key);
    this.byKey.set(key, request);
    if (share === undefined) return;
    share.open.set(key, request);
    if (queuedAt !== undefined) this.#lineOf(share.role).queued.set(key, request);
    if (heldFor !== undefined && "agent" in heldFor) this.#lineOf(share.role).heldFollowUps.set(key, request);
  }

  #remove(key: string): void {
    this.#leaveLine(key);
    this.byKey.get(key)?.share?.open.delete(key);
    this.byKey.delete(key);
  }

  #lineOf(role: string): RoleLine {
    const line = this.lines.get(role) ?? { queued: new Map(), heldFollowUps: new Map() };
    this.lines.set(role, line);
    return line;
  }

  #leaveLine(key: string): void {
    const line = this.lines.get(this.byKey.get(key)?.share?.role ?? "");
    line?.queued.delete(key);
    line?.heldFollowUps.delete(key);
  }
}
