/** What the request tracker of one space depends on, and its access to request rows. */
import type { NatsConnection } from "@nats-io/transport-node";
import { type Row, bucketOf } from "../../../shared/core/broker/storage/bucket.ts";
import { retryOnConflict } from "../../../shared/core/broker/errors.ts";
import { type Principal, parseDotForm } from "../../../shared/core/contract/principals.ts";
import { type RequestRef, requestIdOf } from "../../../shared/messaging/contract/requests.ts";
import { RequestRow, requestKey, requestTtlSeconds } from "../../../shared/messaging/server/request-rows.ts";
import type { Anycast } from "../anycast/anycast.ts";
import type { ReplyIndex } from "./reply-index.ts";

export type TreeLimit = "depth" | "children" | "descendants";

export type RequestTelemetry = {
  /** Called by the process that has stored `startedAt`. */
  readonly onStarted: (request: RequestRow) => void;
  /** Called by the process that has stored the end. */
  readonly onEnded: (request: RequestRow) => void;
  /** Called if an agent reports usage for a request that has already ended. */
  readonly onLateUsage: (before: RequestRow, after: RequestRow) => void;
  readonly onLimit: (limit: TreeLimit) => void;
  readonly onSwept: (open: number, oldestAgeMs: number) => void;
  readonly onError: (error: unknown) => void;
};

export type RequestContext = {
  readonly space: string;
  readonly me: Principal;
  readonly store: NatsConnection;
  /** The connection that sends requests in their senders' names. It is opened on first use. */
  readonly front: () => Promise<NatsConnection>;
  /** An open space has no ledger, so nobody's role or existence can be checked. */
  readonly isOpen: boolean;
  readonly takeStatus?: Anycast["status"];
  readonly replies: ReplyIndex;
  readonly telemetry: RequestTelemetry;
};

export const MAX_WRITE_ATTEMPTS = 32;

export function readRequest(
  context: RequestContext,
  sender: Principal,
  id: string,
): Promise<Row<RequestRow> | undefined> {
  return bucketOf(context, "records").read(requestKey(sender, id), RequestRow);
}

/** Throws `conflict` if the row has changed. */
export async function writeRequest(
  context: RequestContext,
  row: RequestRow,
  ifRevision: number | undefined,
): Promise<void> {
  const ttlSeconds = requestTtlSeconds(row, Date.now());
  await bucketOf(context, "records").put(requestKey(row.sender, row.id), row, { ifRevision, ttlSeconds });
}

/** Returns undefined if a later actor of the sender's name has replaced the row. */
export async function readRequestByRef(context: RequestContext, ref: RequestRef): Promise<RequestRow | undefined> {
  const [sender, id] = [parseDotForm(ref.sender), requestIdOf(ref.messageId)];
  const stored = sender === undefined || id === undefined ? undefined : await readRequest(context, sender, id);
  return stored?.value.messageId === ref.messageId ? stored.value : undefined;
}

type Change = (current: RequestRow) => Partial<RequestRow> | undefined;
type Changed = { readonly row: RequestRow; readonly isChanged: boolean };

/** Applies `change` unless the request has ended, or `change` returns undefined. Returns the row as it is then. */
export function changeRequest(context: RequestContext, request: RequestRow, change: Change): Promise<Changed> {
  return annotateRequest(context, request, (current) => (current.end === undefined ? change(current) : undefined));
}

/** Like `changeRequest`, but also after the request has ended. Use it only for counts, which do not affect the result. */
export function annotateRequest(context: RequestContext, request: RequestRow, change: Change): Promise<Changed> {
  return retryOnConflict(MAX_WRITE_ATTEMPTS, async () => {
    const stored = await readRequest(context, request.sender, request.id);
    // A later actor of the same name can have replaced the row.
    if (stored?.value.messageId !== request.messageId) return { row: request, isChanged: false };
    const fields = change(stored.value);
    if (fields === undefined) return { row: stored.value, isChanged: false };
    const row = { ...stored.value, ...fields };
    await writeRequest(context, row, stored.revision);
    return { row, isChanged: true };
  });
}
