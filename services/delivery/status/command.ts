/**
 * The `proof` command: the delivery status of the caller's inbox, or of a message that the caller sent.
 *
 * Only subjects that the caller publishes on are searched. `trace.ts` limits what is revealed about recipients.
 */
import { dotForm, type Caller } from "../../../shared/core/contract/principals.ts";
import type {
  SearchedRange,
  DeliveryStatusAnswer,
  DeliveryStatusArgs,
  TracedMessage,
} from "../../../shared/messaging/contract/delivery-status-shapes.ts";
import { SentKind } from "../../../shared/messaging/contract/delivery-status-shapes.ts";
import type { StoredEntry } from "../../../shared/core/broker/storage/reads.ts";
import { callerInboxStatus } from "./pending.ts";
import { postRoom } from "./post-room.ts";
import { readOwnMessage, sentSources, searchId } from "./search.ts";
import { fanoutProgress } from "./tiers.ts";
import { type TraceDeps, traceDequeuedRequests, traceAsk, traceChat, traceDm } from "./trace.ts";

/** A request that gives the message's stream sequence. Its `after` is the cursor for paging a post's recipients. */
type LocatedArgs = Extract<DeliveryStatusArgs, { readonly seq: number }>;

export async function deliveryStatus(
  deps: TraceDeps,
  caller: Caller,
  args: DeliveryStatusArgs,
  signal: AbortSignal,
): Promise<DeliveryStatusAnswer> {
  if (args.about === "inbox") {
    const [status, room] = await Promise.all([
      callerInboxStatus(deps, caller),
      args.channel === undefined ? undefined : postRoom(deps, caller.principal, args.channel),
    ]);
    return room === undefined ? status : { ...status, room };
  }
  const { asOf } = await fanoutProgress(deps);
  const result =
    "seq" in args ? await traceBySequence(deps, caller, args) : await traceById(deps, caller, args.id, signal);
  return { about: "message", asOf, ...result };
}

/** `found` has the matching messages. `looked` says how much of each stream was searched (`whole` if all of it). */
type TraceResult = { readonly found: TracedMessage[]; readonly looked: SearchedRange[] };

async function traceBySequence(
  deps: TraceDeps,
  caller: Caller,
  { id, kind, seq, after }: LocatedArgs,
): Promise<TraceResult> {
  const from = dotForm(caller.principal);
  const source = sentSources(deps.store, deps.space, caller.principal)[kind];
  const entry = await readOwnMessage(deps.store, source, caller.principal, { id, seq });
  const looked = [{ kind, messages: entry === undefined ? 0 : 1, fromSeq: seq, whole: false }];
  if (entry !== undefined) return { found: [await traceEntry(deps, caller, kind, id, entry, after)], looked };
  if (kind !== "ask") return { found: [], looked };
  // A role request (`ask`) leaves its stream once it is finished or cancelled, but its KV row still has its status.
  const request = await deps.statusOf(from, { seq, id });
  if (request.state === "unknown") return { found: [], looked };
  // `off` means that it is no longer in the queue.
  return { found: [{ kind, seq, stream: source.stream, role: request.role, request, queue: "off" }], looked };
}

async function traceById(deps: TraceDeps, caller: Caller, id: string, signal: AbortSignal): Promise<TraceResult> {
  const { store, space } = deps;
  const sources = sentSources(store, space, caller.principal);
  const results = await Promise.all(
    SentKind.options.map(async (kind): Promise<TraceResult> => {
      const { entries, looked } = await searchId(store, sources[kind], id, signal);
      const found: TracedMessage[] = [];
      for (const entry of entries) found.push(await traceEntry(deps, caller, kind, id, entry));
      if (kind !== "ask") return { found, looked: [{ kind, ...looked }] };
      const known = new Set(entries.map(({ seq }) => seq));
      const records = await traceDequeuedRequests(deps, dotForm(caller.principal), id, known);
      const whole = looked.whole && records.whole;
      return { found: [...found, ...records.found], looked: [{ kind, ...looked, whole }] };
    }),
  );
  return { found: results.flatMap(({ found }) => found), looked: results.flatMap(({ looked }) => looked) };
}

function traceEntry(
  deps: TraceDeps,
  caller: Caller,
  kind: SentKind,
  id: string,
  entry: StoredEntry,
  after?: string,
): Promise<TracedMessage> {
  switch (kind) {
    case "chat":
      return traceChat(deps, caller, entry, after);
    case "dm":
      return traceDm(deps, entry);
    case "ask":
      return traceAsk(deps, dotForm(caller.principal), id, entry);
  }
}
