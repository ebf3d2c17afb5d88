/**
 * Traces the delivery of a channel post, direct message or role request that the caller sent.
 *
 * Invariants
 * 1. Recipients are listed only if the caller may currently read the channel. Permission to post is not enough.
 * 2. Recipients and reads per reply are limited. `after` is the cursor for the next page, and `whole` is false if a
 *    row limit cut the search short.
 */
import { bucketOf } from "../../../shared/core/broker/storage/bucket.ts";
import { durableState } from "../../../shared/core/broker/consumers/durable-state.ts";
import { parseJson } from "../../../shared/core/contract/json.ts";
import { type StoredEntry, leaderGet } from "../../../shared/core/broker/storage/reads.ts";
import { spaceNames } from "../../../shared/core/contract/names.ts";
import { covers } from "../../../shared/core/contract/channels.ts";
import { CopyKind } from "../../../shared/core/contract/headers.ts";
import { parseSubject } from "../../../shared/core/contract/subjects.ts";
import { type AnycastStatus, parseAnycastKey } from "../../../shared/messaging/contract/anycast.ts";
import {
  ChannelConfig,
  ChannelDefaults,
  DEFAULTS_KEY,
  type DeliveryClass,
  effectiveConfig,
  registryKey,
} from "../../../shared/messaging/contract/channel-config.ts";
import { readDelivery } from "../../../shared/messaging/contract/message.ts";
import type { TracedMessage } from "../../../shared/messaging/contract/delivery-status-shapes.ts";
import { ledgerKey } from "../../../shared/identity/rows/ledger.ts";
import { AnycastRow, boundedRequestId } from "../anycast/row.ts";
import { mapConcurrent } from "../../../shared/core/async/map-concurrent.ts";
import { readSkipped } from "../handled/skipped-copies.ts";
import { findCandidateRecipients } from "./audience.ts";
import { readInboxOwner, parseActorInbox } from "./pending.ts";
import { postRecipientStatus, dmRecipientStatus } from "./recipients.ts";
import { type DeliveryStatusDeps, readGroupPositions, roleLocation } from "./tiers.ts";
import type { Caller } from "../../../shared/core/contract/principals.ts";

export type TraceDeps = DeliveryStatusDeps & {
  /** The status of a role request (§8.1). `from` is the caller, as `owner.actor`. */
  readonly statusOf: (from: string, args: { readonly seq: number; readonly id: string }) => Promise<AnycastStatus>;
};

/** Recipients per reply. */
const PAGE = 64;
const CONCURRENCY = 16;
/** Stream reads per reply to find recipients' copies. A large message counts as several: about 64 MiB in all. */
const READ_BUDGET = 16_384;
/** Maximum lifecycles checked per principal. Normally there is one, or two while it is being replaced. */
const MAX_LIFECYCLES = 16;
/** Maximum rows scanned for a request that has left the queue. */
const MAX_RECORDS = 4096;

export async function traceChat(
  deps: TraceDeps,
  { principal, uid }: Caller,
  entry: StoredEntry,
  after = "",
): Promise<TracedMessage> {
  const { store, space } = deps;
  const channel = parseSubject(entry.subject)?.rest ?? "";
  const copied = await readGroupPositions(deps);
  const read = readDelivery(entry.subject, entry.data);
  const mentions = read.ok ? (read.delivery.message.mentions ?? []) : [];
  const [deliveryClass, callerInbox, { candidates, whole }] = await Promise.all([
    classOf(deps, channel),
    readInboxOwner(deps, { key: ledgerKey.acl(principal, uid), principal, uid }),
    findCandidateRecipients(store, space, { channel, seq: entry.seq, mentions }),
  ]);
  const summary = {
    kind: "chat",
    seq: entry.seq,
    stream: spaceNames(space).chat,
    storedAt: entry.timeMs,
    channel,
    deliveryClass,
    fanout: copied.fanout,
  } as const;
  if (!covers(callerInbox?.row.allowSubscribe ?? [], channel)) {
    return { ...summary, recipients: { shown: false, count: candidates.length } };
  }
  const rest = candidates.filter(({ lifecycle }) => lifecycle.key > after);
  const page = rest.slice(0, PAGE);
  const budget = { left: READ_BUDGET };
  const post = {
    seq: entry.seq,
    timeMs: entry.timeMs,
    data: entry.data,
    skipped: await readSkipped(deps.store, space, entry),
  };
  const all = await mapConcurrent(page, CONCURRENCY, (recipient) =>
    postRecipientStatus(deps, recipient, post, copied.groups, budget),
  );
  // Members get copies on a durable channel, and mentioned actors on a live one. List others only if they have a copy.
  const expectedKind = deliveryClass === "live" ? CopyKind.Mention : CopyKind.Durable;
  const list = all.filter(({ why, copiedAt }) => why === expectedKind || copiedAt !== undefined);
  const last = page.at(-1)?.lifecycle.key;
  const cursor = last === undefined || rest.length <= PAGE ? {} : { after: last };
  return { ...summary, recipients: { shown: true, list, whole, ...cursor } };
}

