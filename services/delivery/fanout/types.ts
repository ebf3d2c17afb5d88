/** Options and events of a fan-out writer. */
import type { NatsConnection } from "@nats-io/transport-node";
import type { Rollback } from "../../../shared/core/broker/storage/rollback.ts";
import type { Writer } from "../../../shared/core/broker/storage/write.ts";
import type { HandledReports } from "../handled/reports.ts";
import type { Requests } from "./requests.ts";
import type { WakeSignal } from "./wake-signal.ts";

/** Events for logs and metrics. `unresolved` counts mentions of unknown or ambiguous names. */
export type FanoutEvent =
  /** The writer now holds its member group. `position` is the marker's sequence in the chat stream. */
  | { readonly type: "claimed"; readonly position: number; readonly members: number }
  | { readonly type: "copies"; readonly count: number }
  /** Copies that were not needed, because their members had handled the posts live. */
  | { readonly type: "skipped"; readonly count: number }
  | { readonly type: "position"; readonly position: number }
  /** When the oldest uncopied post was stored, in epoch milliseconds, or `undefined` if there is none. */
  | { readonly type: "waiting"; readonly since: number | undefined }
  /** Posts were removed from the chat stream before they were copied. */
  | { readonly type: "gap"; readonly from: number; readonly count: number }
  /** A post was invalid or too large to copy. */
  | { readonly type: "unreadable"; readonly sequence: number }
  /** A stored position referred to messages that its stream has lost. */
  | ({ readonly type: "rollback" } & Rollback)
  | { readonly type: "unresolved"; readonly count: number }
  /** A presence record was ignored while resolving a mention. */
  | { readonly type: "malformed-presence" }
  /** Copies were removed because their members may no longer read them. */
  | { readonly type: "swept"; readonly count: number };

export type GroupWriterOptions = {
  readonly nc: NatsConnection;
  readonly space: string;
  /** This writer's member group, and the number of groups. */
  readonly group: number;
  readonly groups: number;
  readonly instanceId: string;
  /** Makes conditional JetStream writes on behalf of the fan-out writer. */
  readonly writer: Writer;
  readonly wakeSignal: WakeSignal;
  /** The queue of join and leave requests. */
  readonly requests: Requests;
  /** Without it, every copy is written at once. */
  readonly reports?: HandledReports | undefined;
  readonly onEvent: (event: FanoutEvent) => void;
};
