/**
 * Sends a system request that any server may answer, and collects replies until `isEnough` or a timeout.
 *
 * The result may be partial. The caller decides whether anything is missing.
 */
import { randomBytes } from "node:crypto";
import type { Msg } from "@nats-io/transport-node";
import { receiveReplies } from "../connection/inbox.ts";
import type { Connection } from "../connection/connect.ts";
import { type ConnectionsPage, pageOf } from "./connection-pages.ts";
import { sys } from "../../contract/broker-subjects.ts";
import { generateNonce } from "../../contract/principals.ts";

export type ServerReply = Pick<Msg, "json">;

export type Gather = (
  subject: string,
  body: string,
  isEnough: (replies: readonly ServerReply[]) => boolean,
) => Promise<readonly ServerReply[]>;

const REPLY_TIMEOUT_MS = 2000;

/** Parses a reply with `read`. Returns `undefined` if it is absent or malformed. */
export function tryParseReply<T>(reply: ServerReply | undefined, read: (reply: ServerReply) => T): T | undefined {
  try {
    return reply === undefined ? undefined : read(reply);
  } catch {
    return undefined;
  }
}

export function createGather({ nc, inboxPrefix }: Pick<Connection, "nc" | "inboxPrefix">): Gather {
  return async (subject, body, isEnough) => {
    const replies: ServerReply[] = [];
    const reply = `${inboxPrefix}.${generateNonce(randomBytes)}`;
    // No reply will arrive after "no responders", or on a closed connection.
    await receiveReplies(nc, { subject, body, reply, timeoutMs: REPLY_TIMEOUT_MS }, (message) => {
      if (message.headers?.hasError === true) return true;
      replies.push(message);
      return isEnough(replies);
    }).catch(() => undefined);
    return replies;
  };
}

/** Fetches a page of an account's connections from one server. Returns `undefined` without a valid reply. */
export async function fetchConnectionsPage(
  gather: Gather,
  account: string,
  serverId: string,
  request: string,
): Promise<ConnectionsPage | undefined> {
  let found: ConnectionsPage | undefined;
  await gather(sys.accountConnections(account), request, (replies) => {
    const page = tryParseReply(replies.at(-1), pageOf);
    if (page?.server.id === serverId) found = page;
    return found !== undefined;
  });
  return found;
}
