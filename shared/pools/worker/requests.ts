/** A worker's requests for one pool. Renewals and commits that are due together share a request. */
import { randomUUID } from "node:crypto";
import { retry } from "../../core/async/retry.ts";
import { batchCalls } from "../../core/async/batch-calls.ts";
import type { Call } from "../../endpoints/client/caller.ts";
import { type CotalError, ErrorCode, notExecuted } from "../../core/contract/errors.ts";
import { MAX_GOAL_BYTES } from "../../actions/contract/goal.ts";
import * as shape from "../contract/commands.ts";
import { type PoolRef, WorkerCommand, workerCapability } from "../contract/subjects.ts";

export type PoolClient = {
  /** Leases up to `max` items, waiting up to `waitMs` for one. Retries until `signal` aborts. */
  readonly take: (max: number, waitMs: number, signal: AbortSignal) => Promise<shape.TakeAnswer>;
  readonly renew: (lease: shape.LeaseRef) => Promise<shape.Verdict>;
  /** Retries until `signal` aborts. */
  readonly commit: (commit: shape.Commit, signal: AbortSignal) => Promise<shape.Verdict>;
};

const DEADLINE_MS = 3000;
const BACKOFF = { baseMs: 50, capMs: 1000, jitter: 0.5 };
/** Short outages, such as a restart of the provisioner, are not reported. */
const REPORT_AT_RETRY = 6;
const PERMANENT: readonly ErrorCode[] = [ErrorCode.NotFound, ErrorCode.BadRequest];

export function createPoolClient(call: Call, ref: PoolRef, onTrouble?: (error: CotalError) => void): PoolClient {
  const { endpoint, pool } = ref;
  const send = async (command: string, args: object, waitMs = 0): Promise<unknown> =>
    (await call(endpoint, command, { pool, ...args }, { deadlineMs: DEADLINE_MS + waitMs })).data;
  const verdicts = async (command: string, args: object): Promise<shape.Verdict[]> =>
    shape.VerdictsAnswer.parse(await send(command, args)).verdicts;

  const retryIf = (error: CotalError, retries: number): boolean => {
    if (error.code === ErrorCode.PermissionDenied) throw denied(ref);
    if (PERMANENT.includes(error.code)) return false;
    if (retries === REPORT_AT_RETRY) onTrouble?.(error);
    return true;
  };
  const persist = <T>(attempt: () => Promise<T>, signal: AbortSignal): Promise<T> =>
    retry({ retryIf, delay: BACKOFF, signal, wrapsErrors: true }, attempt);

  const commit = batchCalls((all: shape.Commit[]) => verdicts(WorkerCommand.Commit, { results: firstBatch(all) }));
  return {
    take: async (max, waitMs, signal) => {
      // Retries share `key`, so they get the same leases instead of new ones.
      const args = { max: Math.min(max, shape.MAX_BATCH), waitMs, key: randomUUID() };
      return shape.TakeAnswer.parse(await persist(() => send(WorkerCommand.Lease, args, waitMs), signal));
    },
    renew: batchCalls((all: shape.LeaseRef[]) => verdicts(WorkerCommand.Lease, { renew: firstBatch(all) })),
    commit: (result, signal) => persist(() => commit(result), signal),
  };
}

/** As many of the first entries as fit in one request. `batchCalls` puts the rest into the next batch. */
function firstBatch<T>(entries: readonly T[]): T[] {
  let bytes = 0;
  return entries
    .slice(0, shape.MAX_BATCH)
    .filter((entry, index) => (bytes += Buffer.byteLength(JSON.stringify(entry))) <= MAX_GOAL_BYTES || index === 0);
}

const denied = ({ endpoint }: PoolRef): CotalError =>
  notExecuted(
    ErrorCode.PermissionDenied,
    `this actor may not work on the pools of ${endpoint}`,
    `grant it the capability ${workerCapability(endpoint)}`,
  );
