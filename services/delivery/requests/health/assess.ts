/** Decides which roles, agents and publications have a problem. The alerts, `cotal doctor` and the console all show this. */
import {
  HEALTH_LIMITS,
  HEALTH_PROBLEMS,
  type HealthProblem,
  type HealthSubject,
  type RequestHealth,
  type SubjectHealth,
} from "../../../../shared/requests/contract/health.ts";
import { type OpenRequest, type RequestHistory, type Result, subjectKey, subjectsOf } from "./history.ts";
import { type HealthThresholds, answerThresholdMs } from "./thresholds.ts";

const MINUTE_MS = 60_000;
const MAX_REPORTED_SUBJECTS = 50;
const MAX_CURRENCIES = 4;

type Facts = { readonly subject: HealthSubject; readonly open: OpenRequest[]; results: readonly Result[] };

export function assess(history: RequestHistory, thresholds: HealthThresholds, now: number): SubjectHealth[] {
  const bySubject = new Map<string, Facts>();
  const factsOf = (subject: HealthSubject): Facts => {
    const facts = bySubject.get(subjectKey(subject)) ?? { subject, open: [], results: [] };
    bySubject.set(subjectKey(subject), facts);
    return facts;
  };
  history.removeOld(now);
  for (const request of history.openRequests())
    for (const subject of subjectsOf(request)) factsOf(subject).open.push(request);
  for (const { subject, results } of history.results()) factsOf(subject).results = results;
  return Array.from(bySubject.values(), (facts) => healthOf(facts, thresholds, now));
}

export function reportOf(all: readonly SubjectHealth[]): RequestHealth {
  const hasProblem = ({ problems }: SubjectHealth): boolean => problems.length > 0;
  const load = ({ waiting, working, latest }: SubjectHealth): number => waiting + working + latest.count;
  const sorted = all.toSorted((a, b) => Number(hasProblem(b)) - Number(hasProblem(a)) || load(b) - load(a));
  const rest = sorted.slice(MAX_REPORTED_SUBJECTS);
  return {
    subjects: sorted.slice(0, MAX_REPORTED_SUBJECTS),
    omitted: { subjects: rest.length, withProblems: rest.filter(hasProblem).length },
  };
}

function healthOf(facts: Facts, thresholds: HealthThresholds, now: number): SubjectHealth {
  const { subject, open, results } = facts;
  const { stuckMs } = thresholds;
  const idleMsOf = ({ idleSince = now }: OpenRequest): number => now - idleSince;
  const waits = open.filter(({ state }) => state === "waiting").map(idleMsOf);
  const stalledMs = stuckMs * HEALTH_LIMITS.stalledFactor;
  const stalled = open.filter((request) => request.state === "working" && idleMsOf(request) >= stalledMs).length;
  const oldestWaitingMs = waits.reduce((longest, waitMs) => Math.max(longest, waitMs), 0);
  const longWaits = waits.filter((waitMs) => waitMs >= stuckMs * HEALTH_LIMITS.backlogFraction).length;
  const deciding = countResults(results.slice(0, HEALTH_LIMITS.decidingResults));
  const isStuck = oldestWaitingMs >= stuckMs;
  const late = countLate(facts, answerThresholdMs(thresholds, subject), now);
  const has: Record<HealthProblem, boolean> = {
    failing: deciding.failed >= HEALTH_LIMITS.minFailures && deciding.failed * 2 >= deciding.count,
    stuck: isStuck,
    backlog: !isStuck && longWaits >= HEALTH_LIMITS.backlog,
    stalled: stalled > 0,
    slow: late !== undefined && late.late >= HEALTH_LIMITS.minLate && late.late * 2 >= late.count,
  };
  const spanMs = Math.max(MINUTE_MS, now - (results.at(-1)?.at ?? now));
  const medianQueueMs = median(results.flatMap(({ queueMs }) => queueMs ?? []));
  const medianAnswerMs = median(results.flatMap(({ answerMs }) => answerMs ?? []));
  return {
    ...subject,
    problems: HEALTH_PROBLEMS.filter((problem) => has[problem]),
    waiting: waits.length,
    working: open.length - waits.length,
    oldestWaitingMs,
    held: open.filter(({ isHeld }) => isHeld).length,
    ...(stalled > 0 && { stalled: { count: stalled, afterMs: stalledMs } }),
    deciding,
    ...(late !== undefined && { answerTimes: late }),
    latest: countResults(results),
    perMinute: (results.length * MINUTE_MS) / spanMs,
    ...(medianQueueMs !== undefined && { medianQueueMs }),
    ...(medianAnswerMs !== undefined && { medianAnswerMs }),
    costs: sumCosts(results),
  };
}

/** An open request counts as soon as it is late. Otherwise a role that has stopped answering would look fast. */
function countLate(
  { open, results }: Facts,
  thresholdMs: number | undefined,
  now: number,
): SubjectHealth["answerTimes"] {
  if (thresholdMs === undefined) return undefined;
  const overdue = open.map(({ createdAt }) => now - createdAt).filter((ageMs) => ageMs > thresholdMs);
  const answered = results.flatMap(({ answerMs }) => answerMs ?? []);
  const times = [...overdue, ...answered].slice(0, HEALTH_LIMITS.decidingResults);
  return { thresholdMs, count: times.length, late: times.filter((ms) => ms > thresholdMs).length };
}

function countResults(results: readonly Result[]): SubjectHealth["latest"] {
  const unserved = results.filter(({ wasUnserved }) => wasUnserved === true).length;
  return {
    count: results.length,
    failed: results.filter(({ isFailed }) => isFailed).length,
    ...(unserved > 0 && { unserved }),
  };
}

const median = (values: readonly number[]): number | undefined =>
  values.toSorted((a, b) => a - b)[Math.floor(values.length / 2)];

/** An agent chooses the currency's name, so those beyond the first few are added up as `other`. */
function sumCosts(results: readonly Result[]): SubjectHealth["costs"] {
  const sums = new Map<string, number>();
  for (const { amount, currency } of results.flatMap(({ costs }) => costs)) {
    const name = sums.has(currency) || sums.size < MAX_CURRENCIES ? currency : "other";
    // JSON has no Infinity.
    sums.set(name, Math.min(Number.MAX_VALUE, (sums.get(name) ?? 0) + amount));
  }
  return Array.from(sums, ([currency, amount]) => ({ amount, currency }));
}
