/**
 * The configuration of every stream and bucket in a space (§8). `ensure.ts` creates and verifies them. Consumers are
 * defined in `../consumers/durables.ts`.
 *
 * Invariants
 * 1. `max_bytes` and `max_msgs` are always -1. The account's disk limit bounds total storage (§8).
 * 2. Streams that clients publish to never allow rollup, message TTL, schedules, counters or batches, because a
 *    publisher's headers could then affect other users' messages.
 * 3. `adjustable` lists the fields that an operator may change. They are set at creation and never checked for drift.
 */
import { kvAll, objectChunks, objectIndex, objectMeta } from "../../contract/broker-subjects.ts";
import {
  type BucketKey,
  bucketStream,
  filesBucket,
  objectStream,
  spaceNames,
  transferBucket,
  MAX_FEED_BYTES,
} from "../../contract/names.ts";
import { spaceSubjects } from "../../contract/subjects.ts";

/** Required settings, with JetStream's field names. Durations are in nanoseconds. */
export type StreamSettings = {
  readonly retention: "limits" | "workqueue";
  readonly storage: "file";
  readonly discard: "old" | "new";
  readonly discard_new_per_subject: boolean;
  readonly max_age: number;
  readonly max_msgs: number;
  readonly max_msgs_per_subject: number;
  readonly max_bytes: number;
  readonly max_msg_size: number;
  readonly max_consumers: number;
  readonly duplicate_window: number;
  readonly num_replicas: number;
  readonly no_ack: boolean;
  readonly allow_direct: boolean;
  readonly mirror_direct: boolean;
  readonly deny_delete: boolean;
  readonly deny_purge: boolean;
  readonly allow_rollup_hdrs: boolean;
  readonly allow_msg_ttl: boolean;
  readonly allow_msg_schedules: boolean;
  readonly allow_msg_counter: boolean;
  readonly allow_atomic: boolean;
  readonly allow_batched: boolean;
};

export type StreamSpec = StreamSettings & {
  readonly name: string;
  readonly subjects: readonly string[];
  readonly adjustable: readonly (keyof StreamSettings)[];
};

export type SpaceOptions = { readonly replicas: number };

const SECOND_NS = 1e9;
const MINUTE_NS = 60 * SECOND_NS;
const HOUR_NS = 60 * MINUTE_NS;
const DAY_NS = 24 * HOUR_NS;

/** The smallest duplicate window that the broker accepts (§13.4). */
const SMALLEST_WINDOW_NS = 100e6;
/** The TTL of a presence record (§8). */
const PRESENCE_AGE_NS = 6 * SECOND_NS;
/** Enough for an agent's description and status, while limiting abuse with large records. */
const PRESENCE_MAX_BYTES = 65_536;
/** Maximum size of a role request's status row (§8). */
const ANYCAST_MAX_BYTES = 65_536;
/** The initial history limit (§8), per sender and channel. */
export const CHAT_COUNT = 1000;
/** Default retention for endpoint events. */
const EVENT_AGE_NS = 7 * DAY_NS;

const DEFAULTS: StreamSettings = {
  retention: "limits",
  storage: "file",
  discard: "old",
  discard_new_per_subject: false,
  max_age: 0,
  max_msgs: -1,
  max_msgs_per_subject: -1,
  max_bytes: -1,
  max_msg_size: -1,
  max_consumers: -1,
  duplicate_window: 2 * MINUTE_NS,
  num_replicas: 1,
  no_ack: false,
  allow_direct: false,
  mirror_direct: false,
  deny_delete: false,
  deny_purge: false,
  allow_rollup_hdrs: false,
  allow_msg_ttl: false,
  allow_msg_schedules: false,
  allow_msg_counter: false,
  allow_atomic: false,
  allow_batched: false,
};

type Definition = Partial<StreamSettings> & { readonly adjustable?: readonly (keyof StreamSettings)[] };

const HISTORY_LIMIT = ["max_age", "max_msgs_per_subject"] as const;

