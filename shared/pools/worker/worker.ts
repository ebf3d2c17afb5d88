/**
 * Runs a function on the items of a work pool (§13.5).
 *
 * Invariants
 * 1. It holds at most `concurrency` leases, and renews each until its result is committed.
 * 2. An item's signal aborts when a renewal is refused, or none has succeeded for a whole lease. Its result is then
 *    discarded.
 */
import type { z } from "zod";
import type { Session } from "../../sdk/session/types.ts";
import { CotalError, ErrorCode, badRequest, isErrorCode, toCotalError } from "../../core/contract/errors.ts";
import { dotForm } from "../../core/contract/principals.ts";
import type { CommandDeclaration } from "../../endpoints/contract/schema/declare.ts";
import { type GoalError, type GoalOutcome, refusedBeforeHandler } from "../../actions/contract/goal.ts";
import { type Lease, type LeaseRef, MAX_LEASE_WAIT_MS, type TakeAnswer } from "../contract/commands.ts";
import { submissionOfItem } from "../contract/subjects.ts";
import { failed, succeeded } from "../../actions/server/outcome.ts";
import { hidingExceptions } from "../../endpoints/server/exceptions.ts";
import { parseArgs, parseResult } from "../../endpoints/server/payloads.ts";
import { type PoolClient, createPoolClient } from "./requests.ts";
import { type TraceContext, traceOf } from "../../endpoints/contract/wire/envelope.ts";

/** The second argument of a worker's function. */
export type WorkItem = TraceContext & {
  /** Chosen by the submitter, and unique only among its own items. */
  readonly id: string;
  /** The submitter, as `owner.actor`. */
  readonly from: string;
  /** The actor that the item is about, if the pool has `modes`. Its name can be reused, but its `lifecycleUid` cannot. */
  readonly target?: { readonly owner: string; readonly actor: string; readonly lifecycleUid: string };
  /** 1 for the item's first lease, and one higher for each later lease. */
  readonly fencingToken: number;
  /** Aborted if the item is cancelled or expires, its target is retired, or the lease is lost. Its reason is a `CotalError`. */
  readonly signal: AbortSignal;
  readonly traceparent: string | undefined;
};

/** Options of `startWorker`. */
export type WorkerOptions<P extends CommandDeclaration = CommandDeclaration> = {
  readonly endpoint: string;
  /** A declaration made with `definePool`. */
  readonly pool: P;
  /** Maximum items at once. Default: 1. */
  readonly concurrency?: number;
  /**
   * Reports discarded results, requests that keep failing, and exceptions other than `CotalError`, whose text the
   * submitter does not get. Without it, those exceptions are printed to standard error.
   */
  readonly onTrouble?: (error: CotalError) => void;
};

/** Runs one item of a work pool and returns its result. Pass it to `startWorker`. */
export type WorkFunction<P extends CommandDeclaration> = (
  args: P extends { readonly input: infer I extends z.ZodType } ? z.output<I> : undefined,
  item: WorkItem,
) => Promise<P extends { readonly output: infer O extends z.ZodType } ? z.input<O> : void>;

/** A running worker, from `startWorker`. */
export type Worker = {
  /** Resolves when the worker has stopped, with the error that stopped it if there was one. */
  readonly closed: Promise<CotalError | undefined>;
  /** Takes no more items, and waits until the running ones are committed. The session stays open. */
  readonly drain: () => Promise<void>;
};

type Work = (args: never, item: WorkItem) => Promise<unknown>;

/**
 * Starts taking items from a work pool and running `work` on each. Resolves once the pool has answered. The session's
 * actor needs the capability `ENDPOINT:worker`.
 * @see docs/services/pools.md#try-it
 */
export async function startWorker<P extends CommandDeclaration>(
  session: Pick<Session, "call" | "closed">,
  options: WorkerOptions<P>,
  work: WorkFunction<P>,
): Promise<Worker> {
  const { pool, concurrency = 1 } = options;
  if (pool.pool === undefined) throw badRequest("pool is not a pool declaration", "pass the result of definePool");
  if (!Number.isInteger(concurrency) || concurrency < 1) throw badRequest("concurrency must be a positive integer");
  const loop = new WorkLoop(session, { ...options, concurrency }, work);
  // The first request waits only 1 ms for items, so that an error such as a missing capability rejects this call.
  await loop.take(1);
  const closed = loop.run();
  return {
    closed,
    drain: async () => {
      loop.stop();
      await closed;
    },
  };
}

class WorkLoop {
  readonly #options: WorkerOptions & { readonly concurrency: number };
  readonly #work: Work;
  readonly #client: PoolClient;
  readonly #stopping = new AbortController();
  readonly #running = new Set<AbortController>();
  #cause: CotalError | undefined;
  #onSlotFree: (() => void) | undefined;

