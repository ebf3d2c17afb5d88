/**
 * Configuration of durable consumers (§8). Those for journal commands and pools are in
 * `services/provisioner/goal-store/consumers.ts`.
 *
 * Invariants
 * 1. All are pull consumers with explicit acks and unlimited redelivery, so no message is abandoned.
 * 2. A pull can stay pending at the broker after its client has disconnected. `max_expires` therefore limits it to 30 s,
 *    and `max_batch` limits how many of a role's requests it can take.
 * 3. A lifecycle receives only messages stored after its activation, when it became the actor's current lifecycle.
 */
import { badRequest } from "../../contract/errors.ts";
import { dlvDurable, dmDurable, roleDurable, spaceNames } from "../../contract/names.ts";
import type { Principal } from "../../contract/principals.ts";
import { spaceSubjects } from "../../contract/subjects.ts";

export type ConsumerConfig = {
  readonly durable_name: string;
  readonly name: string;
  readonly filter_subject: string;
  readonly deliver_policy: "all" | "by_start_sequence";
  readonly opt_start_seq?: number;
  readonly ack_policy: "explicit";
  /** Nanoseconds, like `max_expires`. */
  readonly ack_wait: number;
  readonly max_deliver: number;
  readonly max_ack_pending: number;
  readonly max_waiting: number;
  /** 0 means no limit. */
  readonly max_batch: number;
  readonly max_expires: number;
  readonly replay_policy: "instant";
  /** By default, as many as the stream has. */
  readonly num_replicas?: 1;
};

export type ConsumerSpec = { readonly stream: string; readonly name: string; readonly config: ConsumerConfig };

const SECOND_NS = 1e9;
export const MAX_PULL_NS = 30 * SECOND_NS;
/** Admits the default batch sizes of nats.js (100) and nats.go (500). */
export const MAX_ROLE_BATCH = 500;
/** Bounds the messages that a slow reader can hold. */
const MAX_ACK_PENDING = 256;
/** `max_waiting` for one reader: room for its outstanding pulls, plus some from a lost connection. */
const DEFAULT_WAITING = 64;
/** `max_waiting` for a role. Larger, because all of its holders share one durable. */
const ROLE_WAITING = 512;

type Start = Pick<ConsumerConfig, "deliver_policy" | "opt_start_seq">;

const ALL: Start = { deliver_policy: "all" };

/** `startSeq` is the stream's last sequence at activation, plus one (§8). */
function startingAt(startSeq: number): Start {
  if (!Number.isSafeInteger(startSeq) || startSeq < 1) {
    throw badRequest("a durable's start sequence must be a positive integer", "pass the activation frontier plus one");
  }
  return { deliver_policy: "by_start_sequence", opt_start_seq: startSeq };
}

const withBatch = (limit: number, spec: ConsumerSpec): ConsumerSpec => ({
  ...spec,
  config: { ...spec.config, max_batch: limit },
});

/** An actor's direct messages (§8). */
export function dmConsumer(space: string, p: Principal, uid: string, startSeq: number): ConsumerSpec {
  const filter = spaceSubjects(space).instTo(p);
  return withBatch(0, durable(spaceNames(space).dm, dmDurable(p, uid), filter, startingAt(startSeq), DEFAULT_WAITING));
}

/**
 * An actor's stored copies of posts, in the delivery (`dlv`) stream. The subject is unique to the lifecycle, so only a
 * restore needs `startSeq`.
 */
export function dlvConsumer(space: string, p: Principal, uid: string, startSeq?: number): ConsumerSpec {
  const [filter, start] = [spaceSubjects(space).dlv(p, uid), startSeq === undefined ? ALL : startingAt(startSeq)];
  return withBatch(0, durable(spaceNames(space).dlv, dlvDurable(p, uid), filter, start, DEFAULT_WAITING));
}

/** A role's request queue, shared by all of its holders (§8). */
export function roleConsumer(space: string, role: string): ConsumerSpec {
  const filter = spaceSubjects(space).svcTo(role);
  return withBatch(MAX_ROLE_BATCH, durable(spaceNames(space).task, roleDurable(role), filter, ALL, ROLE_WAITING));
}

/** A durable that a daemon reads in batches, from the start of the stream. */
export function daemonDurable(stream: string, name: string, filter: string): ConsumerSpec {
  const { config } = durable(stream, name, filter, ALL, DEFAULT_WAITING);
  return { stream, name, config: { ...config, ack_wait: DAEMON_ACK_SECONDS * SECOND_NS, max_batch: DAEMON_BATCH } };
}

const DAEMON_BATCH = 64;
/** Short, so that another writer takes over soon after a crash. */
const DAEMON_ACK_SECONDS = 5;

export function durable(stream: string, name: string, filter: string, start: Start, maxWaiting: number): ConsumerSpec {
  return {
    stream,
    name,
    config: {
      durable_name: name,
      name,
      filter_subject: filter,
      ...start,
      ack_policy: "explicit",
      ack_wait: 60 * SECOND_NS,
      max_deliver: -1,
      max_ack_pending: MAX_ACK_PENDING,
      max_waiting: maxWaiting,
      max_batch: 1,
      max_expires: MAX_PULL_NS,
      replay_policy: "instant",
    },
  };
}
