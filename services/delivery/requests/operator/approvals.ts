/** Finds the approvals that managed agents have asked for while they worked on requests. */
import { z } from "zod";
import { AnswerRow, CheckpointSpec, CheckpointStatus, PrunedCheckpoint } from "../../../../shared/checkpoints/rows.ts";
import { type Bucket, bucketOf } from "../../../../shared/core/broker/storage/bucket.ts";
import { type PageRequest, directPage } from "../../../../shared/core/broker/storage/pages.ts";
import { parseJson } from "../../../../shared/core/contract/json.ts";
import { EndpointName } from "../../../../shared/endpoints/contract/wire/names.ts";
import { recordKey } from "../../../../shared/endpoints/rows/record-kinds.ts";
import {
  type ApprovalEntry,
  REQUEST_ADMIN_LIMITS,
  type RequestDetails,
} from "../../../../shared/requests/contract/admin.ts";
import type { RequestRow } from "../../../../shared/requests/rows.ts";
import type { RequestContext } from "../context.ts";
import { shortened } from "./entry.ts";

const PAGE_ROWS = 256;
/** The clock that dates a request is not the one that dates a checkpoint's row. */
const CLOCK_SKEW_MS = 60_000;
const endpoint = EndpointName.Manager;

const ForRequest = z.object({ request: z.string() });

export async function readApprovals(
  context: RequestContext,
  requests: readonly RequestRow[],
): Promise<RequestDetails["approvals"]> {
  const begun = requests.filter(({ agent, erasedAt }) => agent !== undefined && erasedAt === undefined);
  if (begun.length === 0) return [];
  const ids = new Set(begun.map(({ id }) => id));
  const from = Math.min(...begun.map(({ createdAt }) => createdAt)) - CLOCK_SKEW_MS;
  const until = Math.max(...begun.map(({ end }) => end?.at ?? Infinity)) + CLOCK_SKEW_MS;
  const approvals: RequestDetails["approvals"] = [];
  for await (const { token, createdAt, approval } of checkpointsBetween(context, from, until)) {
    const request = ForRequest.safeParse(approval?.details).data?.request;
    if (approval === undefined || request === undefined || !ids.has(request)) continue;
    const [heading = ""] = approval.prompt.split("\n");
    const title = shortened(heading, REQUEST_ADMIN_LIMITS.reasonLength);
    approvals.push({ request, title, createdAt, ...(await readOutcome(bucketOf(context, "records"), token)) });
  }
  return approvals;
}

async function* checkpointsBetween(
  context: RequestContext,
  from: number,
  until: number,
): AsyncGenerator<CheckpointSpec> {
  const records = bucketOf(context, "records");
  const rows = { filter: records.subject(`cp.${endpoint}.*.spec`), batch: PAGE_ROWS };
  for (let request: PageRequest = { ...rows, startTimeMs: from }; ;) {
    const { messages, nextSeq } = await directPage(context.store, records.stream, request);
    for (const { timeMs, data } of messages) {
      if (timeMs > until) return;
      const spec = CheckpointSpec.safeParse(parseJson(data)).data;
      if (spec !== undefined) yield spec;
    }
    if (nextSeq === undefined) return;
    request = { ...rows, fromSeq: nextSeq };
  }
}

async function readOutcome(records: Bucket, token: string): Promise<Pick<ApprovalEntry, "state" | "endedAt" | "by">> {
  const key = recordKey("cp", { endpoint, token }, "status");
  const status = (await records.read(key, z.union([CheckpointStatus, PrunedCheckpoint])))?.value;
  if (status === undefined || !("settledAt" in status)) return { state: "waiting" };
  const endedAt = status.settledAt;
  if ("pruned" in status) return { state: "answered", endedAt };
  if (status.state !== "resumed") return { state: status.state, endedAt };
  const { settledAnswerId: id } = status;
  const answer =
    id === undefined ? undefined : await records.read(recordKey("answer", { endpoint, token, id }), AnswerRow);
  if (answer === undefined) return { state: "answered", endedAt };
  return { state: answer.value.deny === true ? "denied" : "approved", endedAt, by: answer.value.by };
}
