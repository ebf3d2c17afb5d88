/** Finds a request or an A2A task without knowing its sender. An id is derived from the sender, so it is unique. */
import type { z } from "zod";
import { bucketOf, parseStored } from "../../../../shared/core/broker/storage/bucket.ts";
import { ErrorCode, notExecuted } from "../../../../shared/core/contract/errors.ts";
import { parseJson } from "../../../../shared/core/contract/json.ts";
import type { TaskWork } from "../../../../shared/requests/contract/admin.ts";
import { A2aTaskRow, RequestRow } from "../../../../shared/requests/rows.ts";
import type { RequestContext } from "../context.ts";

export const findRequest = (context: RequestContext, id: string): Promise<RequestRow> =>
  findRow(context, `request.*.*.${id}`, RequestRow, `request ${id}`);

export async function findTaskWork(context: RequestContext, id: string): Promise<TaskWork> {
  const { work } = (await findRow(context, `a2atask.*.*.${id}`, A2aTaskRow, `A2A task ${id}`)).task;
  return "runId" in work ? { runId: work.runId } : work;
}

async function findRow<T>(context: RequestContext, filter: string, schema: z.ZodType<T>, name: string): Promise<T> {
  for await (const { key, kind, data } of bucketOf(context, "records").rows({ filter, limit: 1, via: "leader" }))
    if (kind === "value") return parseStored(key, schema, parseJson(data));
  const next = "find ids with cotal task list; a request is kept for seven days after it ends";
  throw notExecuted(ErrorCode.NotFound, `this space has no ${name}`, next);
}
