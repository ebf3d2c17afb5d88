/** Workload sizes of the `fanout` benchmark, for full runs and for tests. */
import { sized } from "../support/rounds.ts";

export type FanoutSizes = {
  /** Rounds that each median is taken over. */
  readonly rounds: number;
  /** Copies that one round writes. */
  readonly copies: number;
  /** Members of one channel. */
  readonly members: readonly number[];
  /** Channels with ten members each. */
  readonly channels: readonly number[];
  /** Posts used to measure latency. */
  readonly latency: number;
  /** Messages in a member's backlog. */
  readonly away: number;
  /** Catch-up rounds. Each takes seconds, during which machine load varies. */
  readonly returns: number;
  /** Backlog sizes at which the delivery service's memory is measured, ascending. */
  readonly backlog: readonly number[];
};

export const FANOUT_SIZES: FanoutSizes = {
  rounds: 3,
  copies: sized(20_000, 60_000),
  members: [10, 100, 1000],
  channels: [1, 10, 100, 1000],
  latency: 300,
  away: sized(20_000, 100_000),
  returns: sized(3, 7),
  backlog: sized([100_000], [100_000, 1_000_000]),
};

export const BENCH = "fanout";
/** The text of each post. */
export const TEXT = "x".repeat(64);
/** The payload for other brokers, equal in size to a post. */
export const BODY = Buffer.from("x".repeat(220));
/** Unacknowledged publishes allowed on every side. */
export const IN_FLIGHT = 256;
