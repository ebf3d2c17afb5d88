/** Checks a fault test's history for safety, and for progress during each fault. No I/O. */
import { faultName } from "./faults.ts";
import {
  type EventOf,
  type FaultPeriod,
  type History,
  type Operation,
  type WorkKind,
  eventsOf,
  faultPeriods,
  operationsOf,
} from "./history.ts";
import { completedAt, failedWork, spanOf, stalledWork, unfinishedWork } from "./progress.ts";

export type Violation = {
  readonly rule: "lost" | "repeated" | "wrong-outcome" | "revoked-access" | "no-progress" | "without-fault" | "exited";
  readonly detail: string;
};

/**
 * Work that is begun this soon after a fault counts as in flight. It is the work most likely to be sent to the faulty
 * process, and it may succeed before anyone has noticed the fault.
 */
const ONSET_MS = 5000;
/** Work that is begun this long after a fault must not fail. */
const FAILOVER_MS = 30_000;
/** How long after its broker has recovered a session may outlive a revocation that the broker had not confirmed. */
const EVICTION_MS = 30_000;
/** How long after an ack the position of a consumer with one replica may be unsaved. */
const UNSAVED_MS = 10_000;

const MESSAGES: ReadonlySet<WorkKind> = new Set(["post", "dm", "role"]);
/** Work that leaves nothing to read back once it is received. */
const CONSUMED: ReadonlySet<WorkKind> = new Set(["dm", "role", "return"]);
/** Work that succeeds only through a handler. */
const HANDLED: ReadonlySet<WorkKind> = new Set(["action", "pool", "run", "slow-run", "serving", "return"]);

export function checkHistory(history: History, hasOneReplica = false): Violation[] {
  const operations = operationsOf(history);
  const periods = faultPeriods(history);
  const under = (rule: Violation["rule"], details: readonly string[]) => details.map((detail) => ({ rule, detail }));
  return [
    ...under("lost", operations.flatMap(losses)),
    ...under(
      "repeated",
      operations.filter((each) => !isRepeatFromPosition(each, periods, hasOneReplica)).flatMap(repeats),
    ),
    ...under("wrong-outcome", operations.flatMap(wrongOutcomes)),
    ...under("revoked-access", revokedAccess(history, periods)),
    ...under("no-progress", standstills(operations, periods)),
    ...under("without-fault", troubleWithoutFault(history, operations, periods)),
    ...under("exited", exits(history, periods)),
  ];
}

function losses(operation: Operation): string[] {
  const { id, kind, acknowledged, succeeded, readBack } = operation;
  if (acknowledged === undefined) return [];
  if (MESSAGES.has(kind) && succeeded !== undefined && completedAt(operation) === Infinity)
    return [`${id} did not reach every recipient`];
  if (CONSUMED.has(kind)) return [];
  const stored = readBack?.results[0];
  if (stored === undefined) return [`${id} has no stored result`];
  if (succeeded !== undefined && succeeded.result !== stored)
    return [`${id} had the result ${succeeded.result}, and now has ${stored}`];
  return [];
}

function repeats({ id, kind, effects, readBack }: Operation): string[] {
  if (readBack !== undefined && readBack.results.length > 1) return [`${id} is stored more than once`];
  const hasSilentRepeat = effects.some((effect, index) =>
    effects.slice(0, index).some((earlier) => !mayRepeat(kind, earlier, effect)),
  );
  return hasSilentRepeat ? [`the handler of ${id} ran again without being told`] : [];
}

/**
 * A consumer with one replica delivers again what was acknowledged just before a broker was lost, or while it was away. A
 * session drops such a message, but a new one cannot. The returning actor has a new session each time, and in every space
 * it reads before its inbox has the other replicas back.
 */
function isRepeatFromPosition(
  { kind, effects }: Operation,
  periods: readonly FaultPeriod[],
  hasOneReplica: boolean,
): boolean {
  const isInNewProcesses = new Set(effects.map(({ pid }) => pid)).size === effects.length;
  const canRepeat = kind === "return" || (kind === "dm" && hasOneReplica && isInNewProcesses);
  const isOneMessage = new Set(effects.map(({ key }) => key)).size === 1;
  const brokerLosses = periods.filter(({ fault }) => fault.target === "broker" || fault.target === "machine");
  const isNearLoss = (effect: EventOf<"effect">): boolean =>
    brokerLosses.some(({ at, recoveredAt }) => at - UNSAVED_MS <= effect.at && effect.at <= recoveredAt);
  return canRepeat && isOneMessage && effects.slice(0, -1).every(isNearLoss);
}

