/**
 * Metrics of requests by role and publication.
 *
 * Invariants
 * 1. A role becomes a label value only once an actor has it, or the operator has published it.
 * 2. The alerts use the gauges, which come from stored rows. They thus need no counter to have been scraped at 0.
 */
import { type Metrics, OTHER, boundValues } from "../../../shared/daemon/process/metrics.ts";
import { HEALTH_PROBLEMS, type SubjectHealth } from "../../../shared/requests/contract/health.ts";
import { END_STATES, type RequestTarget } from "../../../shared/requests/contract/requests.ts";
import type { RequestRow } from "../../../shared/requests/rows.ts";
import type { RequestTelemetry } from "../requests/context.ts";
import { type OpenRequest, answerMsOf, queueMsOf } from "../requests/health/history.ts";
import { sumUsage } from "../../../shared/requests/sum-usage.ts";

export type RoleTelemetry = Omit<
  RequestTelemetry,
  "onLimit" | "onCallerLimit" | "onSwept" | "onConversations" | "onError"
>;
type Series = { readonly space: string; readonly role: string; readonly publication: string };

/** No role can have these names. */
const BY_NAME = "(by name)";
const UNKNOWN = "(unknown)";
/** Leaves room in the registry's limit for the values above, for `other`, and for the empty value. */
const MAX_NAMES = 95;
const SECONDS_BUCKETS = [0.1, 0.5, 1, 5, 15, 30, 60, 120, 300, 600, 1800, 3600];
const CURRENCY = /^[A-Z]{3}$/;
const LABELS = ["space", "role", "publication"] as const;

function register(metrics: Metrics) {
  const { prefix } = metrics;
  return {
    ended: metrics.counter({
      name: `${prefix}role_results_total`,
      help: "Requests that have ended, and A2A tasks of published workflows, by state.",
      labels: [...LABELS, "state"],
    }),
    queue: metrics.histogram({
      name: `${prefix}role_queue_seconds`,
      help: "Time from sending a request until an agent starts on it.",
      labels: LABELS,
      buckets: SECONDS_BUCKETS,
    }),
    answer: metrics.histogram({
      name: `${prefix}role_answer_seconds`,
      help: "Time from sending a request until it is answered.",
      labels: LABELS,
      buckets: SECONDS_BUCKETS,
    }),
    tokens: metrics.counter({
      name: `${prefix}role_tokens_total`,
      help: "Tokens that agents have reported for ended requests. A child request counts for its own role.",
      labels: LABELS,
    }),
    cost: metrics.counter({
      name: `${prefix}role_cost_total`,
      help: "Cost that agents have reported for ended requests. A child request counts for its own role.",
      labels: [...LABELS, "currency"],
    }),
    open: metrics.gauge({
      name: `${prefix}role_open_requests`,
      help: "Requests that are waiting or working, except those that wait for an earlier one of their thread. Every process reports those of the whole space.",
      labels: [...LABELS, "state"],
    }),
    oldest: metrics.gauge({
      name: `${prefix}role_oldest_waiting_seconds`,
      help: "Age of the oldest request that no agent has started on, or 0. Every process reports those of the whole space.",
      labels: LABELS,
    }),
    problems: metrics.gauge({
      name: `${prefix}role_problems`,
      help: "Roles, agents or publications that cotal doctor reports, by reason: failing, stuck, backlog, stalled or slow. Every process reports those of the whole space.",
      labels: [...LABELS, "reason"],
    }),
  };
}

