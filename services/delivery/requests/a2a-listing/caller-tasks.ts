/**
 * Keeps the list of one caller's A2A tasks current, by reading the rows that have changed since it last looked.
 *
 * A task's row has its state only once the task has ended for good. Until then the task is watched: the state of a request
 * comes from its row. This service cannot read a run's steps, so it only notices that a run has changed, and lets the caller's
 * A2A server check it.
 */
import { batchCalls } from "../../../../shared/core/async/batch-calls.ts";
import { mapConcurrent } from "../../../../shared/core/async/map-concurrent.ts";
import type { Bucket, Row } from "../../../../shared/core/broker/storage/bucket.ts";
import type { BucketRow } from "../../../../shared/core/broker/storage/rows.ts";
import { parseJson } from "../../../../shared/core/contract/json.ts";
import {
  A2A_TASK_LIMITS,
  type A2aTask,
  type A2aTaskListing,
  type A2aTaskQuery,
  TASK_STATE_OF_REQUEST,
  type TaskCheck,
  a2aThread,
} from "../../../../shared/requests/contract/a2a-tasks.ts";
import { REQUEST_ID } from "../../../../shared/requests/contract/requests.ts";
import {
  A2aTaskRow,
  RequestRow,
  type Sender,
  a2aTaskTtlSeconds,
  a2aTasksOf,
  requestKey,
  requestTtlSeconds,
  requestsOf,
} from "../../../../shared/requests/rows.ts";
import { stateOf } from "../state.ts";
import { type ListedTask, SortedTasks, contextKeyOf } from "./sorted-tasks.ts";
import { ALL_RUN_ROWS, WatchedRuns } from "./watched-runs.ts";

const PAGE_ROWS = 1000;
const CONCURRENCY = 8;
const REMOVE_EXPIRED_MS = 60_000;

type OnRow = (row: BucketRow) => Promise<void> | void;

type Watched = {
  /** The task as its own row describes it. */
  readonly stored: ListedTask;
  /** The key of its request's row, unless it has a run. */
  readonly request: string | undefined;
  /** Of the latest row that has been read for it. */
  revision: number;
  needsCheck: boolean;
  /** Listings that have started by this time do not wait for a check. */
  checkedAt: number;
};

/** The operator can retry a request that has failed or was cancelled, and fork a run that has failed. */
const isFinal = ({ end, erasedAt, work }: A2aTask): boolean =>
  erasedAt !== undefined || end?.state === "completed" || (end?.state === "cancelled" && "runId" in work);

export class CallerTasks {
  readonly #records: Bucket;
  readonly #sender: Sender;
  readonly #tasks = new SortedTasks();
  readonly #watched = new Map<string, Watched>();
  readonly #byRequest = new Map<string, Watched>();
  readonly #runs: WatchedRuns;
  /** The keys of the watched requests whose rows have not been read yet. */
  readonly #unread = new Set<string>();
  readonly #cursors = { tasks: 1, requests: 1, runs: 1 };
  #expiredRemovedAt = 0;

  constructor(records: Bucket, sender: Sender) {
    this.#records = records;
    this.#sender = sender;
    this.#runs = new WatchedRuns(records);
  }

  /** Reads what has changed before this call. The first call reads all the caller's tasks. */
  readonly catchUp = batchCalls<void, void>(async (calls) => {
    await this.#readChanges();
    return calls;
  });

