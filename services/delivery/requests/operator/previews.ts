/** Adds what lets the operator recognise a request in a list: the start of its text, and the id of its A2A context. */
import { dotForm } from "../../../../shared/core/contract/principals.ts";
import { REQUEST_ADMIN_LIMITS, type RequestEntry } from "../../../../shared/requests/contract/admin.ts";
import type { RequestRow } from "../../../../shared/requests/rows.ts";
import type { RequestContext } from "../context.ts";
import { isAnswered } from "../state.ts";
import { contextIdOf } from "./contexts.ts";
import { describeParts, readContent, readReplyText, shortened } from "./entry.ts";

type Additions = Pick<RequestEntry, "preview" | "contextId">;

/** Use one reader for one page. It looks up each thread once. */
export function createPreviewReader(context: RequestContext): (request: RequestRow) => Promise<Additions> {
  const contextIds = new Map<string, string | undefined>();
  return async (request) => {
    const thread = `${dotForm(request.sender)} ${request.thread}`;
    if (!contextIds.has(thread)) contextIds.set(thread, await contextIdOf(context, request));
    return { contextId: contextIds.get(thread), preview: await readPreview(context, request) };
  };
}

async function readPreview(context: RequestContext, request: RequestRow): Promise<Additions["preview"]> {
  const { previewLength } = REQUEST_ADMIN_LIMITS;
  const content = await readContent(context, request);
  if (content !== undefined) return { of: "request", text: shortened(describeParts(content.parts), previewLength) };
  const answer = isAnswered(request) ? await readReplyText(context, request) : undefined;
  return answer === undefined ? undefined : { of: "answer", text: shortened(answer, previewLength) };
}
