/** A session's broker connection, for Cotal's own programs. The SDK does not export it. */
import type { NatsConnection } from "@nats-io/transport-node";
import { badRequest } from "../../core/contract/errors.ts";
import type { Session } from "./types.ts";

const connections = new WeakMap<Session["me"], NatsConnection>();

export function rememberConnection({ me }: Session, nc: NatsConnection): void {
  connections.set(me, nc);
}

export function connectionOf({ me }: Pick<Session, "me">): NatsConnection {
  const nc = connections.get(me);
  if (nc === undefined) throw badRequest("this is not a session", "pass the result of connect");
  return nc;
}
