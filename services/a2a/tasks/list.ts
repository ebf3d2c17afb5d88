/** Lists the caller's tasks of one publication, most recently changed first. */
import { type ListTasksRequest, type ListTasksResponse, TaskState } from "@a2a-js/sdk";
import { RequestMalformedError } from "@a2a-js/sdk/errors";
import { mapConcurrent } from "../../../shared/core/async/map-concurrent.ts";
import type { CallContext } from "./context.ts";
import { TASK_STATES, taskOf } from "./render.ts";
import { readSummaries } from "./task-store.ts";
import { findSnapshot } from "./tasks.ts";

const DEFAULT_PAGE_SIZE = 50;
const MAX_PAGE_SIZE = 100;
/** Limits the memory for one reply. */
const PAGE_SIZE_WITH_ARTIFACTS = 10;
const CONCURRENCY = 4;
/** A task's time and id, which sort as text. */
const POSITION = /^\d{15}-[0-9a-f]{32}$/;

type Listed = { readonly id: string; readonly position: string };

export async function listTasks(context: CallContext, request: ListTasksRequest): Promise<ListTasksResponse> {
  const { pageSize: wanted = DEFAULT_PAGE_SIZE, pageToken, historyLength, includeArtifacts = false } = request;
  if (!Number.isInteger(wanted) || wanted < 1 || wanted > MAX_PAGE_SIZE)
    throw new RequestMalformedError(`pageSize must be from 1 to ${MAX_PAGE_SIZE}`);
  if (pageToken !== "" && !POSITION.test(pageToken)) throw new RequestMalformedError("pageToken is invalid");
  const pageSize = includeArtifacts ? Math.min(wanted, PAGE_SIZE_WITH_ARTIFACTS) : wanted;

  const matching = await findMatching(context, request);
  const remaining = matching.filter(({ position }) => pageToken === "" || position < pageToken);
  const page = remaining.slice(0, pageSize);
  const tasks = await mapConcurrent(page, CONCURRENCY, async ({ id }) => {
    const snapshot = await findSnapshot(context, id);
    return snapshot === undefined ? [] : [await taskOf(context, snapshot, { historyLength, includeArtifacts })];
  });
  const nextPageToken = remaining.length > pageSize ? (page.at(-1)?.position ?? "") : "";
  return { tasks: tasks.flat(), nextPageToken, pageSize, totalSize: matching.length };
}

async function findMatching(
  context: CallContext,
  { contextId, status, statusTimestampAfter }: ListTasksRequest,
): Promise<Listed[]> {
  const since = statusTimestampAfter === undefined ? 0 : Date.parse(statusTimestampAfter);
  if (Number.isNaN(since)) throw new RequestMalformedError("statusTimestampAfter is not a time");
  if (status === TaskState.UNRECOGNIZED) throw new RequestMalformedError("status is not a task state");
  const summaries = (await readSummaries(context)).filter((task) => contextId === "" || task.contextId === contextId);
  const listed = await mapConcurrent(summaries, CONCURRENCY, async ({ id, end }): Promise<Listed[]> => {
    context.signal.throwIfAborted();
    // The operator may have retried a task that has ended in another way.
    const progress = end?.state === "completed" ? end : (await findSnapshot(context, id))?.progress;
    if (progress === undefined || progress.at < since) return [];
    if (status !== TaskState.TASK_STATE_UNSPECIFIED && status !== TASK_STATES[progress.state]) return [];
    return [{ id, position: `${progress.at.toFixed(0).padStart(15, "0")}-${id}` }];
  });
  return listed.flat().toSorted((a, b) => (a.position < b.position ? 1 : -1));
}
