/**
 * Reads or watches the roster of online peers (§6).
 *
 * Invariants
 * 1. A failed read throws. It never returns a partial roster.
 * 2. An invalid record is reported and skipped without affecting the others.
 * 3. A watch is current only after a complete snapshot, and needs a new one after a disconnect or stall. Snapshots also
 *    repeat periodically, in case live updates are missed.
 * 4. A peer is reported as gone only if it said so, or if its heartbeats stopped while our connection was working.
 */
import type { Msg, NatsConnection } from "@nats-io/transport-node";
import { eachPage } from "../../../core/async/each-page.ts";
import { headersOf } from "../../../core/broker/headers.ts";
import {
  CotalError,
  ErrorCode,
  Outcome,
  malformedReply,
  notExecuted,
  toCotalError,
} from "../../../core/contract/errors.ts";
import { kvAll, kvKeyOf } from "../../../core/contract/broker-subjects.ts";
import { Header, hasProvenance } from "../../../core/contract/headers.ts";
import { spaceNames } from "../../../core/contract/names.ts";
import { type Principal, isOwnerToken, parseDotForm } from "../../../core/contract/principals.ts";
import { keepStart } from "../../../core/contract/shorten.ts";
import { HEARTBEAT_MS, LIVENESS_WINDOW_MS, type RosterEntry, readPresence } from "../../contract/presence.ts";
import { type Events, Rail } from "../events.ts";
import type { Reads } from "../reads.ts";

const PAGE = 1000;

/** Returns every presence record. Stale ones have the status `offline`. */
export async function readRoster(
  reads: Reads,
  events: Pick<Events, "rejected">,
  now: () => number,
): Promise<RosterEntry[]> {
  const entries = new Map<string, RosterEntry>();
  const stuck = () => malformedReply("the roster cursor did not advance");
  for await (const page of eachPage((at) => reads.roster({ limit: PAGE, ...at }), stuck)) {
    for (const { key, value } of page.records) {
      const read = readPresence(key, value, now());
      if (read.ok) entries.set(key, read.entry);
      else events.rejected(Rail.Presence, "presence", read.why);
    }
  }
  return [...entries.values()];
}

/**
 * Resolves `owner.actor` or a roster name. Names are self-declared, so actors of the caller's `owner` take priority,
 * and then online peers. Throws `conflict` if the name is still ambiguous.
 */
export async function resolveFromRoster(
  who: string,
  roster: () => Promise<RosterEntry[]>,
  owner?: string,
): Promise<Principal> {
  const direct = parseDotForm(who);
  if (direct !== undefined && isOwnerToken(direct.owner)) return direct;
  const named = (await roster()).filter((entry) => entry.name === who);
  const own = named.filter(({ id }) => owner !== undefined && parseDotForm(id)?.owner === owner);
  const candidates = own.length > 0 ? own : named;
  const live = candidates.filter((entry) => entry.live);
  const found = live.length > 0 ? live : candidates;
  const [only] = found;
  if (only === undefined) {
    throw notExecuted(
      ErrorCode.NotFound,
      `no peer on the roster is named ${JSON.stringify(keepStart(who, 128))}`,
      direct === undefined
        ? "list peers with cotal who, or use owner.actor, which also reaches an offline peer"
        : `${direct.owner} is not an owner token; cotal who --json shows each peer's owner.actor, such as u_….${direct.actor}`,
    );
  }
  if (found.length > 1) {
    const ids = found.map((entry) => entry.id).toSorted();
    throw new CotalError(
      ErrorCode.Conflict,
      `${found.length} peers are called ${JSON.stringify(who)}: ${ids.join(", ")}`,
      {
        outcome: Outcome.NotExecuted,
        next: "use the owner.actor of the one you mean",
        details: ids.map((id) => ({ kind: "ai.cotal.roster.match", id })),
      },
    );
  }
  const principal = parseDotForm(only.id);
  if (principal !== undefined) return principal;
  throw notExecuted(ErrorCode.NotFound, "the peer with that name has an invalid id");
}

/** What `session.watchRoster` passes to its callback. */
export type RosterChange =
  | { readonly type: "joined" | "changed" | "left"; readonly entry: RosterEntry }
  /** The view became up to date, or stale. */
  | { readonly type: "current" | "not-current" };

/** A live view of the roster, from `session.watchRoster`. */
export type RosterWatch = {
  /** False until the first snapshot, and while the connection is down or stalled. */
  readonly current: () => boolean;
  readonly entries: () => readonly RosterEntry[];
  readonly stop: () => void;
};

export type RosterWatchOptions = {
  readonly nc: NatsConnection;
  readonly space: string;
  readonly reads: Reads;
  readonly events: Events;
  readonly onChange: (change: RosterChange) => void;
  readonly isUp: () => boolean;
  /** Epoch milliseconds. */
  readonly now: () => number;
};

/** A watch as its session sees it. The session calls `down` when it disconnects and `up` when it reconnects. */
export type OwnedWatch = RosterWatch & { readonly down: () => void; readonly up: () => void };

