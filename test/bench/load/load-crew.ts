/** IPC messages between the `load` benchmark and its agent processes. */
import type { Limits } from "../../../shared/sdk/index.ts";
import type { SideName } from "../live/jobs.ts";
import type { Spread } from "../support/spread.ts";

/** The actor of an agent, by its number. */
export const actorOf = (agent: number): string => `load_${agent}`;

export type Crew = {
  readonly side: SideName;
  readonly url: string;
  /** One credential per member for Cotal, or one unrestricted credential for the baseline. */
  readonly creds: readonly string[];
  /** The channel of each agent in this process. */
  readonly channels: readonly string[];
  /** Each agent's DM recipient, by number. This process's agents start at `first`. */
  readonly peers: readonly number[];
  readonly first: number;
  /** Posts per ten sends. The rest are direct messages. */
  readonly posts: number;
  /** The time between one agent's sends. */
  readonly everySeconds: number;
  readonly limits: Partial<Limits>;
  /** How long an SDK agent takes to handle a message. */
  readonly handlerMs: number;
  readonly textBytes: number;
  /** Whether the baseline's consumers store their state in files, as Cotal's do, and not in memory. */
  readonly hasFileConsumers: boolean;
  /** The baseline's stream, whose subjects are `<stream>.<channel>`. */
  readonly stream: string;
};

/** Every second member of each of the `channels` is offline between these seconds of a run. */
export type Outage = { readonly from: number; readonly until: number; readonly channels: number };

export type Told =
  | { readonly kind: "open"; readonly crew: Crew }
  | { readonly kind: "run"; readonly seconds: number; readonly outage?: Outage | undefined }
  | { readonly kind: "close" };

/** The results of a run. Times are in milliseconds. */
export type Shift = {
  readonly posted: number;
  readonly written: number;
  readonly failed: number;
  /** When the last message of a backlog arrived, from the start of the run. */
  readonly lastLateAt: number;
  /** Messages received by each agent. */
  readonly received: readonly number[];
  /** From a send to its receipt. */
  readonly receipt: Spread;
  /** From a send to each reader. */
  readonly shown: Spread;
};