  constructor(session: Pick<Session, "call" | "closed">, options: WorkerOptions & { concurrency: number }, work: Work) {
    this.#options = options;
    this.#work = work;
    const { endpoint, pool, onTrouble } = options;
    this.#client = createPoolClient(session.call, { endpoint, pool: pool.name }, onTrouble);
    void session.closed.then((error) => {
      this.#cause ??= error;
      this.stop();
      const reason = error ?? new CotalError(ErrorCode.Unavailable, "the worker's session was closed");
      for (const abort of this.#running) abort.abort(reason);
    });
  }

  stop(): void {
    this.#stopping.abort();
  }

  async run(): Promise<CotalError | undefined> {
    const { signal } = this.#stopping;
    try {
      while (!signal.aborted) {
        await (this.#running.size < this.#options.concurrency ? this.take(MAX_LEASE_WAIT_MS) : this.#slotFree());
      }
    } catch (thrown) {
      if (!signal.aborted) this.#cause = toCotalError(thrown);
    }
    while (this.#running.size > 0) await this.#slotFree();
    return this.#cause;
  }

  async take(waitMs: number): Promise<void> {
    const free = this.#options.concurrency - this.#running.size;
    const answer = await this.#client.take(free, waitMs, this.#stopping.signal);
    for (const lease of answer.leases) void this.#process(lease, answer);
  }

  #slotFree(): Promise<void> {
    return new Promise((resolve) => (this.#onSlotFree = resolve));
  }

  async #process(lease: Lease, { leaseMs }: TakeAnswer): Promise<void> {
    const ref = { item: lease.item, sourceSeq: lease.sourceSeq, fencingToken: lease.fencingToken };
    const abort = new AbortController();
    this.#running.add(abort);
    const renewals = this.#renewRegularly(ref, leaseMs, abort);
    try {
      const outcome = await this.#invoke(lease, abort.signal);
      abort.signal.throwIfAborted();
      const { error } = await this.#client.commit({ ...ref, outcome }, abort.signal);
      if (error !== undefined) throw errorOf(error);
    } catch (thrown) {
      const { code, message } = toCotalError(thrown);
      const { id } = submissionOfItem(this.#options.endpoint, lease.item);
      this.#options.onTrouble?.(new CotalError(code, `cannot commit the item ${id}: ${message}`));
    } finally {
      clearInterval(renewals);
      this.#running.delete(abort);
      this.#onSlotFree?.();
    }
  }

  #renewRegularly(ref: LeaseRef, leaseMs: number, abort: AbortController): NodeJS.Timeout {
    let renewedAt = performance.now();
    const renew = async (): Promise<void> => {
      const now = performance.now();
      if (now - renewedAt >= leaseMs)
        abort.abort(new CotalError(ErrorCode.Expired, "the lease was not renewed in time"));
      const verdict = abort.signal.aborted ? undefined : await this.#client.renew(ref).catch(() => undefined);
      if (verdict?.error !== undefined) abort.abort(errorOf(verdict.error));
      else if (verdict !== undefined) renewedAt = now;
    };
    return setInterval(() => void renew(), leaseMs / 4);
  }

  async #invoke({ item, args, fencingToken, target, ...trace }: Lease, signal: AbortSignal): Promise<GoalOutcome> {
    const command = { declaration: this.#options.pool, isUserDefined: true };
    const ref = submissionOfItem(this.#options.endpoint, item);
    const context = { id: ref.id, from: dotForm(ref), fencingToken, signal, traceparent: undefined, ...traceOf(trace) };
    try {
      if (this.#options.pool.modes !== undefined && target === undefined) throw missingTarget(fencingToken);
      const parsed = (await parseArgs(command, args)) as never;
      return succeeded(await parseResult(command, await this.#work(parsed, { ...context, ...(target && { target }) })));
    } catch (thrown) {
      const { pool, onTrouble } = this.#options;
      return failed(thrown, signal, (cause) => hidingExceptions(onTrouble)(cause, pool.name, ref.id));
    }
  }
}

const errorOf = ({ code, message }: GoalError): CotalError =>
  new CotalError(isErrorCode(code) ? code : ErrorCode.Internal, message);

/** The item was accepted without a target, so nothing has checked that its actor still exists. */
function missingTarget(attempt: number): CotalError {
  const error = new CotalError(ErrorCode.FailedPrecondition, "the item was leased without its target", {
    next: "check that the pool is registered with its modes, then submit the item with a new id",
  });
  return refusedBeforeHandler(error, attempt);
}