/** All streams and buckets of a space (§8), except `transferStream`, which is created on demand. */
export function spaceStreams(space: string, options: SpaceOptions): readonly StreamSpec[] {
  const names = spaceNames(space);
  const files = filesBucket(space);
  const patterns = spaceSubjects(space);
  const stream = (name: string, subjects: readonly string[], definition: Definition = {}): StreamSpec =>
    buildSpec(name, subjects, definition, options);
  return [
    // Channel posts, limited per sender and channel. `allow_msg_ttl` stays off because enabling it is irreversible.
    stream(names.chat, [patterns.chatAll], {
      max_msgs_per_subject: CHAT_COUNT,
      allow_direct: true,
      adjustable: HISTORY_LIMIT,
    }),
    // Direct messages. Writes are rejected when it is full. Direct gets would bypass consumer permissions.
    stream(names.dm, [patterns.instAll], { discard: "new", adjustable: HISTORY_LIMIT }),
    // Role requests. A cancelled request is deleted by sequence, so deletes stay allowed.
    stream(names.task, [patterns.svcAll], { retention: "workqueue", discard: "new" }),
    // Each member's copies of posts. Fan-out writes them in atomic batches together with its progress marker, which
    // uses a message TTL header to escape the age limit. A count would drop unread copies, so there is none, and the
    // delivery service removes the handled ones.
    stream(names.dlv, [patterns.dlvAll, patterns.dlvMarkers], {
      duplicate_window: 2 * HOUR_NS,
      allow_direct: true,
      allow_atomic: true,
      allow_msg_ttl: true,
      adjustable: HISTORY_LIMIT,
    }),
    // Journaled endpoint commands (§13.4). Deduplication is not relied on. They are needed only until they are decided.
    stream(names.epj, [patterns.epjAll], {
      discard: "new",
      max_age: 7 * DAY_NS,
      duplicate_window: SMALLEST_WINDOW_NS,
      adjustable: ["max_age"],
    }),
    // Facts recorded about endpoint commands, one per subject. Retention replaces them (`../storage/remove.ts`).
    stream(names.epf, [patterns.epfAll], {
      discard: "new",
      max_msgs_per_subject: 1,
      allow_msg_ttl: true,
      allow_direct: true,
      deny_delete: true,
      deny_purge: true,
      adjustable: ["max_age"],
    }),
    // Events that endpoints publish.
    stream(names.epe, [patterns.epeAll], { max_age: EVENT_AGE_NS, adjustable: HISTORY_LIMIT }),
    // Instances' status reports. They are consumed immediately and resent, so a day-old one has no value.
    stream(names.epr, [patterns.eprAll], { discard: "new", max_age: DAY_NS, adjustable: ["max_age"] }),
    // Requests to set a timer. The broker rejects scheduling headers here.
    stream(names.eptRequest, [patterns.eptSchedule], { discard: "new", adjustable: ["max_age"] }),
    // Timers, which clients cannot publish. Schedules require rollup and message TTL, and conflict with `deny_purge`.
    stream(names.ept, [patterns.eptArmed, patterns.eptFire], {
      allow_msg_schedules: true,
      allow_rollup_hdrs: true,
      allow_msg_ttl: true,
      adjustable: ["max_age"],
    }),
    // Items waiting in endpoints' work pools.
    stream(names.epw, [patterns.epwAll], { retention: "workqueue", discard: "new" }),
    // Contract artifacts. They are immutable: a second message on a subject is rejected.
    stream(names.epc, [patterns.epcAll], {
      discard: "new",
      discard_new_per_subject: true,
      max_msgs_per_subject: 1,
      allow_direct: true,
      deny_delete: true,
      deny_purge: true,
    }),
    // One append-only journal per workflow run. It must never have gaps. A host stores many runs' records in one atomic batch.
    stream(names.wfj, [patterns.wfjAll], { discard: "new", allow_atomic: true, deny_delete: true }),
    // Inputs and records of Serving services, append-only. Some commits are atomic batches.
    stream(names.srv, [patterns.srvAll], { discard: "new", allow_atomic: true, allow_direct: true, deny_delete: true }),
    // The conversations of model agents. Only the delivery service writes them, and it limits their size and age.
    stream(names.conv, [patterns.convAll], { discard: "new" }),
    // Files. Only the delivery service writes them. The record of a removed file is replaced by one that has a TTL.
    stream(names.files, [objectChunks(files, ">"), objectMeta(files, ">"), objectIndex(files, ">")], {
      discard: "new",
      allow_direct: true,
      allow_rollup_hdrs: true,
      allow_msg_ttl: true,
    }),
    ...bucketSpecs(space, options),
  ];
}

