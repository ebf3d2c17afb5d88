/**
 * Performs each `exec`, `diff` and `land` goal as a job, and stores its outcome under `jobs/` in the data directory.
 *
 * Invariant: a job that has an outcome is never performed again. One without is performed again after a restart, and
 * learns whether its earlier attempt had called `markStarted`.
 */
import { existsSync, readFileSync, readdirSync, rmSync, statSync } from "node:fs";
import { join } from "node:path";
import { makeFolderDurably } from "../../shared/core/durable-files.ts";
import { z } from "zod";
import { waitAtMost } from "../../shared/core/async/wait.ts";
import type { Log } from "../../shared/daemon/process/log.ts";
import { ErrorCode, notExecuted, toCotalError } from "../../shared/core/contract/errors.ts";
import { parseJson } from "../../shared/core/contract/json.ts";
import { UncertainOutcome } from "../../shared/actions/contract/goal.ts";
import { writePrivateInSharedFolder } from "../../shared/identity/keys/folder.ts";
import { WAIT_MS } from "../../services/manager/host-api.ts";
import { JobOutcome } from "./host-api.ts";

/** How long an outcome is stored, and the least time that a restarted manager leaves for its goal to collect it. */
const RETENTION_MS = 7 * 86_400_000;
const MIN_UPTIME_MS = 3_600_000;

const JobFile = z.object({ v: z.literal(1), outcome: JobOutcome.optional() });

export type Job = {
  /** Aborts when the job is cancelled. */
  readonly signal: AbortSignal;
  readonly wasStarted: boolean;
  readonly markStarted: () => void;
  /** Call just before a push, a landing or a write to the forge. Throws if the job's run has moved to another manager. */
  readonly beforeWrite?: (() => Promise<void>) | undefined;
};

/** `advance` and `cancel` return `null` if the job has not ended after `WAIT_MS`. */
export type Jobs = {
  /** Starts the job if necessary. `onEnd` is called once per outcome. */
  readonly advance: (
    jobId: string,
    perform: (job: Job) => Promise<unknown>,
    onEnd: (outcome: JobOutcome) => void,
  ) => Promise<JobOutcome | null>;
  readonly cancel: (jobId: string) => Promise<JobOutcome | null>;
  readonly removeOld: () => void;
  /** Makes `isWorking` true until `work` has ended. */
  readonly countAsWork: <T>(work: Promise<T>, runActor?: string) => Promise<T>;
  /** With `runActor`, only that run's work counts. */
  readonly isWorking: (runActor?: string) => boolean;
};

const cancelledError = () => notExecuted(ErrorCode.Cancelled, "the step was cancelled");

function failureOf(thrown: unknown): JobOutcome {
  const { code, message, next } = toCotalError(thrown);
  return { state: thrown instanceof UncertainOutcome ? "uncertain" : "failed", error: { code, message, next } };
}

export function openJobs(directory: string, closing: AbortSignal, log: Log): Jobs {
  makeFolderDurably(directory);
  const openedAt = performance.now();
  const running = new Map<string, { readonly abort: AbortController; readonly ended: Promise<JobOutcome> }>();
  const read = (jobId: string): { readonly outcome?: JobOutcome | undefined } | undefined => {
    const file = join(directory, jobId);
    // A damaged file still shows that the job had started.
    return existsSync(file) ? (JobFile.safeParse(parseJson(readFileSync(file))).data ?? {}) : undefined;
  };
  const write = (jobId: string, outcome?: JobOutcome): void => {
    closing.throwIfAborted();
    writePrivateInSharedFolder(join(directory, jobId), JSON.stringify({ v: 1, outcome }));
  };
  const run = async (jobId: string, work: Promise<unknown>): Promise<JobOutcome> => {
    const outcome = await work.then((data): JobOutcome => ({ state: "succeeded", data }), failureOf);
    // The next manager process continues the job.
    closing.throwIfAborted();
    try {
      write(jobId, outcome);
      running.delete(jobId);
    } catch (err) {
      log.warn("Could not store the outcome of a step; keeping it in memory", { err });
    }
    return outcome;
  };
  const wait = async (jobId: string): Promise<JobOutcome | null> => {
    const job = running.get(jobId);
    return (job === undefined ? read(jobId)?.outcome : await waitAtMost(job.ended, WAIT_MS)) ?? null;
  };
  const isUnfinished = (jobId: string): boolean => !running.has(jobId) && read(jobId)?.outcome === undefined;
  const working = new Map<Promise<unknown>, string | undefined>();
  return {
    countAsWork: (work, runActor) => {
      working.set(work, runActor);
      return work.finally(() => working.delete(work));
    },
    isWorking: (runActor) => (runActor === undefined ? working.size > 0 : [...working.values()].includes(runActor)),
    advance: (jobId, perform, onEnd) => {
      if (isUnfinished(jobId)) {
        const abort = new AbortController();
        const job = { signal: abort.signal, wasStarted: read(jobId) !== undefined, markStarted: () => write(jobId) };
        const ended = run(jobId, perform(job));
        running.set(jobId, { abort, ended });
        void ended.then(onEnd, () => undefined);
      }
      return wait(jobId);
    },
    cancel: (jobId) => {
      // The stored outcome keeps a delayed request from starting the job.
      if (isUnfinished(jobId)) write(jobId, failureOf(cancelledError()));
      running.get(jobId)?.abort.abort(cancelledError());
      return wait(jobId);
    },
    removeOld: () => {
      if (performance.now() - openedAt < MIN_UPTIME_MS) return;
      for (const jobId of readdirSync(directory).filter((each) => !running.has(each))) {
        const file = join(directory, jobId);
        if (Date.now() - statSync(file).mtimeMs > RETENTION_MS) rmSync(file);
      }
    },
  };
}
