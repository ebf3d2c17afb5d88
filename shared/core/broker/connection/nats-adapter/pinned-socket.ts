/** Replies on the socket that delivered a request. The broker grants a permission to reply only to that socket. */
import type { NatsConnection, Transport } from "@nats-io/transport-node";
import { protocolOf, writeBuffered } from "./protocol.ts";

/** Runs `publish` so that it writes to that socket. Returns false, without running it, if the socket has closed. */
export type OnSameSocket = (publish: () => void) => boolean;

/** Call it in the subscription's callback. The connection needs `replyWithinMs` for the socket to outlast a handover. */
export function pinSocket(nc: NatsConnection): OnSameSocket {
  const protocol = protocolOf(nc);
  const pinned = protocol.transport;
  // During a handover, the transport's own `send` holds writes back for the new socket.
  const direct = { send: (Object.getPrototypeOf(pinned) as Transport).send.bind(pinned) } as Transport;
  return (publish) => {
    if (pinned.isClosed || !protocol.connected) return false;
    const current = protocol.transport;
    writeBuffered(nc);
    protocol.transport = direct;
    try {
      publish();
      writeBuffered(nc);
    } finally {
      protocol.transport = current;
    }
    return true;
  };
}