/**
 * Buckets keep one value per key and use `discard: new`, as standard KV does, so only a key's previous value is
 * evicted. Rollup is off, so delete markers remain, except where retention removes rows with a message TTL.
 */
const BUCKETS: Readonly<Record<BucketKey, Definition>> = {
  // Each actor's latest heartbeat, which it writes itself (§6). The roster is read with batched direct gets.
  presence: {
    max_age: PRESENCE_AGE_NS,
    duplicate_window: PRESENCE_AGE_NS,
    max_msg_size: PRESENCE_MAX_BYTES,
    allow_direct: true,
    deny_delete: true,
  },
  // Each channel's settings, and the space's defaults.
  channels: { allow_direct: true, deny_delete: true },
  // Who subscribes to which channels, for display only. Delivery uses `members`.
  membership: { max_msg_size: MAX_FEED_BYTES, allow_direct: true },
  // The status of role requests (§8.1). A row is removed a day after its request leaves the queue.
  anycast: { max_msg_size: ANYCAST_MAX_BYTES, allow_direct: true },
  // The endpoint registry and related records. Direct gets serve reads that may be stale.
  records: { allow_direct: true, allow_msg_ttl: true, deny_delete: true, deny_purge: true },
  // The ledger of identities and credentials. The only way to remove a row is a tombstone that has a TTL.
  auth: { allow_msg_ttl: true, deny_delete: true, deny_purge: true },
  // Attach sessions (§13.6).
  sessions: { deny_purge: true },
  // The specification's buckets for issued authority (§13.15), which is not implemented. Backups include both.
  issued: { deny_delete: true, deny_purge: true },
  accepted: { allow_direct: true, deny_delete: true, deny_purge: true },
  // The permissions with which each workflow run was admitted.
  admission: { allow_msg_ttl: true, deny_delete: true, deny_purge: true },
  // The state, programs and results of workflow runs, and their schedules. Pruning purges by subject.
  workflow: { allow_direct: true, allow_msg_ttl: true, deny_delete: true },
  // The channels that each lifecycle may read.
  acl: { allow_direct: true },
  // Durable channel memberships, which tell fan-out who gets a copy of a post.
  members: { allow_direct: true },
  // Which service process performs each task, and reports of streams that lost their newest messages (rollbacks).
  leases: { allow_direct: true },
};

function bucketSpecs(space: string, options: SpaceOptions): StreamSpec[] {
  const { bucket } = spaceNames(space);
  const keys: readonly BucketKey[] = Object.keys(BUCKETS).filter((key): key is BucketKey => key in bucket);
  return keys.map((key) => {
    const definition: Definition = { discard: "new", max_msgs_per_subject: 1, ...BUCKETS[key] };
    return buildSpec(bucketStream(bucket[key]), [kvAll(bucket[key])], definition, options);
  });
}

/** The object store through which a manager instance receives transcripts to resume agents from (§8). */
export function transferStream(space: string, instanceId: string, options: SpaceOptions): StreamSpec {
  const bucket = transferBucket(space, instanceId);
  return buildSpec(
    objectStream(bucket),
    [objectChunks(bucket, ">"), objectMeta(bucket, ">")],
    { discard: "new", allow_direct: true, allow_rollup_hdrs: true },
    options,
  );
}

function buildSpec(
  name: string,
  subjects: readonly string[],
  { adjustable = [], ...settings }: Definition,
  { replicas }: SpaceOptions,
): StreamSpec {
  return { ...DEFAULTS, ...settings, num_replicas: replicas, name, subjects, adjustable };
}