export function roleTelemetry(metrics: Metrics): (space: string) => RoleTelemetry {
  const { ended, queue, answer, tokens, cost, open, oldest, problems } = register(metrics);
  // The registry's own limit would let several series that it merges overwrite each other's gauges.
  const [limitRole, limitPublication] = [nameLimiter(), nameLimiter()];

  return (space) => {
    const roles = new Set<string>();
    /** The series that have gauges, by their JSON. Each stays, with 0, when its requests are gone. */
    const [withOpen, withProblems] = [new Map<string, Series>(), new Map<string, Series>()];

    const roleLabel = (to: RequestTarget): string => {
      if ("agent" in to) return BY_NAME;
      return roles.has(to.role) ? limitRole(to.role) : UNKNOWN;
    };
    const seriesOf = (to: RequestTarget | undefined, publication?: string): Series => ({
      space,
      role: to === undefined ? "" : roleLabel(to),
      publication: publication === undefined ? "" : limitPublication(publication),
    });
    const seriesOfRow = ({ to, publication, agent }: RequestRow): Series => {
      if ("role" in to && agent !== undefined) roles.add(to.role);
      return seriesOf(to, publication);
    };
    const seriesOfSubject = ({ kind, name }: SubjectHealth): Series => {
      if (kind === "publication") return seriesOf(undefined, name);
      if (kind === "other") return { space, role: UNKNOWN, publication: "" };
      return seriesOf(kind === "role" ? { role: name } : { agent: name });
    };
    /** Prometheus sees no increase in a counter that first appears above 0. */
    const create = (series: Series): void => {
      for (const state of END_STATES) ended.inc({ ...series, state }, 0);
      queue.create(series);
      answer.create(series);
      tokens.inc(series, 0);
      cost.inc({ ...series, currency: "USD" }, 0);
    };
    const addUsage = (request: RequestRow, counted: readonly RequestRow[]): void => {
      const [series, total, earlier] = [seriesOfRow(request), sumUsage([request]), sumUsage(counted)];
      tokens.inc(series, increase(earlier.tokens, total.tokens));
      for (const { amount, currency } of total.costs) {
        const before = earlier.costs.find((each) => each.currency === currency)?.amount ?? 0;
        cost.inc({ ...series, currency: CURRENCY.test(currency) ? currency : OTHER }, increase(before, amount));
      }
    };
    const setOpen = (series: Series, requests: readonly OpenRequest[]): void => {
      const [now, waiting] = [Date.now(), requests.filter(({ state }) => state === "waiting")];
      open.set({ ...series, state: "waiting" }, waiting.length);
      open.set({ ...series, state: "working" }, requests.length - waiting.length);
      oldest.set(series, waiting.reduce((longest, { createdAt }) => Math.max(longest, now - createdAt), 0) / 1000);
    };
    const setProblems = (series: Series, subjects: readonly SubjectHealth[]): void => {
      for (const reason of HEALTH_PROBLEMS)
        problems.set({ ...series, reason }, subjects.filter((each) => each.problems.includes(reason)).length);
    };

    for (const role of [BY_NAME, UNKNOWN]) create({ space, role, publication: "" });
    return {
      onRole: (role) => {
        roles.add(role);
        create(seriesOf({ role }));
      },
      onPublication: ({ name, to }) => {
        if ("role" in to) roles.add(to.role);
        create(seriesOf("start" in to ? undefined : to, name));
      },
      onStarted: (request) => queue.observe(seriesOfRow(request), (queueMsOf(request) ?? 0) / 1000),
      onEnded: (request) => {
        if (request.end === undefined) return;
        const [series, answerMs] = [seriesOfRow(request), answerMsOf(request)];
        ended.inc({ ...series, state: request.end.state });
        if (answerMs !== undefined) answer.observe(series, answerMs / 1000);
        addUsage(request, []);
      },
      onLateUsage: (before, after) => addUsage(after, [before]),
      onWorkflowTaskEnded: ({ publication, end, lastMessageAt }) => {
        if (end === undefined) return;
        const series = seriesOf(undefined, publication);
        ended.inc({ ...series, state: end.state === "completed" ? "answered" : end.state });
        if (end.state === "completed") answer.observe(series, Math.max(0, end.at - lastMessageAt) / 1000);
      },
      onAssessed: (subjects, requests) => {
        setEach(withOpen, requests, ({ to, publication }) => seriesOf(to, publication), setOpen);
        setEach(withProblems, subjects, seriesOfSubject, setProblems);
      },
    };
  };
}

function nameLimiter(): (name: string) => string {
  const limit = boundValues(["role"], MAX_NAMES);
  return (name) => limit({ role: name }).role;
}

/** A counter refuses a negative or infinite step, and an agent can report any amount. */
const increase = (before: number, after: number): number =>
  Number.isFinite(after - before) ? Math.max(0, after - before) : 0;

/** Calls `set` with the items of each series, also for the series in `known` that no longer have any. */
function setEach<T>(
  known: Map<string, Series>,
  items: readonly T[],
  seriesOf: (item: T) => Series,
  set: (series: Series, items: readonly T[]) => void,
): void {
  const groups = new Map<string, T[]>();
  for (const item of items) {
    const series = seriesOf(item);
    const key = JSON.stringify(series);
    known.set(key, series);
    const group = groups.get(key) ?? [];
    group.push(item);
    groups.set(key, group);
  }
  for (const [key, series] of known) set(series, groups.get(key) ?? []);
}