export async function traceDm(deps: TraceDeps, entry: StoredEntry): Promise<TracedMessage> {
  const { space } = deps;
  const to = parseSubject(entry.subject)?.rest ?? "";
  const { rows } = await bucketOf(deps, "acl").page({ filter: `${to}.*`, limit: MAX_LIFECYCLES });
  const inboxes = rows.flatMap(({ key, kind, data }) =>
    kind === "marker" ? [] : parseActorInbox(key, parseJson(data)),
  );
  const recipients = await mapConcurrent(inboxes, CONCURRENCY, (recipient) =>
    dmRecipientStatus(deps, recipient, entry.seq),
  );
  return { kind: "dm", seq: entry.seq, stream: spaceNames(space).dm, storedAt: entry.timeMs, to, recipients };
}

/** Traces a role request. `from` is its sender, and `id` its message id. */
export async function traceAsk(deps: TraceDeps, from: string, id: string, entry: StoredEntry) {
  const { store, space } = deps;
  const { seq, timeMs: storedAt } = entry;
  const role = parseSubject(entry.subject)?.rest ?? "";
  const { stream, durable } = roleLocation(space, role);
  const state = await durableState(store, stream, durable);
  const request = await deps.statusOf(from, { seq, id });
  const isQueued = (await leaderGet(store, stream, seq)) !== undefined;
  // `missing`: the role has no consumer. `handed`: delivered but not acknowledged. `off`: no longer in the queue.
  const queueState = state === undefined ? "missing" : seq > state.deliveredSeq ? "waiting" : "handed";
  return {
    kind: "ask",
    seq,
    stream,
    storedAt,
    role,
    request,
    queue: isQueued ? queueState : "off",
  } as const satisfies TracedMessage;
}

/** Finds role requests that have left the queue by scanning their KV rows. Skips the sequences in `known`. */
export async function traceDequeuedRequests(deps: TraceDeps, from: string, id: string, known: ReadonlySet<number>) {
  const stream = spaceNames(deps.space).task;
  const found: TracedMessage[] = [];
  let records = 0;
  for await (const { key, kind, data } of bucketOf(deps, "anycast").rows({ filter: "r.>", limit: 512 })) {
    records += 1;
    if (records > MAX_RECORDS) return { found, whole: false };
    const row = kind === "marker" ? undefined : AnycastRow.safeParse(parseJson(data)).data;
    const seq = parseAnycastKey(key)?.seq;
    if (row?.sender !== from || row.id !== boundedRequestId(id) || seq === undefined || known.has(seq)) continue;
    const request = await deps.statusOf(from, { seq, id });
    found.push({ kind: "ask", seq, stream, role: row.role, request, queue: "off" });
  }
  return { found, whole: true };
}

export async function classOf(deps: DeliveryStatusDeps, channel: string): Promise<DeliveryClass> {
  const channels = bucketOf(deps, "channels");
  const [config, defaults] = await Promise.all([
    channels.readIfValid(registryKey(channel), ChannelConfig),
    channels.readIfValid(DEFAULTS_KEY, ChannelDefaults),
  ]);
  return effectiveConfig(config?.value, defaults?.value).deliveryClass;
}
