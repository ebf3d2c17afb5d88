/** Stores what `transition.ts` makes of an event, and then carries out its effects. */
import { retryOnConflict } from "../../../shared/core/broker/errors.ts";
import type { Row } from "../../../shared/core/broker/storage/bucket.ts";
import { ERASED } from "../../../shared/requests/contract/erased.ts";
import { deleteMessage, eraseMessage } from "../../../shared/core/broker/storage/delete.ts";
import { leaderGet } from "../../../shared/core/broker/storage/leader.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { encodeJson } from "../../../shared/core/contract/json.ts";
import { spaceNames } from "../../../shared/core/contract/names.ts";
import { dotForm } from "../../../shared/core/contract/principals.ts";
import { spaceSubjects } from "../../../shared/core/contract/subjects.ts";
import { readDelivery } from "../../../shared/messaging/contract/message.ts";
import { REQUEST_LIMITS, type RequestUpdate } from "../../../shared/requests/contract/requests.ts";
import { type RequestRow, requestKey } from "../../../shared/requests/rows.ts";
import { MAX_WRITE_ATTEMPTS, type RequestContext, type TreeLimit, readRequest, writeRequest } from "./context.ts";
import { exists } from "./lifecycles.ts";
import type { Reply } from "./replies.ts";
import { type Effect, type RequestEvent, transition } from "./transition.ts";
import { recordRequestSpan } from "./tracing.ts";

export type Changed = { readonly row: RequestRow; readonly isChanged: boolean };

/** Every session of the sender receives an announcement, so a larger result is left for the one that waits to read. */
const MAX_ANNOUNCED_BYTES = 16 * 1024;
const LIMIT_TEXTS: Readonly<Record<TreeLimit, string>> = {
  depth: `requests can be nested ${REQUEST_LIMITS.depth} deep`,
  children: `at most ${REQUEST_LIMITS.children} requests can be made for one request`,
  descendants: `a request can lead to at most ${REQUEST_LIMITS.descendants} others`,
};

/** Returns the row as it is afterwards. */
export async function apply(context: RequestContext, request: RequestRow, event: RequestEvent): Promise<Changed> {
  const key = requestKey(request.sender, request.id);
  const mayCarryResult = "reply" in event && canAnnounceResult(context, request, event.reply);
  const applyTo = async (stored: Row<RequestRow> | undefined): Promise<Changed & { effects: Effect[] }> => {
    // A later actor of the same name can have replaced the row.
    if (stored?.value.messageId !== request.messageId) return { row: request, isChanged: false, effects: [] };
    const next = transition(stored.value, event, Date.now());
    if (next.row !== stored.value) await writeRequest(context, next.row, stored.revision);
    return { ...next, isChanged: next.row !== stored.value };
  };
  const attempt = async (): ReturnType<typeof applyTo> => {
    const remembered = context.rows.get(key);
    const changed = remembered && (await applyTo(remembered));
    // Only a write proves that the remembered row was current.
    return changed?.isChanged === true ? changed : applyTo(await readRequest(context, request.sender, request.id));
  };
  const { effects, ...changed } = await context.changeInOrder(key, () => retryOnConflict(MAX_WRITE_ATTEMPTS, attempt));
  for (const effect of effects) await carryOut(context, changed.row, effect, mayCarryResult);
  return changed;
}

async function carryOut(
  context: RequestContext,
  row: RequestRow,
  effect: Effect,
  mayCarryResult: Promise<boolean> | false,
): Promise<void> {
  const { telemetry, fairness, front, space, me } = context;
  switch (effect.kind) {
    case "count-start":
      return telemetry.onStarted(row);
    case "count-end":
      recordRequestSpan(space, row);
      return telemetry.onEnded(row);
    case "release":
      return fairness.releaseAfter(row);
    case "remove-from-queue":
      return removeFromRoleQueue(context, { ...row, seq: effect.seq });
    case "refuse":
      return refuseChild(context, effect.limit);
    case "announce": {
      // The party also polls, in case this is lost.
      const { to, startedBy } = effect;
      const result = effect.result && (await mayCarryResult) ? effect.result : undefined;
      const update: RequestUpdate = { kind: "changed", id: row.id, startedBy, result };
      if (to !== undefined) (await front()).publish(spaceSubjects(space).requestUpdate(to, me), encodeJson(update));
    }
  }
}

/** The code is not `resource-exhausted`, because clients wait and retry after that. */
export function refuseChild({ telemetry }: RequestContext, limit: TreeLimit): never {
  telemetry.onLimit(limit);
  const message = `${LIMIT_TEXTS[limit]}, and that limit is reached`;
  throw notExecuted(ErrorCode.FailedPrecondition, message, "answer with what you have");
}

/** Announcements go to a name, so a later actor of a retired sender's name would get the result. Never rejects. */
async function canAnnounceResult(context: RequestContext, { sender }: RequestRow, { entry }: Reply): Promise<boolean> {
  if (entry.data.length > MAX_ANNOUNCED_BYTES) return false;
  return exists(context, dotForm(sender), sender.uid).catch(() => false);
}

/** If a crash prevents this, the holder that gets the message finds that its request has ended. */
async function removeFromRoleQueue(
  { store, space }: RequestContext,
  { route, seq, messageId, end }: RequestRow,
): Promise<void> {
  if (route === undefined || "agent" in route || seq === undefined) return;
  const { task } = spaceNames(space);
  const entry = await leaderGet(store, task, seq);
  const read = entry && readDelivery(entry.subject, entry.data);
  // A recreated queue uses the sequence again.
  if (read?.ok !== true || read.delivery.message.id !== messageId) return;
  await (end?.reason === ERASED ? eraseMessage : deleteMessage)(store, task, seq);
}