const TICK_MS = 1000;
/** The view is stale once a ping to the broker has gone unanswered for this many ticks of `TICK_MS`. */
const STALLED_TICKS = 3;
/** Peers may have been cut off by the same outage, so they get this long to send a heartbeat after it. */
const RECOVERY_MS = 2 * HEARTBEAT_MS;
const RESNAPSHOT_MS = 30_000;
const RETRY_MS = 2000;

export function watchRoster(options: RosterWatchOptions): OwnedWatch {
  const { nc, events, now, onChange } = options;
  const { presence } = spaceNames(options.space).bucket;
  const entries = new Map<string, RosterEntry>();
  let current = false;
  let stopped = false;
  let reading = false;
  let nextSnapshot = 0;
  let interruptedAt = Number.NEGATIVE_INFINITY;
  let ping: { ticks: number } | undefined;

  const applyEntry = (entry: RosterEntry): void => {
    const before = entries.get(entry.id);
    // A snapshot may be older than a live update.
    if (before !== undefined && before.ts > entry.ts) return;
    // Ignore a heartbeat that is too old: newer ones may be queued behind it. `expireSilentPeers` detects departures.
    if (before?.live === true && now() - entry.ts > LIVENESS_WINDOW_MS) return;
    entries.set(entry.id, entry);
    if (entry.live && before?.live !== true) onChange({ type: "joined", entry });
    else if (!entry.live && before?.live === true) onChange({ type: "left", entry });
    else if (before !== undefined && differs(before, entry)) onChange({ type: "changed", entry });
  };
  const markOffline = (entry: RosterEntry): void => {
    if (!entry.live) return;
    const { statusSince: _since, attention: _attention, ...rest } = entry;
    const left: RosterEntry = { ...rest, live: false, status: "offline" };
    entries.set(entry.id, left);
    onChange({ type: "left", entry: left });
  };

  const receive = (message: Msg): void => {
    const headers = headersOf(message);
    if (headers === "unreadable" || hasProvenance(headers?.keys() ?? [])) {
      return events.rejected(Rail.Presence, "stored-copy", "carries a stored-message header");
    }
    const key = kvKeyOf(presence, message.subject);
    if (key === undefined) return;
    // The presence record was deleted or purged.
    if (headers?.get(Header.KvOperation)) {
      const gone = entries.get(key);
      return gone === undefined ? undefined : markOffline(gone);
    }
    const read = readPresence(key, parse(message), now());
    if (read.ok) applyEntry(read.entry);
    else events.rejected(Rail.Presence, "presence", read.why);
  };

  const setCurrent = (next: boolean): void => {
    if (current === next) return;
    current = next;
    onChange({ type: next ? "current" : "not-current" });
  };
  const snapshot = async (): Promise<void> => {
    if (reading || stopped) return;
    reading = true;
    const interruption = interruptedAt;
    try {
      for (const entry of await readRoster(options.reads, events, now)) applyEntry(entry);
      // The connection dropped or stalled during the read, so this snapshot may have missed updates.
      if (interruptedAt !== interruption) return;
      nextSnapshot = now() + RESNAPSHOT_MS;
      if (!stopped && options.isUp()) setCurrent(true);
    } catch (thrown) {
      nextSnapshot = now() + RETRY_MS;
      setCurrent(false);
      events.emit({ type: "refused", error: toCotalError(thrown) });
    } finally {
      reading = false;
    }
  };

  const subscription = nc.subscribe(kvAll(presence), {
    callback: (error, message) => {
      if (error === null) receive(message);
    },
  });
  const markStale = (): void => {
    interruptedAt = now();
    nextSnapshot = 0;
    setCurrent(false);
  };

  /** Marks silent peers offline. It pings first, so that heartbeats still in transit arrive before it decides. */
  const expireSilentPeers = async (): Promise<void> => {
    const sentAt = now();
    ping = { ticks: 0 };
    const isAnswered = await nc.flush().then(
      () => true,
      () => false,
    );
    ping = undefined;
    if (!isAnswered || stopped || sentAt - interruptedAt < RECOVERY_MS) return;
    for (const entry of entries.values()) if (sentAt - entry.ts > LIVENESS_WINDOW_MS) markOffline(entry);
  };

  const tick = (): void => {
    if (!options.isUp()) return;
    if (ping === undefined) void expireSilentPeers();
    else if ((ping.ticks += 1) >= STALLED_TICKS) return markStale();
    if (now() >= nextSnapshot) void snapshot();
  };
  const timer = setInterval(tick, TICK_MS);
  void snapshot();

  return {
    current: () => current,
    entries: () => [...entries.values()],
    down: markStale,
    up: () => {
      ping = undefined;
      markStale();
      void snapshot();
    },
    stop: () => {
      stopped = true;
      clearInterval(timer);
      subscription.unsubscribe();
    },
  };
}

function parse(message: Msg): unknown {
  try {
    return message.json();
  } catch {
    return undefined;
  }
}

/** Ignores `ts`, so that a plain heartbeat does not count as a change. */
function differs(before: RosterEntry, after: RosterEntry): boolean {
  return JSON.stringify({ ...before, ts: 0 }) !== JSON.stringify({ ...after, ts: 0 });
}
