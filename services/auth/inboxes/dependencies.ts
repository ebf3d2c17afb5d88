/** What the code for inboxes has in common. `services/auth/README.md` has the design. */
import type { NatsConnection } from "@nats-io/transport-node";
import type { Writer } from "../../../shared/core/broker/storage/write.ts";

export type InboxEvent =
  | { readonly kind: "slept" }
  | { readonly kind: "woken" }
  /** The inbox stays awake, because it has unacknowledged messages, a reader, or a position before its start. */
  | { readonly kind: "in-use" }
  /** The inbox stays awake, because one of its consumers does not exist. `cotal doctor` reports that. */
  | { readonly kind: "missing-consumer" }
  /** A wake-up has deleted a consumer that an interrupted process had left at a wrong position. */
  | { readonly kind: "leftovers-removed" }
  /** A retired actor's consumers were left behind, and have been deleted. */
  | { readonly kind: "removed" }
  /** A consumer was lost, and has been created again at its saved position. */
  | { readonly kind: "recreated" }
  /** A consumer is moving to another broker with all its state, because its own has too many. */
  | { readonly kind: "moved" }
  | { readonly kind: "failed"; readonly cause: unknown };

export type InboxDeps = {
  readonly space: string;
  readonly store: NatsConnection;
  readonly writer: Writer;
  readonly onEvent: (event: InboxEvent) => void;
};
