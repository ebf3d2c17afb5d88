/**
 * Checks whether a principal is still connected, by scanning the front account of a single-server broker.
 *
 * A login authorised just before a revocation can still complete until the broker's authentication timeout. A scan
 * proves absence only if it starts after that.
 *
 * Invariants
 * 1. `none` requires a complete scan that started `SETTLE_MS` after the call. It stays true only if the caller has
 *    already blocked new logins by freezing the lifecycle's gate.
 * 2. A scan is complete if the broker's only server listed every connection (`connection-pages.ts`), including our own.
 * 3. An inconclusive scan is `unknown`, with a reason. It must never be treated as `none`.
 */
import { setTimeout as sleep } from "node:timers/promises";
import type { NatsConnection } from "@nats-io/transport-node";
import { TIMINGS } from "../../async/timings.ts";
import {
  type ConnectionsPage,
  type PageSizes,
  followPages,
  nameOf,
  pageOf,
  connzPageRequest,
} from "./connection-pages.ts";
import { sys } from "../../contract/broker-subjects.ts";
import { ErrorCode } from "../../contract/errors.ts";
import { type Principal, dotForm } from "../../contract/principals.ts";

export type PrincipalConnections =
  | { readonly kind: "none" }
  | { readonly kind: "some"; readonly count: number }
  | {
      readonly kind: "unknown";
      readonly code: ErrorCode;
      readonly why: string;
      readonly next: string;
      /** Set if the servers that did answer were searched, and have no connection left. */
      readonly isPartialScan?: true;
    };

export type ScanConnection = Pick<NatsConnection, "info" | "request" | "requestMany">;

/** The broker's maximum login time, which the trust program checks on every server, plus a margin. */
export const SETTLE_MS = TIMINGS.settleMs;
const SIZES: PageSizes = { page: 1024, overlap: 128 };
const REPLY_TIMEOUT_MS = 2000;
/** How long to wait for a second server's reply after the first. */
const QUIET_MS = 300;

/** `getFront` returns this process's connection to the front account, if it has one. */
export function createConnectionCheck(
  getFront: () => ScanConnection | undefined,
  pause: (ms: number) => Promise<unknown> = sleep,
): (principal: Principal) => Promise<PrincipalConnections> {
  return async (principal) => {
    // Only an empty result needs to be confirmed after the delay.
    const initial = await scanPrincipalConnections(getFront(), principal);
    if (initial.kind !== "none") return initial;
    await pause(SETTLE_MS);
    return scanPrincipalConnections(getFront(), principal);
  };
}

export async function scanPrincipalConnections(
  front: ScanConnection | undefined,
  principal: Principal,
  sizes: PageSizes = SIZES,
): Promise<PrincipalConnections> {
  const info = front?.info;
  if (front === undefined || info === undefined) return NO_REPLY;
  if (info.cluster !== undefined) return CLUSTER_UNSUPPORTED;
  let count = 0;
  let isSelfSeen = false;
  const follow = followPages(sizes);
  for (let offset = 0; ;) {
    const replies = await fetchPage(front, offset, sizes.page);
    const [page] = replies;
    if (page === undefined) return NO_REPLY;
    if (replies.length > 1 || page.server.id !== info.server_id) return CLUSTER_UNSUPPORTED;
    const { fresh, next } = follow(page);
    for (const connection of fresh) {
      const name = nameOf(connection);
      if (name === undefined) return UNNAMED_CONNECTION;
      if (name === dotForm(principal)) count += 1;
      if (connection.cid === info.client_id) isSelfSeen = true;
    }
    // `moving` means that the list changed too much between pages to be read completely.
    if (next.kind === "moving") return INCOMPLETE_LIST;
    if (next.kind === "end") return verdict(count, isSelfSeen);
    offset = next.offset;
  }
}

function verdict(count: number, isSelfSeen: boolean): PrincipalConnections {
  if (count > 0) return { kind: "some", count };
  return isSelfSeen ? { kind: "none" } : INCOMPLETE_LIST;
}

/** The first page waits for several replies, to detect other servers. Later pages need only one. */
async function fetchPage(front: ScanConnection, offset: number, limit: number): Promise<ConnectionsPage[]> {
  const body = connzPageRequest(offset, limit);
  try {
    if (offset > 0) return [pageOf(await front.request(sys.ownConnections, body, { timeout: REPLY_TIMEOUT_MS }))];
    const found: ConnectionsPage[] = [];
    const replies = await front.requestMany(sys.ownConnections, body, {
      strategy: "stall",
      // A limit on the total time could cut short the wait for another server.
      maxWait: Infinity,
      timeout: REPLY_TIMEOUT_MS,
      stall: QUIET_MS,
      maxMessages: 2,
    });
    for await (const message of replies) found.push(pageOf(message));
    return found;
  } catch {
    // A timeout, a rejection and a malformed reply are all inconclusive.
    return [];
  }
}

const unknown = (code: ErrorCode, why: string, next: string): PrincipalConnections => ({
  kind: "unknown",
  code,
  why,
  next,
});

const NO_REPLY = unknown(
  ErrorCode.Unavailable,
  "the broker did not list its connections",
  "try again when the broker is reachable; cotal doctor checks this",
);
const CLUSTER_UNSUPPORTED = unknown(
  ErrorCode.Unimplemented,
  "this check is not supported on a cluster without the connection checker",
  "grant another name",
);
const INCOMPLETE_LIST = unknown(ErrorCode.Unavailable, "too many connections changed during the scan", "try again");
const UNNAMED_CONNECTION = unknown(
  ErrorCode.FailedPrecondition,
  "a connection in the front account has no name",
  "identify its owner; only Cotal credentials should be used in that account",
);
