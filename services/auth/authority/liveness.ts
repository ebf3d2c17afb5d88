/**
 * Asks the NATS servers whether a connection in our own account is still open, to detect a dead auth process.
 *
 * A server never reuses a connection ID, and gets a new server ID when it restarts. A connection is therefore gone if
 * its server does not list it, or if its server is absent from a server list that is known to be complete. Anything
 * else is unknown, and must never be treated as gone.
 */
import { z } from "zod";
import type { Connection } from "../../../shared/core/broker/connection/connect.ts";
import { type Gather, createGather, tryParseReply } from "../../../shared/core/broker/cluster/gather.ts";
import { isServerTracked, listBrokerServers } from "../../../shared/core/broker/cluster/servers.ts";
import { sys } from "../../../shared/core/contract/broker-subjects.ts";
import { type CotalError, ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import type { ConnectionTuple } from "../../../shared/identity/rows/actors.ts";
import { retry } from "../../../shared/core/async/retry.ts";

export type Liveness =
  | { readonly kind: "live" }
  | { readonly kind: "gone" }
  /** `isServerSilent` means that other servers answered, but not the connection's. */
  | { readonly kind: "unknown"; readonly why: string; readonly isServerSilent?: boolean };

export const LIVE: Liveness = { kind: "live" };
export const GONE: Liveness = { kind: "gone" };

/** A pair of connections is live if either is, and gone only if both are. */
export function combineLiveness(first: Liveness, second: Liveness): Liveness {
  const found = [first, second];
  return found.find(({ kind }) => kind === "live") ?? found.find(({ kind }) => kind === "unknown") ?? GONE;
}

export async function connectionLiveness(
  connection: Pick<Connection, "nc" | "inboxPrefix">,
  { serverId, cid }: Pick<ConnectionTuple, "serverId" | "cid">,
): Promise<Liveness> {
  const gather = createGather(connection);
  const { servers, gap: whyIncomplete } = await listBrokerServers(gather);
  if (!servers.some(({ id }) => id === serverId)) {
    return whyIncomplete === undefined
      ? GONE
      : { kind: "unknown", why: whyIncomplete, isServerSilent: servers.length > 1 };
  }
  const isOpen = await serverHasConnection(gather, serverId, cid);
  if (isOpen === undefined)
    return { kind: "unknown", why: whyIncomplete ?? `server ${serverId} did not list its connections` };
  return isOpen ? LIVE : GONE;
}

/**
 * Throws unless these connections are on JetStream servers. The cluster still lists a JetStream server that stops
 * responding. Any other server drops off the list, so `connectionLiveness` would wrongly report its connections as gone.
 */
export async function assertJetStreamMembers(
  connection: Pick<Connection, "nc" | "inboxPrefix">,
  connectionIds: readonly Pick<ConnectionTuple, "serverId">[],
): Promise<void> {
  // A standalone server cannot be missing from its own list.
  if (connection.nc.info?.cluster === undefined) return;
  const gather = createGather(connection);
  const ids = [...new Set(connectionIds.map(({ serverId }) => serverId))];
  await Promise.all(
    ids.map(async (id) => {
      const isTracked = await isServerTracked(gather, id);
      if (isTracked === true) return;
      if (isTracked === undefined) throw membershipUnknown(id);
      throw notExecuted(
        ErrorCode.FailedPrecondition,
        `cannot become the primary through server ${id}: it does not belong to the JetStream group of its cluster`,
        "list only JetStream servers in the auth service's COTAL_SERVERS",
      );
    }),
  );
}

const membershipUnknown = (id: string): CotalError =>
  notExecuted(
    ErrorCode.Unavailable,
    `cannot become the primary through server ${id}: it did not report its JetStream group membership`,
    "this is retried automatically; restart any server that was started before the accounts last changed",
  );

const ConnzResponse = z.looseObject({
  server: z.looseObject({ id: z.string() }),
  data: z.looseObject({ connections: z.array(z.looseObject({ cid: z.number() })) }),
});

/** Returns `undefined` if the server does not respond. */
async function serverHasConnection(gather: Gather, serverId: string, cid: number): Promise<boolean | undefined> {
  let isOpen: boolean | undefined;
  await gather(sys.ownConnections, JSON.stringify({ cid }), (answers) => {
    const response = tryParseReply(answers.at(-1), (item) => ConnzResponse.parse(item.json()));
    if (response?.server.id !== serverId) return false;
    isOpen = response.data.connections.some((item) => item.cid === cid);
    return true;
  });
  return isOpen;
}

/** Identifies a connection by server and connection ID. Returns `undefined` while it is disconnected. */
export function tupleOf({ info }: Pick<Connection["nc"], "info">, userNkey: string): ConnectionTuple | undefined {
  return info === undefined ? undefined : { serverId: info.server_id, cid: info.client_id, userNkey };
}

/** Describes the server that is missing from a cluster whose other servers answer. Otherwise returns `undefined`. */
export async function missingServer(connection: Pick<Connection, "nc" | "inboxPrefix">): Promise<string | undefined> {
  if (connection.nc.info?.cluster === undefined) return undefined;
  const { servers, gap } = await listBrokerServers(createGather(connection));
  return servers.length > 1 ? gap : undefined;
}

const SERVER_POLL_MS = 5000;

/** Returns a function that waits until no server is missing. Concurrent callers share one poll, and its signal. */
export function createServerWait(
  connection: Pick<Connection, "nc" | "inboxPrefix">,
): (signal: AbortSignal) => Promise<unknown> {
  const isComplete = async (): Promise<boolean> =>
    (await listBrokerServers(createGather(connection))).gap === undefined;
  let waiting: Promise<unknown> | undefined;
  return (signal) => {
    waiting ??= retry({ until: Boolean, delay: SERVER_POLL_MS, signal }, isComplete).finally(
      () => (waiting = undefined),
    );
    return waiting;
  };
}
