/**
 * Shares a daemon's time between its callers. Each caller has a token bucket. A request costs one token, plus one for
 * every `BYTES_PER_TOKEN` of request and reply. A read can scan much more than it returns, so it pays for its CPU time
 * if that costs more.
 *
 * Invariants
 * 1. A caller that has run out is slowed only while others use the daemon, or while its own requests fail.
 * 2. Its requests then wait, unparsed and in order. They are refused only if too many wait, or for too long.
 * 3. A caller that keeps sending despite refusals is reported as flooding, through `onFlood`, which may disconnect it.
 *    Its excess requests then get no reply.
 * 4. For a minute after that, it may burst and queue only a few requests, and is reported again at the first refusal.
 *    Otherwise it would save up a full bucket each time that it is disconnected.
 */
import { LRUCache } from "lru-cache";
import { type CpuMeter, createCpuMeter } from "./cpu-meter.ts";
import { createBuckets } from "./token-buckets.ts";
import { upToEntries } from "../../core/cache-limit.ts";

export type RequestCost = { readonly replyBytes: number; readonly ok: boolean };

/**
 * Nobody waits for a `background` request, so it is no reason to slow others. A `read` is charged for CPU time, and
 * only a few run at once, so it must not be a long poll.
 */
export type RequestKind = "read" | "background" | "other";

export type BudgetedRequest = {
  readonly command: string;
  readonly bytes: number;
  readonly kind: RequestKind;
  /** Handles the request. Never rejects. */
  readonly run: () => Promise<RequestCost>;
  readonly refuse: () => void;
  /** Called once for a request that will not run, whether it is refused or dropped. */
  readonly onDiscarded?: (() => void) | undefined;
};

export type RequestBudgetOptions = {
  /** Tokens that each caller gains per second. */
  readonly perSecond: number;
  /** Called at most once in `REPORT_MS` per caller. */
  readonly onFlood: (caller: string) => void;
  readonly meter?: CpuMeter;
  /** Monotonic milliseconds. */
  readonly now: () => number;
};

export type RequestBudget = {
  readonly submit: (caller: string, request: BudgetedRequest) => void;
  /** Counts a refusal, and calls `reply` unless the caller is flooding. */
  readonly refuse: (caller: string, reply: () => void) => void;
  /** Starts all waiting requests. */
  readonly flush: () => void;
};

const BYTES_PER_TOKEN = 4096;
const CPU_MICROSECONDS_PER_TOKEN = 250;
/** Per caller, while others are active. A read's cost is known only afterwards, so a burst must not start at once. */
const MAX_RUNNING_READS = 4;
const MAX_WAIT_MS = 10_000;
/** A bucket holds this many seconds of tokens. It is also how long a caller counts as active. */
const WINDOW_SECONDS = 5;
const WINDOW_MS = WINDOW_SECONDS * 1000;
/** As many as the SDK allows to be pending on one connection. */
const MAX_WAITING = 1024;
const MAX_WAITING_BYTES = 16 * 1024 * 1024;
/** After this many failures in a row, a caller loses its burst allowance. */
const MAX_FAILURES = 256;
/** A caller that is refused more often than this is flooding (invariant 3). */
const REFUSALS = { burst: 2000, perMinute: 30_000 };
/** How long a caller is restricted after a flood, and the size of its bucket and queue meanwhile (invariant 4). */
const FLOOD_MEMORY_MS = 60_000;
const BURST_AFTER_FLOOD = 32;
/** Minimum time between reports of one caller. For this long after a report, its requests are dropped unanswered. */
const REPORT_MS = 100;
const MAX_CALLERS = 10_000;

type Caller = {
  readonly name: string;
  tokens: number;
  refilledAt: number;
  /** The cost of its last reply to each command, which is charged in advance for the next. */
  readonly replyTokens: Map<string, number>;
  runningReads: number;
  /** Consecutive failed requests. */
  failures: number;
  /** When it was last reported as flooding. */
  reportedAt: number;
  readonly waiting: { readonly request: BudgetedRequest; readonly since: number }[];
  waitingBytes: number;
};

