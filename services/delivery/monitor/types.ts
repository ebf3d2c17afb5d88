import type { Connection } from "../../../shared/core/broker/connection/connect.ts";
import type { Log } from "../../../shared/daemon/process/log.ts";
import type { Violation } from "../../../shared/daemon/violations.ts";

/** The traffic monitor's connections to one broker server. They do not reconnect. */
export type ServerWatch = {
  readonly space: string;
  readonly front: Connection;
  readonly store: Connection;
  readonly signal: AbortSignal;
  readonly log: Log;
  readonly onViolation: (violation: Violation) => void;
};

/** Limits for all connections of one principal together. */
export type PrincipalLimits = { readonly maxConnections: number; readonly maxMessageRate: number };
