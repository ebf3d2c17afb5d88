/**
 * Lists the caller's tasks of one publication, by the time of their status, the latest first. The delivery service chooses and
 * counts them, so only the tasks on the page are read, and those whose runs have changed since the last listing.
 */
import { type ListTasksRequest, type ListTasksResponse, TaskState } from "@a2a-js/sdk";
import { RequestMalformedError } from "@a2a-js/sdk/errors";
import { mapConcurrent } from "../../../shared/core/async/map-concurrent.ts";
import {
  A2A_TASK_LIMITS,
  type A2aTaskListing,
  type TaskCheck,
  type TaskPosition,
  compareTasks,
} from "../../../shared/requests/contract/a2a-tasks.ts";
import type { CallContext } from "./context.ts";
import { type PageQuery, matchesStatus } from "./page-query.ts";
import type { Snapshot, State } from "./progress.ts";
import { TASK_STATES, taskOf } from "./render.ts";
import { readTaskListing } from "./task-store.ts";
import { findSnapshot } from "./tasks.ts";

const DEFAULT_PAGE_SIZE = 50;
/** Limits the memory for one reply. */
const PAGE_SIZE_WITH_ARTIFACTS = 10;
const CONCURRENCY = 4;
const PAGE_TOKEN = /^(\d{15})-([0-9a-f]{32})$/;

const tokenOf = ({ at, id }: TaskPosition): string => `${at.toFixed(0).padStart(15, "0")}-${id}`;
const positionOf = ({ task: { id }, progress: { at } }: Snapshot): TaskPosition => ({ at, id });

export async function listTasks(context: CallContext, request: ListTasksRequest): Promise<ListTasksResponse> {
  const { historyLength, includeArtifacts = false } = request;
  const query = queryOf(context, request);
  const pageSize = query.limit;
  if (request.contextId.length > A2A_TASK_LIMITS.idLength)
    return { tasks: [], nextPageToken: "", pageSize, totalSize: 0 };
  const { page, hasMore, total } = await readListing(context, query);
  const found = await mapConcurrent(page, CONCURRENCY, async ({ id }) => {
    const snapshot = await findSnapshot(context, id);
    // The task may have changed since it was chosen.
    if (snapshot === undefined || !matchesStatus(query, snapshot.progress)) return [];
    if (query.contextId !== undefined && snapshot.task.contextId !== query.contextId) return [];
    return [{ ...positionOf(snapshot), task: await taskOf(context, snapshot, { historyLength, includeArtifacts }) }];
  });
  const newestFirst = found.flat().toSorted((a, b) => compareTasks(b, a));
  const last = hasMore ? page.at(-1) : undefined;
  const nextPageToken = last === undefined ? "" : tokenOf(last);
  return { tasks: newestFirst.map(({ task }) => task), nextPageToken, pageSize, totalSize: total };
}

function queryOf({ publication }: CallContext, request: ListTasksRequest): PageQuery {
  const { pageSize = DEFAULT_PAGE_SIZE, pageToken, contextId, status, statusTimestampAfter } = request;
  if (!Number.isInteger(pageSize) || pageSize < 1 || pageSize > A2A_TASK_LIMITS.pageSize)
    throw new RequestMalformedError(`pageSize must be from 1 to ${A2A_TASK_LIMITS.pageSize}`);
  const [, at, id] = PAGE_TOKEN.exec(pageToken) ?? [];
  if (pageToken !== "" && id === undefined) throw new RequestMalformedError("pageToken is invalid");
  const since = statusTimestampAfter === undefined ? 0 : Date.parse(statusTimestampAfter);
  if (Number.isNaN(since)) throw new RequestMalformedError("statusTimestampAfter is not a time");
  if (status === TaskState.UNRECOGNIZED) throw new RequestMalformedError("status is not a task state");
  const states = (Object.keys(TASK_STATES) as State[]).filter((state) => TASK_STATES[state] === status);
  return {
    publication: publication.name,
    since,
    limit: request.includeArtifacts === true ? Math.min(pageSize, PAGE_SIZE_WITH_ARTIFACTS) : pageSize,
    ...(contextId !== "" && { contextId }),
    ...(status !== TaskState.TASK_STATE_UNSPECIFIED && { states }),
    ...(id !== undefined && { before: { at: Number(at), id } }),
  };
}

async function readListing(context: CallContext, query: PageQuery): Promise<Omit<A2aTaskListing, "unchecked">> {
  const startedAt = Date.now();
  // Each instance of the delivery service has its own list, so a second one may ask for the same checks.
  const checked = new Map<string, TaskCheck>();
  const checkOnce = async (task: A2aTaskListing["unchecked"][number]): Promise<TaskCheck> => {
    const check = checked.get(task.id) ?? { ...task, ...(await checkTask(context, task.id)) };
    checked.set(task.id, check);
    return check;
  };
  let checks: TaskCheck[] = [];
  for (;;) {
    const listing = await readTaskListing(context, { ...query, startedAt, checks });
    if (listing === null) continue;
    if (listing.unchecked.length === 0) return listing;
    checks = await mapConcurrent(listing.unchecked, CONCURRENCY, checkOnce);
  }
}

async function checkTask(context: CallContext, id: string): Promise<Pick<TaskCheck, "found">> {
  context.signal.throwIfAborted();
  const progress = (await findSnapshot(context, id))?.progress;
  if (progress === undefined) return {};
  return { found: { state: progress.state, at: progress.at, isAtRest: progress.isRunAtRest === true } };
}