  list(query: A2aTaskQuery): A2aTaskListing {
    const { checks, startedAt, publication } = query;
    for (const check of checks) this.#applyCheck(check, startedAt);
    const unchecked = [...this.#watched.values()]
      .filter((task) => task.needsCheck && task.checkedAt < startedAt && task.stored.publication === publication)
      .slice(0, A2A_TASK_LIMITS.checks)
      .map(({ stored: { id }, revision }) => ({ id, revision }));
    return { ...this.#tasks.page(query, Date.now()), unchecked };
  }

  taskIdOfThread(thread: string): string | undefined {
    return this.#tasks.latestOfThread(thread)?.id;
  }

  async #readChanges(): Promise<void> {
    const cursors = this.#cursors;
    const [watchesRequests, watchesRuns] = [this.#byRequest.size > 0, !this.#runs.isEmpty];
    await this.#scan("tasks", a2aTasksOf(this.#sender), (row) => this.#onTaskRow(row));
    // A task that has just been added is read or checked below, so earlier changes do not matter to it.
    if (watchesRequests) await this.#scan("requests", requestsOf(this.#sender), (row) => this.#onRequestRow(row));
    else cursors.requests = cursors.tasks;
    if (watchesRuns) await this.#scan("runs", ALL_RUN_ROWS, (row) => this.#onRunRow(row));
    else cursors.runs = cursors.tasks;
    await mapConcurrent([...this.#unread], CONCURRENCY, async (key) =>
      this.#applyRequest(key, await this.#records.readIfValid(key, RequestRow)),
    );
    const now = Date.now();
    if (now - this.#expiredRemovedAt < REMOVE_EXPIRED_MS) return;
    this.#expiredRemovedAt = now;
    for (const id of this.#tasks.removeExpired(now)) this.#unwatch(id);
  }

  async #scan(cursor: "tasks" | "requests" | "runs", filter: string, onRow: OnRow): Promise<void> {
    for await (const row of this.#records.rows({ filter, cursor: this.#cursors[cursor], limit: PAGE_ROWS })) {
      await onRow(row);
      this.#cursors[cursor] = row.seq + 1;
    }
  }

  async #onTaskRow({ key, seq, timeMs, data }: BucketRow): Promise<void> {
    const row = A2aTaskRow.safeParse(parseJson(data)).data;
    const id = row?.task.id ?? key.slice(key.lastIndexOf(".") + 1);
    this.#unwatch(id);
    if (row?.sender.uid !== this.#sender.uid) return this.#tasks.delete(id);
    const { publication, contextId, work, end, lastMessageAt } = row.task;
    const stored: ListedTask = {
      id,
      publication,
      contextKey: contextKeyOf(a2aThread(publication, contextId)),
      state: end?.state ?? "working",
      at: end?.at ?? lastMessageAt,
      expiresAt: timeMs + 1000 * a2aTaskTtlSeconds(row),
    };
    this.#tasks.set(stored);
    if (isFinal(row.task)) return;
    const checkedAt = timeMs - 1;
    if ("runId" in work) {
      this.#watched.set(id, { stored, request: undefined, revision: seq, needsCheck: true, checkedAt });
      return this.#runs.watch(id, work.runId, end?.state === "failed");
    }
    // A caller can store any text as its task's request.
    if (!REQUEST_ID.test(work.requestId)) return this.#tasks.delete(id);
    const request = requestKey(this.#sender, work.requestId);
    const watched = { stored, request, revision: 0, needsCheck: false, checkedAt };
    this.#watched.set(id, watched);
    this.#byRequest.set(request, watched);
    this.#unread.add(request);
  }

  #unwatch(id: string): void {
    const request = this.#watched.get(id)?.request ?? "";
    this.#byRequest.delete(request);
    this.#unread.delete(request);
    this.#runs.unwatch(id);
    this.#watched.delete(id);
  }

  #onRequestRow({ key, seq: revision, timeMs, data }: BucketRow): void {
    if (revision <= (this.#byRequest.get(key)?.revision ?? Infinity)) return;
    const value = RequestRow.safeParse(parseJson(data)).data;
    this.#applyRequest(key, value && { value, revision, timeMs });
  }

  #applyRequest(key: string, row: (Row<RequestRow> & { timeMs: number }) | undefined): void {
    const watched = this.#byRequest.get(key);
    this.#unread.delete(key);
    if (watched === undefined) return;
    const { stored } = watched;
    // A task that is cancelled while its agent waits for input has no cancelled request.
    const isCancelled = stored.state === "cancelled";
    if (row?.value.sender.uid !== this.#sender.uid) return isCancelled ? undefined : this.#remove(stored.id);
    const { value: request, revision, timeMs } = row;
    watched.revision = revision;
    // The check moves the task on to the retry.
    watched.needsCheck = request.retriedAs !== undefined;
    if (isCancelled) return;
    this.#tasks.set({
      ...stored,
      state: TASK_STATE_OF_REQUEST[stateOf(request)],
      at: request.end?.at ?? stored.at,
      expiresAt: Math.min(stored.expiresAt, timeMs + 1000 * requestTtlSeconds(request, timeMs)),
    });
  }

  async #onRunRow(row: BucketRow): Promise<void> {
    const watched = this.#watched.get((await this.#runs.taskOf(row)) ?? "");
    if (watched === undefined) return;
    watched.revision = Math.max(watched.revision, row.seq);
    watched.needsCheck = true;
  }

  #applyCheck({ id, revision, found }: TaskCheck, startedAt: number): void {
    const watched = this.#watched.get(id);
    if (watched === undefined || !watched.needsCheck || watched.checkedAt >= startedAt) return;
    if (found === undefined) return this.#remove(id);
    watched.checkedAt = startedAt;
    watched.needsCheck = !found.isAtRest || revision < watched.revision;
    this.#tasks.set({ ...watched.stored, state: found.state, at: found.at });
  }

  #remove(id: string): void {
    this.#unwatch(id);
    this.#tasks.delete(id);
  }
}
