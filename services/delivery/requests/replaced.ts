/**
 * Keeps the row of a retired actor's request when a later actor of the same name uses the same idempotency key. That is
 * usual for a child, because the successor of an agent repeats its work. Without the row, an erasure would not find the
 * earlier message, and its recipient would not learn that the request has ended.
 */
import { unlessConflict } from "../../../shared/core/broker/storage/write.ts";
import { type RequestRow, replacedIdFor } from "../../../shared/requests/rows.ts";
import { type RequestContext, writeRequest } from "./context.ts";
import { SENDER_RETIRED, endRequest, settle } from "./settle.ts";

/** Ends the request, and copies its row. Returns the copy's id. */
export async function keepReplaced(context: RequestContext, request: RequestRow): Promise<string> {
  const settled = await settle(context, request);
  const ended = await endRequest(context, settled, { state: "cancelled", at: Date.now(), reason: SENDER_RETIRED });
  const id = replacedIdFor(ended.messageId);
  await unlessConflict(writeRequest(context, { ...ended, id }, undefined));
  return id;
}
