/**
 * Reads facts, events and records for a client (§13.4, §13.5, §13.9).
 *
 * Invariant: a client reads only its own goals, the checkpoints that it holds, instances' registrations, and the events
 * and records that its capabilities name.
 */
import { decisionForCaller, evictedResult } from "../../../shared/actions/contract/caller-facts.ts";
import { DecisionFact } from "../../../shared/actions/contract/facts.ts";
import {
  ownFactFilters,
  ownStatusFilter,
  parseDecisionSubject,
  progressGrant,
  submitterOf,
  decisionSubject,
} from "../../../shared/actions/contract/subjects.ts";
import { parseEntry, readGoalDecision } from "../../../shared/actions/server/facts.ts";
import { CheckpointSpec, checkpointEventFilter, settlementSubject } from "../../../shared/checkpoints/rows.ts";
import { bucketOf } from "../../../shared/core/broker/storage/bucket.ts";
import { type StoredEntry, entriesAfter, leaderLast, leaderRead } from "../../../shared/core/broker/storage/leader.ts";
import { isPruned } from "../../../shared/core/broker/storage/stored-headers.ts";
import { kvKey } from "../../../shared/core/contract/broker-subjects.ts";
import { containedIn } from "../../../shared/core/contract/channels.ts";
import { ID_TOKEN } from "../../../shared/core/contract/grammar.ts";
import { hasProvenance } from "../../../shared/core/contract/headers.ts";
import { encodeJson } from "../../../shared/core/contract/json.ts";
import { bucketStream } from "../../../shared/core/contract/names.ts";
import { type Caller, dotForm } from "../../../shared/core/contract/principals.ts";
import { eventFilter } from "../../../shared/endpoints/contract/events.ts";
import { endpointCapabilities } from "../../../shared/endpoints/contract/wire/capabilities.ts";
import { endpointName, isEndpointName } from "../../../shared/endpoints/contract/wire/names.ts";
import { parseDataSubject } from "../../../shared/endpoints/contract/wire/data-subjects.ts";
import { parseFactTopic } from "../../../shared/endpoints/contract/wire/topics.ts";
import { recordKey } from "../../../shared/endpoints/rows/record-kinds.ts";
import { INSTANCE_KIND, declaredRecordFilter } from "../../../shared/endpoints/rows/records.ts";
import { type ApiRequest, denied } from "./request.ts";

export type Reader = Pick<ApiRequest, "space" | "store" | "names" | "stream" | "acl"> & { readonly sender: Caller };

export const isRecords = ({ stream, names }: Pick<Reader, "stream" | "names">): boolean =>
  stream === bucketStream(names.bucket.records);

export const isEndpointData = (reader: Reader): boolean =>
  isRecords(reader) || [reader.names.epf, reader.names.epe].some((name) => name === reader.stream);

export const READ_ADVICE =
  "name your own goals or checkpoints, or the records or events of an endpoint for which you have a capability";

/** The patterns of the stream's subjects that the sender may read. A checkpoint is included only if `wanted` names it. */
export async function readablePatterns(reader: Reader, wanted: readonly string[]): Promise<string[]> {
  const held = await Promise.all(wanted.map((filter) => heldCheckpoint(reader, filter)));
  return [...grantedPatterns(reader), ...held.flat()];
}

function grantedPatterns({ space, stream, names, sender, acl }: Reader): string[] {
  const [submitter, granted] = [submitterOf(sender), endpointCapabilities(acl.capabilities ?? [])];
  if (stream === names.epf) return ownFactFilters(space, { submitter });
  if (stream === names.epe) {
    return [
      progressGrant(space, submitter),
      ...granted.map(({ endpoint, capability }) => eventFilter(space, endpoint, capability)),
    ];
  }
  const keys = [
    `${INSTANCE_KIND}.>`,
    ...granted.map(({ endpoint, capability }) => declaredRecordFilter(endpoint, capability)),
  ];
  return [ownStatusFilter(space, submitter), ...keys.map((key) => kvKey(names.bucket.records, key))];
}

async function heldCheckpoint(reader: Reader, filter: string): Promise<string[]> {
  const { space, stream, names, sender } = reader;
  // In all three streams the fourth token is the endpoint. The checkpoint's token follows it, or the topic's family.
  const tokens = filter.split(".");
  const [family, token = ""] = isRecords(reader) ? [tokens[2], tokens[4]] : tokens.slice(stream === names.epf ? 4 : 6);
  const ref = { endpoint: endpointName(tokens[3] ?? ""), token };
  if (family !== "cp" || !isEndpointName(ref.endpoint) || !ID_TOKEN.test(token)) return [];
  const holder = (await bucketOf(reader, "records").readIfValid(recordKey("cp", ref, "spec"), CheckpointSpec))?.value
    .holder;
  if (holder?.id !== dotForm(sender.principal) || holder.lifecycleUid !== sender.uid) return [];
  if (stream === names.epf) return [settlementSubject(space, ref)];
  if (stream === names.epe) return [checkpointEventFilter(space, ref)];
  return (["spec", "status"] as const).map((half) => kvKey(names.bucket.records, recordKey("cp", ref, half)));
}

type Query = {
  readonly last_by_subj?: string | undefined;
  readonly next_by_subj?: string | undefined;
  readonly seq?: number | undefined;
};

/** The subject is checked before the read, so that the answer does not show whether a hidden message exists. */
export async function readEndpointData(
  reader: Reader,
  { last_by_subj, next_by_subj, seq = 1 }: Query,
): Promise<StoredEntry | undefined> {
  const { store, stream } = reader;
  const filter = last_by_subj ?? next_by_subj ?? ">";
  if (containedIn(await readablePatterns(reader, [filter]), filter) === undefined)
    throw denied(`you may not read ${filter} in ${stream}`, READ_ADVICE);
  if (last_by_subj !== undefined) {
    const entry = await leaderRead(store, stream, { last_by_subj });
    return entry !== undefined && isShown(entry) ? forCaller(entry) : readTombstone(reader, filter);
  }
  for await (const entry of entriesAfter(store, { stream, filter, after: Math.max(0, seq - 1) })) {
    if (isShown(entry)) return forCaller(entry);
  }
  return undefined;
}

/** Provenance headers mark a message that the broker was tricked into storing here, with a forged publisher. */
const isShown = ({ headers }: StoredEntry): boolean => !isPruned(headers) && !hasProvenance(headers?.keys() ?? []);

function forCaller(entry: StoredEntry): StoredEntry {
  if (parseDecisionSubject(entry.subject) === undefined) return entry;
  return { ...entry, data: encodeJson(decisionForCaller(parseEntry(DecisionFact, entry))) };
}

/** The summary of a pruned goal is stored in its decision, but read from the subject of its result. */
async function readTombstone(reader: Reader, subject: string): Promise<StoredEntry | undefined> {
  const address = parseDataSubject(subject);
  if (address?.category !== "epf") return undefined;
  const topic = parseFactTopic(address.topic);
  if (topic?.family !== "goal" || topic.fact !== "result") return undefined;
  const goal = { ...topic, endpoint: address.endpoint };
  const decision = await readGoalDecision(reader, goal);
  const result = decision && evictedResult(decision);
  if (decision === undefined || result === undefined) return undefined;
  const stored = await leaderLast(
    reader.store,
    reader.stream,
    decisionSubject(reader.space, { ...goal, id: decision.id }),
  );
  return stored && { ...stored, subject, data: encodeJson(result) };
}
