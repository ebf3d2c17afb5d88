/** Describes one request with its descendants, the approvals that their agents have asked for, and those agents' calls. */
import { mapConcurrent } from "../../../../shared/core/async/map-concurrent.ts";
import { REQUEST_ADMIN_LIMITS, type RequestDetails } from "../../../../shared/requests/contract/admin.ts";
import { requestIdOf } from "../../../../shared/requests/contract/requests.ts";
import type { RequestRow } from "../../../../shared/requests/rows.ts";
import type { RequestContext } from "../context.ts";
import { settle } from "../settle.ts";
import { readChildren } from "../relatives.ts";
import { sumUsage } from "../../../../shared/requests/sum-usage.ts";
import { readApprovals } from "./approvals.ts";
import { readCalls } from "./calls.ts";
import { describeParts, entryOf, readContent, readReplyText, shortened } from "./entry.ts";
import { contextIdOf } from "./contexts.ts";
import { whyNoRetry } from "./retry.ts";

const CONCURRENCY = 8;

export async function showRequest(context: RequestContext, stored: RequestRow): Promise<RequestDetails> {
  const { shownDescendants, shownApprovals, textLength } = REQUEST_ADMIN_LIMITS;
  const request = await settle(context, stored);
  const descendants = await readDescendants(context, request);
  const shown = descendants.slice(0, shownDescendants);
  const [content, reply, approvals, calls] = await Promise.all([
    readContent(context, request),
    readReplyText(context, request),
    readApprovals(context, [request, ...shown]),
    readCalls(context, [request, ...descendants]),
  ]);
  return {
    request: { ...(await entryOf(context, request)), contextId: await contextIdOf(context, request) },
    root: requestIdOf(request.ancestors?.[0]?.messageId),
    text: content && shortened(describeParts(content.parts), textLength),
    reply: reply && shortened(reply, textLength),
    usage: sumUsage([request, ...descendants]),
    whyNoRetry: await whyNoRetry(context, request, content),
    descendants: await mapConcurrent(shown, CONCURRENCY, (each) => entryOf(context, each)),
    approvals: approvals.slice(0, shownApprovals),
    omitted: descendants.length - shown.length + Math.max(0, approvals.length - shownApprovals),
    calls,
  };
}

/** Level by level. */
async function readDescendants(context: RequestContext, request: RequestRow): Promise<RequestRow[]> {
  const descendants: RequestRow[] = [];
  for (let level = [request]; level.length > 0;) {
    const children = await mapConcurrent(level, CONCURRENCY, (parent) => readChildren(context, parent));
    level = await mapConcurrent(children.flat(), CONCURRENCY, (child) => settle(context, child));
    descendants.push(...level);
  }
  return descendants;
}
