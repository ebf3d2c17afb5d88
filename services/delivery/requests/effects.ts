/** Carries out what follows from a stored change of a request. `transition.ts` says what that is. */
import { ERASED } from "../../../shared/requests/contract/erased.ts";
import { deleteMessage, eraseMessage } from "../../../shared/core/broker/storage/delete.ts";
import { leaderGet } from "../../../shared/core/broker/storage/leader.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { encodeJson } from "../../../shared/core/contract/json.ts";
import { spaceNames } from "../../../shared/core/contract/names.ts";
import { dotForm } from "../../../shared/core/contract/principals.ts";
import { spaceSubjects } from "../../../shared/core/contract/subjects.ts";
import { readDelivery } from "../../../shared/messaging/contract/message.ts";
import { REQUEST_LIMITS, type RequestReport, type RequestUpdate } from "../../../shared/requests/contract/requests.ts";
import type { RequestRow } from "../../../shared/requests/rows.ts";
import type { RequestContext, TreeLimit } from "./context.ts";
import { exists } from "./lifecycles.ts";
import { findMessage, positionOf, storedIdOf } from "./position.ts";
import { readTree } from "./relatives.ts";
import { resultOf } from "./report.ts";
import type { Effect, Reply } from "./transition.ts";
import { recordRequestSpan } from "./tracing.ts";

/** Every session of the sender receives an announcement, so a larger result is left for the one that waits to read. */
const MAX_ANNOUNCED_BYTES = 16 * 1024;
const LIMIT_TEXTS: Readonly<Record<TreeLimit, string>> = {
  depth: `requests can be nested ${REQUEST_LIMITS.depth} deep`,
  children: `at most ${REQUEST_LIMITS.children} requests can be made for one request`,
  descendants: `a request can lead to at most ${REQUEST_LIMITS.descendants} others`,
};

/** The same holds for the result of a larger tree, whose rows would take long to read. */
const MAX_ANNOUNCED_DESCENDANTS = 16;

/** `mayCarryResult` comes from `canAnnounceResult`. */
export async function carryOut(
  context: RequestContext,
  row: RequestRow,
  effect: Effect,
  mayCarryResult: Promise<boolean> | false,
): Promise<void> {
  const { telemetry, fairness, front, space, me } = context;
  switch (effect.kind) {
    case "count-start":
      context.quickStarts.note(row);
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
      const { to, startedBy, reply } = effect;
      const result = reply && (await mayCarryResult) ? await finalResultOf(context, row, reply) : undefined;
      const update: RequestUpdate = { kind: "changed", id: row.id, startedBy, result };
      if (to !== undefined) (await front()).publish(spaceSubjects(space).requestUpdate(to, me), encodeJson(update));
    }
  }
}

/** Returns undefined if the sender has to read it. An open descendant may have a reply that nobody has read yet. */
async function finalResultOf(
  context: RequestContext,
  row: RequestRow,
  reply: Reply,
): Promise<RequestReport | undefined> {
  if ((row.descendants ?? row.children?.length ?? 0) > MAX_ANNOUNCED_DESCENDANTS) return undefined;
  const tree = await readTree(context, row).catch(() => undefined);
  return tree?.every(({ end }) => end !== undefined) === true ? resultOf(row, tree, reply.message) : undefined;
}

/** The code is not `resource-exhausted`, because clients wait and retry after that. */
export function refuseChild({ telemetry }: RequestContext, limit: TreeLimit): never {
  telemetry.onLimit(limit);
  const message = `${LIMIT_TEXTS[limit]}, and that limit is reached`;
  throw notExecuted(ErrorCode.FailedPrecondition, message, "answer with what you have");
}

/** Announcements go to a name, so a later actor of a retired sender's name would get the result. Never rejects. */
export async function canAnnounceResult(
  context: RequestContext,
  { sender }: RequestRow,
  { entry }: Reply,
): Promise<boolean> {
  if (entry.data.length > MAX_ANNOUNCED_BYTES) return false;
  return exists(context, dotForm(sender), sender.uid).catch(() => false);
}

/** If a crash prevents this, the holder that gets the message finds that its request has ended. */
async function removeFromRoleQueue(context: RequestContext, request: RequestRow): Promise<void> {
  const { store, space } = context;
  const { route, messageId, end } = request;
  if (route === undefined || "agent" in route) return;
  // Another process may have sent it, and not have stored its sequence yet.
  const seq = request.seq ?? (await findMessage(context, positionOf(context, request, route), storedIdOf(request)));
  if (seq === undefined) return;
  const { task } = spaceNames(space);
  const entry = await leaderGet(store, task, seq);
  const read = entry && readDelivery(entry.subject, entry.data);
  // A recreated queue uses the sequence again.
  if (read?.ok !== true || read.delivery.message.id !== messageId) return;
  await (end?.reason === ERASED ? eraseMessage : deleteMessage)(store, task, seq);
}
