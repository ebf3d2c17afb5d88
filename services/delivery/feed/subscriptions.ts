/**
 * Lists the channel subscriptions of one server's clients.
 *
 * A connection can have many long subscriptions, and a CONNZ reply is a single message. So each page first fetches
 * counts, then fetches subjects in batches of limited size. Identities are cached, because JWTs are large and a
 * connection's identity never changes.
 *
 * Invariants
 * 1. A request covers at most `maxSubscriptions` subscriptions and one page of connections. A connection with more is
 *    not read, and its subscriptions are counted as omitted.
 * 2. Connections without a principal name, and subjects that are not valid channel patterns, are ignored.
 */
import {
  type ListedConnection,
  type PageSizes,
  type ConnectionSelector,
  connzDetailRequest,
  followPages,
  nameOf,
} from "../../../shared/core/broker/cluster/connection-pages.ts";
import { parseDotForm } from "../../../shared/core/contract/principals.ts";
import { type Gather, fetchConnectionsPage } from "../../../shared/core/broker/cluster/gather.ts";
import type { Server } from "../../../shared/core/broker/cluster/servers.ts";

export type ConnectionSubscriptions = {
  /** The principal, as `owner.actor`. */
  readonly id: string;
  readonly patterns: readonly string[];
  /** Number of subscriptions that were not read (invariant 1). */
  readonly omitted: number;
};

export type Listing =
  | {
      readonly kind: "listed";
      readonly subscribers: readonly ConnectionSubscriptions[];
      /** Number of connections without a principal name. */
      readonly unnamed: number;
    }
  | { readonly kind: "missing"; readonly why: string };

export type SubscriptionScanDeps = {
  readonly gather: Gather;
  /** Public key of the front account. */
  readonly account: string;
  readonly channelPatternOf: (subject: string) => string | undefined;
  readonly sizes?: PageSizes;
  /** Maximum subscriptions fetched in one request. */
  readonly maxSubscriptions?: number;
};

/** Cached principals of one server's connections, by connection id. */
export type PrincipalsByConnection = Map<number, string | undefined>;

const SIZES: PageSizes = { page: 256, overlap: 32 };

/** Gives replies of about 120 KiB with typical channel names, and 16 MiB with the longest. */
const MAX_SUBSCRIPTIONS = 4000;

export async function listSubscriptions(
  deps: SubscriptionScanDeps,
  server: Server,
  names: PrincipalsByConnection,
): Promise<Listing> {
  const { sizes = SIZES, maxSubscriptions = MAX_SUBSCRIPTIONS } = deps;
  const follow = followPages(sizes);
  const seen = new Set<number>();
  const subscribers: ConnectionSubscriptions[] = [];
  let unnamed = 0;
  for (let offset = 0; ;) {
    const counted = await fetchPage(deps, server, { offset, limit: sizes.page });
    if (counted === undefined) return noResponse(server);
    // Pages overlap, and `fresh` omits the repeats. `moving` means that churn may have made us skip connections.
    const { fresh, next } = follow(counted);
    if (next.kind === "moving")
      return { kind: "missing", why: `too many connections changed on server ${server.name}` };
    const first = offset + counted.data.connections.length - fresh.length;
    for (const batch of toBatches(first, fresh, maxSubscriptions)) {
      const read = await readBatch(deps, server, batch, names);
      if (read === undefined) return noResponse(server);
      for (const connection of read) {
        seen.add(connection.cid);
        const id = names.get(connection.cid);
        if (id === undefined) unnamed += 1;
        else subscribers.push(subscriptionsOf(deps, id, connection, maxSubscriptions));
      }
    }
    if (next.kind === "end") break;
    offset = next.offset;
  }
  for (const cid of names.keys()) if (!seen.has(cid)) names.delete(cid);
  return { kind: "listed", subscribers, unnamed };
}

const noResponse = ({ name }: Server): Listing => ({
  kind: "missing",
  why: `server ${name} did not list its connections`,
});

type Include = { readonly auth?: boolean; readonly subscriptions?: boolean };

const fetchPage = (
  { gather, account }: SubscriptionScanDeps,
  server: Server,
  selector: ConnectionSelector,
  wanted?: Include,
) => fetchConnectionsPage(gather, account, server.id, connzDetailRequest(selector, server.name, wanted));

/** Consecutive connections fetched in one request. `isLarge` marks a single one with too many subjects to fetch. */
type Batch = { readonly offset: number; readonly isLarge: boolean; readonly cids: readonly number[] };

function toBatches(first: number, counted: readonly ListedConnection[], maxSubscriptions: number): Batch[] {
  const batches: { offset: number; isLarge: boolean; cids: number[]; freeCapacity: number }[] = [];
  for (const [index, { cid, subscriptions = 0 }] of counted.entries()) {
    const last = batches.at(-1);
    const isLarge = subscriptions > maxSubscriptions;
    if (last !== undefined && !isLarge && !last.isLarge && last.freeCapacity >= subscriptions) {
      last.cids.push(cid);
      last.freeCapacity -= subscriptions;
    } else
      batches.push({ offset: first + index, isLarge, cids: [cid], freeCapacity: maxSubscriptions - subscriptions });
  }
  return batches;
}

/** Returns `undefined` if the server stops responding. Connections that have closed are left out. */
async function readBatch(
  deps: SubscriptionScanDeps,
  server: Server,
  { offset, isLarge, cids }: Batch,
  names: PrincipalsByConnection,
): Promise<ListedConnection[] | undefined> {
  const subscriptions = !isLarge;
  const read = async (
    selector: ConnectionSelector,
    wanted: readonly number[],
  ): Promise<ListedConnection[] | undefined> => {
    const auth = wanted.some((cid) => !names.has(cid));
    const page = await fetchPage(deps, server, selector, { auth, subscriptions });
    const found = page?.data.connections.filter(({ cid }) => wanted.includes(cid));
    if (auth) for (const connection of found ?? []) names.set(connection.cid, principalOf(connection));
    return found;
  };
  const inRange = await read({ offset, limit: cids.length }, cids);
  if (inRange === undefined) return undefined;
  const found = [...inRange];
  // A missing connection has either closed or shifted to a lower offset, so look it up by id.
  const foundIds = new Set(inRange.map(({ cid }) => cid));
  for (const cid of cids) {
    if (foundIds.has(cid)) continue;
    const single = await read({ cid }, [cid]);
    if (single === undefined) return undefined;
    found.push(...single);
  }
  return found;
}

function principalOf(connection: ListedConnection): string | undefined {
  const name = nameOf(connection);
  return name !== undefined && parseDotForm(name) !== undefined ? name : undefined;
}

/** Subjects that were fetched are all used, even if their number grew past the limit after counting. */
function subscriptionsOf(
  { channelPatternOf }: SubscriptionScanDeps,
  id: string,
  connection: ListedConnection,
  maxSubscriptions: number,
): ConnectionSubscriptions {
  const { subscriptions = 0, subscriptions_list: subjects } = connection;
  if (subjects === undefined)
    return { id, patterns: [], omitted: subscriptions > maxSubscriptions ? subscriptions : 0 };
  const patterns = subjects.flatMap((subject) => channelPatternOf(subject) ?? []);
  return { id, patterns, omitted: 0 };
}
