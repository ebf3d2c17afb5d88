/** Works out from a history whether work moved, and for how long it stood still. No I/O. */
import { EVERYDAY_KINDS, type FaultPeriod, type Operation, WORK_KINDS, type WorkKind } from "./history.ts";
import { type HostName, LAPTOP, machinesExcept } from "./topology.ts";

/** A span of time, and the machine whose clients are not expected to work during it. */
export type Span = { readonly from: number; readonly to: number; readonly faulty?: HostName };

export const spanOf = ({ at, healedAt, machine }: FaultPeriod): Span => ({ from: at, to: healedAt, faulty: machine });

/** Includes the recovery, because a broker that returns causes new elections. */
export function measuredSpanOf(period: FaultPeriod): Span {
  return { ...spanOf(period), to: period.recoveredAt < Infinity ? period.recoveredAt : period.healedAt };
}

function firstEffectAt({ effects }: Operation, on?: HostName): number {
  return Math.min(...effects.filter(({ machine }) => on === undefined || machine === on).map(({ at }) => at));
}

/** When the work had succeeded and reached all healthy recipients, or `Infinity`. */
export function completedAt(operation: Operation, faulty?: HostName): number {
  const recipients = operation.recipients.filter((machine) => machine !== faulty);
  const times = recipients.map((machine) => firstEffectAt(operation, machine));
  if (operation.kind === "role") times.push(firstEffectAt(operation));
  return Math.max(operation.succeeded?.at ?? Infinity, ...times);
}

/** A slow run has moved once its long call has started. */
function progressedAt(operation: Operation, faulty?: HostName): number {
  return operation.kind === "slow-run" ? firstEffectAt(operation) : completedAt(operation, faulty);
}

/** Leaves out the work of the faulty machine's client, messages to that client alone, and work for an agent there. */
function healthyWork(operations: readonly Operation[], faulty?: HostName): Operation[] {
  return operations.filter(
    ({ machine, recipients, needs = machine }) =>
      machine !== faulty && needs !== faulty && !(recipients.length === 1 && recipients[0] === faulty),
  );
}

/** For each healthy client, the times within the span at which work that was begun within it moved. */
function progressTimes(operations: readonly Operation[], kind: WorkKind, { from, to, faulty }: Span) {
  const begun = healthyWork(operations, faulty).filter((each) => each.kind === kind && each.at >= from);
  const clients: HostName[] = EVERYDAY_KINDS.some((each) => each === kind) ? [LAPTOP] : machinesExcept(faulty);
  return clients.map((machine) => {
    const times = begun.filter((each) => each.machine === machine).map((each) => progressedAt(each, faulty));
    return { machine, times: times.filter((at) => at < to).toSorted((one, other) => one - other) };
  });
}

/** The kinds of work that a trial must complete. */
export function kindsOf(operations: readonly Operation[]): readonly WorkKind[] {
  return operations.some(({ machine }) => machine === LAPTOP) ? [...WORK_KINDS, ...EVERYDAY_KINDS] : WORK_KINDS;
}

/** Names each kind of work that did not move for some healthy client. */
export function stalledWork(operations: readonly Operation[], span: Span): string[] {
  return kindsOf(operations).flatMap((kind) =>
    progressTimes(operations, kind, span)
      .filter(({ times }) => times.length === 0)
      .map(({ machine }) => `${kind} on ${machine}`),
  );
}

/** The healthy clients' work that was begun and failed within the span. */
export function failedWork(operations: readonly Operation[], { from, to, faulty }: Span): Operation[] {
  return healthyWork(operations, faulty).filter(({ at, failed }) => at >= from && (failed?.at ?? Infinity) < to);
}

/** The longest time since the last failure in which every request that was begun has moved. */
export function steadyMs(operations: readonly Operation[], span: Span): number {
  const from = failedWork(operations, span).at(-1)?.at ?? span.from;
  let since = from;
  let longest = 0;
  for (const operation of healthyWork(operations, span.faulty).filter(({ at }) => at > from)) {
    if (progressedAt(operation, span.faulty) >= span.to) since = operation.at;
    longest = Math.max(longest, operation.at - since);
  }
  return longest;
}

/** The healthy clients' work that was begun before the span, and had neither completed nor failed by its end. */
export function unfinishedWork(
  operations: readonly Operation[],
  periods: readonly FaultPeriod[],
  span: Span,
): string[] {
  const { from, to, faulty } = span;
  return healthyWork(operations, faulty)
    .filter((each) => each.at < from && Math.min(completedAt(each, faulty), each.failed?.at ?? Infinity) >= to)
    .filter((each) => !lostItsClient(each, periods, to))
    .map(({ id }) => id);
}

/** Nobody records the end of such work, so only the final read-back can check it. */
function lostItsClient(operation: Operation, periods: readonly FaultPeriod[], by: number): boolean {
  if (operation.succeeded !== undefined) return false;
  return periods.some(({ fault, machine, at, healedAt }) => {
    const killsClient = fault.target === "machine" && (fault.action === "kill" || fault.action === "wipe");
    return killsClient && machine === operation.machine && operation.at < healedAt && at < by;
  });
}

/** The longest time in which one healthy client saw no progress. It includes the client's pause between requests. */
export function longestStandstill(operations: readonly Operation[], kind: WorkKind, span: Span): number {
  const gaps = progressTimes(operations, kind, span).flatMap(({ times }) =>
    [...times, span.to].map((at, index) => at - (times[index - 1] ?? span.from)),
  );
  return Math.max(...gaps);
}

/** The longest that one request of a healthy client took to complete or fail, among those open during the span. */
export function longestRequest(operations: readonly Operation[], kind: WorkKind, { from, to, faulty }: Span): number {
  const durations = healthyWork(operations, faulty)
    .filter((each) => each.kind === kind && each.at < to)
    .map((each) => ({ begunAt: each.at, endedAt: each.failed?.at ?? completedAt(each, faulty) }))
    .filter(({ endedAt }) => endedAt > from && endedAt < Infinity)
    .map(({ begunAt, endedAt }) => endedAt - begunAt);
  return Math.max(0, ...durations);
}
