/**
 * Stores the status reports that endpoint instances publish, as `svc.<endpoint>.<instanceId>.status`.
 *
 * Invariants
 * 1. The reporter's epoch comes from the subject and must match the stored status. Registration stores a new epoch
 *    before it returns that epoch's credential.
 * 2. A status never moves back to an older epoch or stream sequence, so redeliveries and concurrent writers converge.
 * 3. Invalid reports are dropped and counted, and never block later ones.
 */
import { bucketOf } from "../../../shared/core/broker/storage/bucket.ts";
import { type Draining, type HandlerVerdict, type PulledMessage, drain } from "../drain.ts";
import { type CotalError, ErrorCode, toCotalError } from "../../../shared/core/contract/errors.ts";
import {
  type StatusReport,
  type StatusSource,
  parseStatusSubject,
  readStatusReport,
} from "../../../shared/endpoints/contract/wire/status-rail.ts";
import { recordKey } from "../../../shared/endpoints/rows/record-kinds.ts";
import { RegistrationStatus } from "../../../shared/endpoints/rows/instances.ts";
import type { SpaceContext } from "../context.ts";
import { isLater } from "../../../shared/core/broker/storage/rollback.ts";
import { recordWriterConsumer } from "./consumers.ts";

export const RecordResult = {
  Written: "written",
  /** This report, or a later one from the same process, is already stored. */
  Repeated: "repeated",
  /** Another process has taken the instance over. */
  Stale: "stale",
  /** The report's epoch was never registered. */
  Impossible: "impossible",
  /** No such instance. */
  Unknown: "unknown",
  Malformed: "malformed",
  /** The write failed and the report will be redelivered. */
  Later: "later",
  /** Retrying would not help. */
  Failed: "failed",
} as const;
export type RecordResult = (typeof RecordResult)[keyof typeof RecordResult];

/** For logs and metrics. Never includes the report's contents. */
export type RecordEvent = {
  readonly result: RecordResult;
  /** The report's stream sequence. */
  readonly seq: number;
  readonly source?: StatusSource;
  readonly why?: string;
};

export type RecordWriterHooks = {
  readonly onRecord: (event: RecordEvent) => void;
  /** Fetching reports failed and will be retried. */
  readonly onRecordFault: (error: CotalError) => void;
};

type Store = Pick<SpaceContext, "space" | "store" | "names" | "writer">;

export type RecordWriter = Draining;

export function startRecordWriter(context: Store, hooks: RecordWriterHooks): RecordWriter {
  return drain({
    nc: context.store,
    spec: recordWriterConsumer(context.space),
    handle: async (message) => {
      const event = await record(context, message);
      hooks.onRecord(event);
      return ACK_BY_RESULT[event.result];
    },
    onFault: (thrown) => hooks.onRecordFault(toCotalError(thrown)),
  });
}

const ACK_BY_RESULT: Readonly<Record<RecordResult, HandlerVerdict>> = {
  [RecordResult.Written]: "done",
  [RecordResult.Repeated]: "done",
  [RecordResult.Stale]: "done",
  [RecordResult.Impossible]: "never",
  [RecordResult.Unknown]: "never",
  [RecordResult.Malformed]: "never",
  [RecordResult.Later]: "later",
  [RecordResult.Failed]: "never",
};

/** Processes one report. Never rejects. */
export async function record(
  context: Store,
  { subject, data, headerNames, seq, timeMs }: PulledMessage,
): Promise<RecordEvent> {
  const source = parseStatusSubject(context.space, subject);
  if (source === undefined) return { result: RecordResult.Malformed, seq, why: "no such subject" };
  if (headerNames === undefined)
    return { result: RecordResult.Malformed, seq, source, why: "its headers do not parse" };
  const parsed = readStatusReport(data, headerNames);
  if (!parsed.ok) return { result: RecordResult.Malformed, seq, source, why: parsed.why };
  try {
    return { seq, source, ...(await write(context, source, parsed.report, { seq, timeMs })) };
  } catch (thrown) {
    const { code, message } = toCotalError(thrown);
    return { result: RETRYABLE_CODES.has(code) ? RecordResult.Later : RecordResult.Failed, seq, source, why: message };
  }
}

const RETRYABLE_CODES: ReadonlySet<ErrorCode> = new Set([
  ErrorCode.Unavailable,
  ErrorCode.DeadlineExceeded,
  ErrorCode.ResourceExhausted,
  ErrorCode.Conflict,
]);

type Outcome = Pick<RecordEvent, "result" | "why">;

/** Writes by compare-and-set. After a conflict, the report is redelivered and checked again. */
async function write(
  context: Store,
  { endpoint, instanceId, epoch }: StatusSource,
  report: StatusReport,
  { seq, timeMs }: Pick<PulledMessage, "seq" | "timeMs">,
): Promise<Outcome> {
  const [records, key] = [bucketOf(context, "records"), recordKey("svc", { endpoint, instanceId }, "status")];
  const stored = await records.get(key);
  if (stored === undefined || stored.deleted) return { result: RecordResult.Unknown };
  const current = RegistrationStatus.safeParse(stored.value).data;
  if (current === undefined) return { result: RecordResult.Failed, why: "the stored status does not parse" };
  const rejection = checkOrder(current, epoch, seq);
  // A stream that loses its newest messages reuses their sequences, so a "repeat" with a later timestamp is new.
  const isReused = rejection?.result === RecordResult.Repeated && isLater(context.store, timeMs, stored.timeMs);
  if (rejection !== undefined && !isReused) return rejection;
  const next: RegistrationStatus = { ...report, epoch, reported: seq };
  await records.put(key, next, { ifRevision: stored.revision });
  return { result: RecordResult.Written };
}

function checkOrder(current: RegistrationStatus, epoch: number, seq: number): Outcome | undefined {
  if (epoch < current.epoch) return { result: RecordResult.Stale };
  if (epoch > current.epoch)
    return { result: RecordResult.Impossible, why: `the instance is at epoch ${current.epoch}` };
  return (current.reported ?? -1) >= seq ? { result: RecordResult.Repeated } : undefined;
}