function mayRepeat(kind: WorkKind, earlier: EventOf<"effect">, later: EventOf<"effect">): boolean {
  // A run's write call is made at most once.
  if (kind === "run" || kind === "slow-run" || earlier.key !== later.key) return false;
  // Live posts and Serving commands have no attempt number. Another process recognises them by their key.
  if ((kind === "post" || kind === "serving") && earlier.pid !== later.pid) return true;
  return earlier.attempt !== later.attempt;
}

function wrongOutcomes({ id, kind, effects, acknowledged, succeeded, failed }: Operation): string[] {
  if (succeeded !== undefined && HANDLED.has(kind) && effects.length === 0) return [`${id} succeeded, but never ran`];
  // After an acknowledgement, an error can be about reading the result. A run reports the outcome of its call.
  const isAboutTheWork = acknowledged === undefined || kind === "run" || kind === "slow-run";
  if (isAboutTheWork && failed?.outcome === "not-executed" && effects.length > 0)
    return [`${id} ran, but was reported as not executed: ${failed.message}`];
  return [];
}

function revokedAccess(history: History, periods: readonly FaultPeriod[]): string[] {
  const revocations = new Map(eventsOf(history, "revoked").map((event) => [event.actor, event]));
  return eventsOf(history, "access").flatMap(({ actor, via, begunAt, isAllowed, machine }) => {
    const revoked = revocations.get(actor);
    if (revoked === undefined || !isAllowed || begunAt < revoked.at) return [];
    if (via === "session" && !revoked.isConfirmed) {
      const period = periods.findLast(({ at }) => at <= revoked.at);
      if (period !== undefined && begunAt < period.recoveredAt + EVICTION_MS) return [];
    }
    return [`${actor} got in by ${via} on ${machine}, ${begunAt - revoked.at} ms after its revocation`];
  });
}

/** Names what must still move or finish while the fault is in place. */
export function missingProgress(
  operations: readonly Operation[],
  periods: readonly FaultPeriod[],
  period: FaultPeriod,
): string[] {
  const span = { ...spanOf(period), from: period.at + ONSET_MS };
  return [...stalledWork(operations, span), ...unfinishedWork(operations, periods, span)];
}

function standstills(operations: readonly Operation[], periods: readonly FaultPeriod[]): string[] {
  return periods.flatMap((period, index) => {
    const name = `fault ${index + 1} (${faultName(period.fault)})`;
    const missing = missingProgress(operations, periods, period);
    const details = missing.length > 0 ? [`during ${name}: ${missing.join(", ")}`] : [];
    for (const { id, at, failed } of failedWork(operations, { ...spanOf(period), from: period.at + FAILOVER_MS }))
      details.push(`${id}, begun ${at - period.at} ms into ${name}, failed: ${failed?.message}`);
    if (period.recoveredAt === Infinity) details.push(`the cluster did not recover from ${name}`);
    return details;
  });
}

function troubleWithoutFault(
  history: History,
  operations: readonly Operation[],
  periods: readonly FaultPeriod[],
): string[] {
  const isCalm = (from: number, to: number): boolean =>
    !periods.some(({ at, recoveredAt }) => at <= to && from <= recoveredAt);
  const failures = operations.flatMap(({ id, at, failed }) =>
    failed !== undefined && isCalm(at, failed.at) ? [`${id} failed (${failed.outcome}): ${failed.message}`] : [],
  );
  const takeovers = eventsOf(history, "takeover")
    .filter(({ at }) => isCalm(at, at))
    .map(({ of, machine, at }) => `takeover of a ${of} by ${machine} at ${new Date(at).toISOString()}`);
  return [...takeovers, ...failures];
}

/** A daemon on the faulty machine may give up and be restarted. No other process may. */
function exits(history: History, periods: readonly FaultPeriod[]): string[] {
  const isExcused = (exit: EventOf<"exited">): boolean =>
    exit.process !== "client" &&
    periods.some(({ machine, at, recoveredAt }) => machine === exit.machine && at <= exit.at && exit.at <= recoveredAt);
  return eventsOf(history, "exited")
    .filter((exit) => !isExcused(exit))
    .map(({ process, machine, at }) => `${process} on ${machine} at ${new Date(at).toISOString()}`);
}
