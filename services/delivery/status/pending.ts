/**
 * Reports pending messages for the caller or, to an operator, for every inbox.
 *
 * Invariants
 * 1. Members see only their own counts. Others' counts have separate commands, for operators and managers.
 * 2. Lifecycles per reply and concurrent broker requests are limited.
 */
import { bucketOf } from "../../../shared/core/broker/storage/bucket.ts";
import { streamState } from "../../../shared/core/broker/streams/ensure.ts";
import { spaceNames } from "../../../shared/core/contract/names.ts";
import { CotalError, ErrorCode, Outcome } from "../../../shared/core/contract/errors.ts";
import { dotForm, principal as principalOf, type Caller } from "../../../shared/core/contract/principals.ts";
import type {
  MemberPending,
  PendingAnswer,
  PendingArgs,
  DeliveryStatusAnswer,
  UnreadAnswer,
  UnreadArgs,
} from "../../../shared/messaging/contract/delivery-status-shapes.ts";
import { type Lifecycle, parseLifecycle } from "../../../shared/messaging/rows.ts";
import { AclRow, ledgerKey } from "../../../shared/identity/rows/ledger.ts";
import { type ReadList, currentReadLists } from "../../../shared/identity/server/read-lists.ts";
import { mapConcurrent } from "../../../shared/core/async/map-concurrent.ts";
import { INBOX_PARTS } from "../../../shared/identity/rows/inboxes.ts";
import { type DeliveryStatusDeps, fanoutProgress, inboxPending, queuesOf, rolePending } from "./tiers.ts";

/** Lifecycles per reply. */
const PAGE = 64;
const CONCURRENCY = 32;

export type ActorInbox = { readonly lifecycle: Lifecycle; readonly row: AclRow };

/** One page of all inboxes, or of those of the principal `of`. The first unfiltered page also lists role queues. */
export async function pendingPage(deps: DeliveryStatusDeps, { of, cursor }: PendingArgs): Promise<PendingAnswer> {
  const progress = await fanoutProgress(deps);
  const isWanted = ({ key, seq }: ReadList): boolean =>
    seq >= (cursor ?? 0) && (of === undefined || key.startsWith(`${dotForm(of)}.`));
  const lists = (await currentReadLists(deps.store, deps.space)).filter(isWanted);
  const inboxes = lists.slice(0, PAGE).flatMap(inboxOf);
  const next = lists[PAGE]?.seq;
  const members = await pendingOf(deps, inboxes);
  const queues = of === undefined && cursor === undefined ? await queuesOf(deps) : {};
  return { ...progress, members, ...queues, ...(next === undefined ? {} : { cursor: next }) };
}

/** The version is read first, so a message that the counts miss changes the next version. */
export async function unreadCounts(
  deps: DeliveryStatusDeps,
  { inboxes, unlessVersion }: UnreadArgs,
): Promise<UnreadAnswer> {
  const { dm, dlv, task } = spaceNames(deps.space);
  const streams = await Promise.all([dm, dlv, task].map((stream) => streamState(deps.store, stream)));
  const version = streams.map(({ lastSeq }) => lastSeq).join(".");
  if (version === unlessVersion) return { version };
  const found = await mapConcurrent(inboxes, CONCURRENCY, ({ owner, actor, uid }) => {
    const principal = principalOf(owner, actor);
    return readInboxOwner(deps, { key: ledgerKey.acl(principal, uid), principal, uid });
  });
  const existing = found.filter((inbox) => inbox !== undefined);
  return { version, members: await pendingOf(deps, existing) };
}

/** Throws `failed-precondition` if the caller has no inbox. */
export async function callerInboxStatus(
  deps: DeliveryStatusDeps,
  { principal, uid }: Caller,
): Promise<DeliveryStatusAnswer> {
  const key = ledgerKey.acl(principal, uid);
  const progress = await fanoutProgress(deps, key);
  const inbox = await readInboxOwner(deps, { key, principal, uid });
  const [member] = inbox === undefined ? [] : await pendingOf(deps, [inbox]);
  if (member === undefined) {
    throw new CotalError(ErrorCode.FailedPrecondition, "this credential has no inbox", {
      outcome: Outcome.NotExecuted,
      next: "use an agent's credential",
    });
  }
  return { about: "inbox", ...progress, member };
}

/** Reads a lifecycle's ACL row. Returns `undefined` if it is retired or has no inbox. */
export async function readInboxOwner(
  { store, space }: DeliveryStatusDeps,
  lifecycle: Lifecycle,
): Promise<ActorInbox | undefined> {
  return parseActorInbox(lifecycle.key, (await bucketOf({ store, space }, "acl").get(lifecycle.key))?.value)[0];
}

/** Like `inboxOf`, for an ACL row that has not been parsed. */
export function parseActorInbox(key: string, value: unknown): ActorInbox[] {
  const row = AclRow.safeParse(value).data;
  return row === undefined ? [] : inboxOf({ key, row });
}

/** The result is empty unless the lifecycle has an inbox. */
export function inboxOf({ key, row }: Pick<ReadList, "key" | "row">): ActorInbox[] {
  const lifecycle = parseLifecycle(key);
  return lifecycle !== undefined && row.durables ? [{ lifecycle, row }] : [];
}

/** Counts each inbox's pending messages by "tier": direct messages, copies of posts (`durable`) and role requests. */
async function pendingOf(deps: DeliveryStatusDeps, inboxes: readonly ActorInbox[]): Promise<MemberPending[]> {
  // Query each role's queue once, even if it has several holders.
  const roles = [...new Set(inboxes.flatMap(({ row: { role } }) => role ?? []))];
  const queues = await mapConcurrent(roles, CONCURRENCY, (role) => rolePending(deps, role));
  return mapConcurrent(inboxes, CONCURRENCY / INBOX_PARTS.length, async ({ lifecycle, row: { name, role } }) => {
    const ownTiers = await Promise.all(INBOX_PARTS.map((part) => inboxPending(deps, lifecycle, part)));
    const tiers = [...ownTiers, ...queues.filter((queue) => queue.role === role)];
    return { ...lifecycle.principal, uid: lifecycle.uid, name, tiers };
  });
}
