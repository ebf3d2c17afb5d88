import type { Delivery } from "../../contract/message.ts";
import { type Part, textOfParts } from "../../contract/parts.ts";
import { MessageKind } from "../../contract/message.ts";
import type { AnycastNotice } from "../../contract/anycast.ts";
import type { AckHandle } from "./in-flight.ts";
import type { Hold } from "./unacknowledged.ts";
import type { EndpointRef } from "../../../core/contract/principals.ts";

/** Tells the sender of the role request `seq` which holder of the role has taken it. */
export type Notice = AnycastNotice["cotalAnycastNotice"];

/** The fields and methods of every received message. */
type ItemBase = {
  /** The message id. It is unique only per sender and may be empty. */
  readonly id: string;
  /** The sender. `id` is authenticated by the broker; `name` and `role` are self-declared. */
  readonly from: EndpointRef;
  readonly parts: readonly Part[];
  /** The text parts, joined with newlines. */
  readonly text: string;
  /** The send time according to the sender, in epoch milliseconds. */
  readonly ts: number;
  readonly mentions: readonly string[];
  /** The id of the message that this one answers. */
  readonly replyTo?: string;
  /** An id that groups related messages into a conversation. */
  readonly contextId?: string;
  /** True if replayed from history. Such an item should not wake an agent (§7). */
  readonly historical: boolean;
  /** The stream sequence, if known. */
  readonly receivedSeq?: number;
  /** The delivery count, starting at 1. */
  readonly deliveries: number;
  /**
   * Marks the item as handled. By default this happens when the next item is requested or the handler returns. Repeated
   * calls do nothing.
   */
  readonly ack: () => void;
  /** Requests redelivery after the delay. A channel message is redelivered only if it has a durable copy. */
  readonly nak: (delayMs?: number) => void;
};

/** A channel post. */
export type ChatItem = ItemBase & { readonly kind: "chat"; readonly channel: string };
/** A direct message. */
export type DmItem = ItemBase & {
  readonly kind: "dm";
  /**
   * Reports who took one of this actor's role requests (§8.1). Set only on messages from the delivery service, and
   * needs no reply.
   */
  readonly notice?: Notice;
};
/** A role request. */
export type AskItem = ItemBase & { readonly kind: "ask"; readonly role: string };
/** A received message. Every kind has the members of `ItemBase`, such as `text`, `from`, `ack` and `nak`. */
export type InboxItem = ChatItem | DmItem | AskItem;

export type ItemSource = {
  readonly historical?: boolean;
  readonly seq?: number;
  /** Acks or NAKs the message. Without it, the item's `ack` and `nak` do nothing. */
  readonly hold?: Hold | AckHandle;
};

type MutableItem = { -readonly [Field in keyof ItemBase]: ItemBase[Field] } & {
  readonly kind: InboxItem["kind"];
  channel?: string;
  role?: string;
};

const KIND: Readonly<Record<MessageKind, InboxItem["kind"]>> = {
  [MessageKind.Channel]: "chat",
  [MessageKind.Dm]: "dm",
  [MessageKind.Anycast]: "ask",
};

export function makeItem(delivery: Delivery, source: ItemSource): InboxItem {
  const { message, target } = delivery;
  const { hold } = source;
  const { name, role } = message.from;
  const seq = source.seq ?? (hold !== undefined && "seq" in hold ? hold.seq : undefined);
  const item: MutableItem = {
    kind: KIND[delivery.kind],
    id: message.id,
    from: role === undefined ? { id: delivery.from, name } : { id: delivery.from, name, role },
    parts: message.parts,
    text: textOfParts(message.parts),
    ts: message.ts,
    mentions: message.mentions ?? [],
    historical: source.historical ?? false,
    deliveries: 1,
    ack: () => hold?.ack(),
    nak: (delayMs = 0) => hold?.nak(delayMs),
  };
  // Assigned individually, because object spreads would double the allocations per item.
  if (message.replyTo !== undefined) item.replyTo = message.replyTo;
  if (message.contextId !== undefined) item.contextId = message.contextId;
  if (seq !== undefined) item.receivedSeq = seq;
  if (item.kind === "chat") item.channel = target;
  if (item.kind === "ask") item.role = target;
  // The hold updates `item.deliveries` on redelivery. A getter would give each item its own V8 hidden class.
  hold?.trackDeliveries(item);
  return item as InboxItem;
}
