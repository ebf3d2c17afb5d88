/** What is needed to put inboxes to sleep and to wake them. */
import type { NatsConnection } from "@nats-io/transport-node";
import type { Writer } from "../../../shared/core/broker/storage/write.ts";
import { streamState } from "../../../shared/core/broker/streams/ensure.ts";
import { spaceNames } from "../../../shared/core/contract/names.ts";

export type InboxEvent =
  | { readonly kind: "slept" }
  | { readonly kind: "woken" }
  /** The inbox stays awake, because it has unacknowledged messages, a reader, or a position before its start. */
  | { readonly kind: "in-use" }
  /** The inbox stays awake, because one of its consumers does not exist. `cotal doctor` reports that. */
  | { readonly kind: "missing-consumer" }
  /** The inbox was asleep already, but an interrupted deletion or wake-up had left consumers. They have been deleted. */
  | { readonly kind: "leftovers-removed" }
  /** A retired actor's consumers were left behind, and have been deleted. */
  | { readonly kind: "removed" }
  | { readonly kind: "failed"; readonly cause: unknown };

export type InboxDeps = {
  readonly space: string;
  readonly store: NatsConnection;
  readonly writer: Writer;
  readonly onEvent: (event: InboxEvent) => void;
};

/** Epoch milliseconds. The broker expires credentials by its own clock, so every expiry is compared with that. */
export async function brokerTimeMs({ store, space }: Pick<InboxDeps, "store" | "space">): Promise<number> {
  return (await streamState(store, spaceNames(space).dm)).atMs;
}
