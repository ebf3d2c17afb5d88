/**
 * The durable consumers of an endpoint that has journal commands (§13.4). They read three streams: submissions (`epj`),
 * facts (`epf`) and pool items (`epw`).
 */
import { spaceNames } from "../../../shared/core/contract/names.ts";
import { GOAL_LEASE_MS } from "../../../shared/actions/contract/executor.ts";
import {
  canonicalizerDurable,
  effectsDurable,
  factFilter,
  submissionFilter,
} from "../../../shared/actions/contract/subjects.ts";
import { type ConsumerConfig, type ConsumerSpec, durable } from "../../../shared/core/broker/consumers/durables.ts";
import { type PoolRef, poolDurable, poolSubjects } from "../../../shared/pools/contract/subjects.ts";

const MILLISECOND_NS = 1e6;
const MAX_WAITING_PULLS = 2048;

function consumer(stream: string, name: string, filter: string, changes: Partial<ConsumerConfig>): ConsumerSpec {
  const spec = durable(stream, name, filter, { deliver_policy: "all" }, MAX_WAITING_PULLS);
  return { ...spec, config: { ...spec.config, ...changes } };
}

/** Undecided submissions, shared by all provisioners. `max_ack_pending` bounds the memory that a flood can use. */
export const canonicalizerConsumer = (space: string, endpoint: string): ConsumerSpec =>
  consumer(spaceNames(space).epj, canonicalizerDurable(endpoint), submissionFilter(space, endpoint), {
    ack_wait: 5000 * MILLISECOND_NS,
    max_ack_pending: 128,
    max_batch: 1024,
  });

/** Decisions, shared by the endpoint's instances. An acceptance stays unacknowledged until its work has a result. */
export const effectsConsumer = (space: string, endpoint: string): ConsumerSpec =>
  consumer(spaceNames(space).epf, effectsDurable(endpoint), factFilter(space, "dec", { endpoint }), {
    ack_wait: GOAL_LEASE_MS * MILLISECOND_NS,
    max_ack_pending: 65_536,
  });

/** A pool's items. `ack_wait` is not the lease: an item that is redelivered while leased is postponed (§13.5). */
export const poolConsumer = (space: string, pool: PoolRef): ConsumerSpec =>
  consumer(spaceNames(space).epw, poolDurable(pool), poolSubjects(space, pool).allItems, {
    ack_wait: 2000 * MILLISECOND_NS,
    max_ack_pending: 65_536,
    max_batch: 1024,
  });
