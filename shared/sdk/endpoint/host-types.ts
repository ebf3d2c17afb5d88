/** The options and the result of `hostEndpoint`. */
import type { Checkpoints } from "../../checkpoints/client/checkpoints.ts";
import type { CotalError } from "../../core/contract/errors.ts";
import type { Caller } from "../../core/contract/principals.ts";
import type { ReceiptOptions } from "../../delegation/governed/context.ts";
import type { ClusterDeclaration } from "../../endpoints/contract/schema/declare.ts";
import type { BodyTarget } from "../../endpoints/contract/wire/envelope.ts";
import type { AuthzMode } from "../../endpoints/contract/wire/modes.ts";
import type { DescribeFilter } from "../../endpoints/server/describe-filter.ts";
import type { Guard } from "../../endpoints/server/handlers.ts";
import type { HandlerTable, ServedEvent } from "../../endpoints/server/serve.ts";
import type { Session } from "../index.ts";
import type { Emit } from "./events.ts";
import type { RecordDeclaration, Records } from "./records.ts";
import type { ServiceOptions } from "./user-service.ts";

/** What `hostEndpoint` serves, and its limits. */
export type HostedEndpoint = ReceiptOptions & {
  /** A reverse-DNS name that the operator has assigned to this actor's owner. */
  readonly endpoint: string;
  readonly clusters: readonly ClusterDeclaration[];
  readonly handlers: HandlerTable;
  /** Hosts it as a user-owned service, which needs its owner's approval instead of the `serve` capability. */
  readonly service?: ServiceOptions;
  /** An existing instance to take over. Its previous process is disconnected. By default a new one is created. */
  readonly instanceId?: string;
  /** Shows the whole contract to every caller. By default callers see only the commands they may call. */
  readonly publicDescriptor?: boolean;
  /** Returns which of those commands to show to one caller. It can only hide them, and does not prevent calling them. */
  readonly describe?: DescribeFilter;
  /**
   * Throws to reject a target. It replaces the default check of calls, which asks the provisioner whether the target's
   * lifecycle is current, and whether the modes `child` and `ledger` allow it. `mode` is not passed for an action.
   */
  readonly checkTarget?: (target: BodyTarget, caller: Caller, mode?: AuthzMode) => Promise<void>;
  /** Runs before every handler, with parsed arguments. Throw to reject the request. */
  readonly guard?: Guard;
  /** Maximum concurrent requests (default 256). */
  readonly concurrency?: number;
  /** Maximum concurrent requests from one caller (default 32). */
  readonly perCaller?: number;
  /** Maximum goals that run at once (default 256). Waiting goals do not count. */
  readonly maxGoals?: number;
  readonly onServed?: (event: ServedEvent) => void;
  /**
   * Reports background failures of registration, renewal and permission lookups. It also gets exceptions other than
   * `CotalError`, whose text the caller does not get. Without it, those exceptions are printed to standard error.
   */
  readonly onTrouble?: (error: CotalError) => void;
};

/** A running instance of an endpoint, from `hostEndpoint`. */
export type Host = {
  /** The hosting actor's session, for sending messages and calling other endpoints. An unattended service has none. */
  readonly session: Session;
  readonly instanceId: string;
  /** Rises each time that another process takes over the instance. */
  readonly epoch: number;
  /** The endpoint's durable timers and approval requests. */
  readonly checkpoints: Checkpoints;
  /** Reads and writes the records of a kind made with `defineRecord`. */
  readonly records: <Spec, Status>(kind: RecordDeclaration<Spec, Status>) => Records<Spec, Status>;
  readonly emit: Emit;
  /** Resolves when the host stops: with the error that stopped it, or `undefined` after `drain`. */
  readonly closed: Promise<CotalError | undefined>;
  /** Stops accepting requests, finishes running ones, reports the instance as stopped and disconnects. */
  readonly drain: () => Promise<void>;
};