export function createRequestBudget({
  perSecond,
  onFlood,
  now,
  meter = createCpuMeter(),
}: RequestBudgetOptions): RequestBudget {
  const capacity = perSecond * WINDOW_SECONDS;
  const callers = new LRUCache<string, Caller>(upToEntries(MAX_CALLERS));
  const refusals = createBuckets(REFUSALS, MAX_CALLERS, now);
  const activity = trackActivity(now);
  /** Has an entry for each caller with waiting requests. */
  const timers = new Map<Caller, NodeJS.Timeout>();

  const callerOf = (name: string): Caller => {
    let caller = callers.get(name);
    if (caller === undefined) callers.set(name, (caller = newCaller(name)));
    return caller;
  };
  const hasFlooded = (caller: Caller): boolean => now() - caller.reportedAt < FLOOD_MEMORY_MS;
  const mayStart = (caller: Caller): boolean => {
    const time = now();
    const maxTokens = hasFlooded(caller) ? Math.min(capacity, BURST_AFTER_FLOOD) : capacity;
    caller.tokens = Math.min(maxTokens, caller.tokens + ((time - caller.refilledAt) * perSecond) / 1000);
    caller.refilledAt = time;
    if (activity.hasOthers(caller.name)) return caller.tokens >= 1 && caller.runningReads < MAX_RUNNING_READS;
    return caller.tokens >= 1 || caller.failures === 0;
  };
  /** Debt is limited to one second, so that using an idle daemon is not paid for later. */
  const charge = (caller: Caller, tokens: number): void => {
    caller.tokens = Math.max(-perSecond, caller.tokens - tokens);
  };
  const start = (caller: Caller, request: BudgetedRequest): void => {
    const advance = caller.replyTokens.get(request.command) ?? 0;
    charge(caller, 1 + Math.floor(request.bytes / BYTES_PER_TOKEN) + advance);
    const stopMeter = request.kind === "read" ? meter() : undefined;
    if (stopMeter !== undefined) caller.runningReads += 1;
    void request.run().then(({ replyBytes, ok }) => {
      if (stopMeter !== undefined) caller.runningReads -= 1;
      const cpuTokens = (stopMeter?.() ?? 0) / CPU_MICROSECONDS_PER_TOKEN;
      const cost = Math.floor(Math.max(replyBytes / BYTES_PER_TOKEN, cpuTokens));
      caller.replyTokens.set(request.command, cost);
      caller.failures = ok ? 0 : caller.failures + 1;
      if (caller.failures === MAX_FAILURES) caller.tokens = Math.min(0, caller.tokens);
      charge(caller, cost - advance);
      if (caller.waiting.length > 0) resume(caller);
    });
  };
  const refuse = (caller: Caller, reply: () => void): void => {
    if (!hasFlooded(caller) && refusals.wait(caller.name) === 0) {
      refusals.take(caller.name);
      reply();
    } else if (now() - caller.reportedAt >= REPORT_MS) {
      caller.reportedAt = now();
      for (const { request } of caller.waiting.splice(0)) request.onDiscarded?.();
      caller.waitingBytes = 0;
      onFlood(caller.name);
    }
  };
  const resume = (caller: Caller, isFlush = false): void => {
    clearTimeout(timers.get(caller));
    timers.delete(caller);
    for (let next = caller.waiting[0]; next !== undefined; next = caller.waiting[0]) {
      const isStale = now() - next.since > MAX_WAIT_MS;
      if (!isStale && !isFlush && !mayStart(caller)) {
        // With tokens left, it is waiting for one of its reads, whose end resumes it.
        const waitMs = caller.tokens >= 1 ? WINDOW_MS : Math.ceil(((1 - caller.tokens) * 1000) / perSecond);
        timers.set(caller, setTimeout(resume, waitMs, caller));
        return;
      }
      caller.waiting.shift();
      caller.waitingBytes -= next.request.bytes;
      if (isStale) {
        next.request.onDiscarded?.();
        next.request.refuse();
      } else start(caller, next.request);
    }
  };

  return {
    submit: (name, request) => {
      const caller = callerOf(name);
      if (now() - caller.reportedAt < REPORT_MS) return request.onDiscarded?.();
      if (caller.waiting.length === 0 && mayStart(caller)) {
        // Only a caller with over half its tokens counts as active. If heavy callers counted, two of them would make
        // each other wait for tokens while the daemon had time to spare.
        if (caller.tokens > capacity / 2 && request.kind !== "background") activity.record(name);
        return start(caller, request);
      }
      const maxWaiting = hasFlooded(caller) ? BURST_AFTER_FLOOD : MAX_WAITING;
      const isFull = caller.waiting.length >= maxWaiting || caller.waitingBytes >= MAX_WAITING_BYTES;
      if (isFull) {
        request.onDiscarded?.();
        return refuse(caller, request.refuse);
      }
      caller.waiting.push({ request, since: now() });
      caller.waitingBytes += request.bytes;
      if (!timers.has(caller)) resume(caller);
    },
    refuse: (name, reply) => refuse(callerOf(name), reply),
    flush: () => {
      for (const caller of timers.keys()) resume(caller, true);
    },
  };
}

function newCaller(name: string): Caller {
  const never = Number.NEGATIVE_INFINITY;
  return {
    name,
    tokens: 0,
    refilledAt: never,
    replyTokens: new Map(),
    runningReads: 0,
    failures: 0,
    reportedAt: never,
    waiting: [],
    waitingBytes: 0,
  };
}

/** Remembering the last two distinct callers is enough to tell any caller whether another is active. */
function trackActivity(now: () => number) {
  let latest: string | undefined;
  let latestAt = Number.NEGATIVE_INFINITY;
  let previousAt = Number.NEGATIVE_INFINITY;
  return {
    record: (name: string): void => {
      if (name !== latest) previousAt = latestAt;
      latest = name;
      latestAt = now();
    },
    hasOthers: (name: string): boolean => now() - (name === latest ? previousAt : latestAt) < WINDOW_MS,
  };
}
