/**
 * The trust program's system-account requests: update an account, read server limits and list connections.
 *
 * Invariants
 * 1. An update succeeds only if the broker then returns exactly that JWT. The broker's resolver was observed to let a
 *    self-signed JWT overwrite a valid one.
 * 2. Every server must meet the required limits.
 * 3. A missing or truncated reply never proves that a user is disconnected.
 */
import { z } from "zod";
import { brokersAt } from "../../shared/core/broker/connection/addresses.ts";
import { nowSeconds } from "../../shared/core/keys/lifetimes.ts";
import { retry } from "../../shared/core/async/retry.ts";
import { sys } from "../../shared/core/contract/broker-subjects.ts";
import { CotalError, ErrorCode } from "../../shared/core/contract/errors.ts";
import { inboxOf, inboxPrefix } from "../../shared/core/contract/broker-subjects.ts";
import { type ServerLimits, serverLimitProblems } from "../../shared/profiles/size-limits.ts";
import { type Connection, openConnection } from "../../shared/core/broker/connection/connect.ts";
import { createGather } from "../../shared/core/broker/cluster/gather.ts";
import { type ListedConnection, nameOf, pageOf } from "../../shared/core/broker/cluster/connection-pages.ts";
import { parseDotForm } from "../../shared/core/contract/principals.ts";
import { listBrokerServers } from "../../shared/core/broker/cluster/servers.ts";
import type { Credential } from "../../shared/identity/keys/creds.ts";
import { type BrokerTrust, systemCredential, trustedKeys } from "./broker-trust.ts";

/** Enough connection attempts to wait for a broker that is starting at the same time. */
const STARTING_ATTEMPTS = 5;
/** How long to wait for a cluster to form, or for an account to propagate. */
const CLUSTER_WAIT_MS = 10_000;
const POLL_MS = 250;
/** Connection attempts for read-only commands, which should fail quickly. */
export const READ_ONLY_ATTEMPTS = 2;

export function connectSystem(
  server: string,
  credential: Credential,
  attempts = STARTING_ATTEMPTS,
): Promise<Connection> {
  return openConnection({
    ...brokersAt(server),
    authenticator: { jwt: () => credential.jwt, sign: credential.sign },
    inboxPrefix: inboxPrefix(credential.view.uid, credential.view.inboxNonce),
    name: "cotal trust",
    reconnect: { kind: "bounded", attempts },
  });
}

/** Calls `run` with a new connection, and closes it afterwards. */
export async function withSystemConnection<T>(
  server: string,
  trust: BrokerTrust,
  run: (connection: Connection) => Promise<T>,
  attempts?: number,
): Promise<T> {
  const connection = await connectSystem(server, await systemCredential(trust, nowSeconds()), attempts);
  try {
    return await run(connection);
  } finally {
    await connection.drain();
  }
}

const ClaimsAnswer = z.looseObject({
  data: z.looseObject({ code: z.number() }).optional(),
  error: z.looseObject({ description: z.string().optional() }).optional(),
});

/** Updates one account and verifies that this many servers stored exactly this JWT. */
export async function pushAccount(connection: Connection, account: string, jwt: string, servers = 1): Promise<void> {
  const answer = await connection.nc.request(sys.claimsUpdate, jwt, { timeout: 5000 });
  const parsed = ClaimsAnswer.safeParse(answer.json());
  if (!parsed.success || parsed.data.data?.code !== 200) {
    throw new CotalError(ErrorCode.FailedPrecondition, "the broker rejected the account's claims", {
      next: "check that this state directory belongs to the running broker",
    });
  }
  // The reply may come from a server that has not received the update yet.
  const isStored = async (): Promise<boolean> => (await countCopies(connection, account, jwt, servers)) === servers;
  if (!(await pollUntil(isStored, Boolean))) {
    throw new CotalError(ErrorCode.Conflict, "the broker's claims for this account differ from those just sent", {
      next: "another tool may be updating accounts on this broker; stop it, then run this again",
    });
  }
}

/** Counts how many of the first `servers` replies hold this JWT. Throws `unavailable` if fewer servers reply. */
async function countCopies({ nc }: Connection, account: string, jwt: string, servers: number): Promise<number> {
  const options = { strategy: "count", maxMessages: servers, maxWait: 5000 } as const;
  const stored: string[] = [];
  for await (const reply of await nc.requestMany(sys.claimsLookup(account), "", options)) stored.push(reply.string());
  if (stored.length >= servers) return stored.slice(0, servers).filter((text) => text === jwt).length;
  throw new CotalError(ErrorCode.Unavailable, "not every server confirmed the account's claims", {
    next: "check that every server is running, then run this again",
  });
}

export type ServerFacts = ServerLimits & {
  readonly name: string;
  readonly version: string;
  /** For each operator that the server loaded at startup, the keys that may sign accounts. */
  readonly operatorKeys: readonly (readonly string[])[];
  /** Whether the feature flag `js_ack_fc_v2` is on. It makes ack subjects longer than credentials permit. */
  readonly longAckSubjects: boolean;
  /** Used and maximum storage in bytes, and the fsync interval. Absent without JetStream. */
  readonly store?: { readonly used: number; readonly most: number; readonly syncSeconds: number };
};

/** `gap` explains why the list may be incomplete. It is `undefined` if the list is known to be complete. */
export type ClusterFacts = { readonly servers: readonly ServerFacts[]; readonly gap: string | undefined };

const Varz = z.looseObject({
  server: z.looseObject({ name: z.string(), ver: z.string() }),
  data: z.looseObject({
    max_control_line: z.number().optional(),
    max_payload: z.number(),
    auth_timeout: z.number(),
    trusted_operators_jwt: z.array(z.string()).default([]),
    feature_flags: z.record(z.string(), z.boolean()).optional(),
    jetstream: z
      .looseObject({
        config: z
          .looseObject({
            max_storage: z.number().optional(),
            /** Nanoseconds. Irrelevant if `sync_always` is set. */
            sync_interval: z.number().optional(),
            sync_always: z.boolean().optional(),
          })
          .optional(),
        stats: z.looseObject({ storage: z.number().optional() }).optional(),
      })
      .optional(),
  }),
});

export async function serverFacts(connection: Connection): Promise<ClusterFacts> {
  const gather = createGather(connection);
  const { servers, gap } = await listBrokerServers(gather);
  const replies = await gather(sys.ping("VARZ"), "", ({ length }) => length >= servers.length);
  return {
    servers: replies.map((reply) => factsOf(Varz.parse(reply.json()))),
    gap: gap ?? (replies.length < servers.length ? "a server did not report its configuration" : undefined),
  };
}

function factsOf(varz: z.infer<typeof Varz>): ServerFacts {
  return {
    name: varz.server.name,
    version: varz.server.ver,
    operatorKeys: varz.data.trusted_operators_jwt.map(trustedKeys),
    maxControlLine: varz.data.max_control_line ?? 4096,
    maxPayload: varz.data.max_payload,
    loginSeconds: varz.data.auth_timeout,
    longAckSubjects: varz.data.feature_flags?.["js_ack_fc_v2"] === true,
    ...storeOf(varz),
  };
}

function storeOf({ data: { jetstream } }: z.infer<typeof Varz>): Pick<ServerFacts, "store"> {
  const { max_storage: maxStorage, sync_interval: interval = 0, sync_always: always = false } = jetstream?.config ?? {};
  if (maxStorage === undefined) return {};
  return {
    store: { used: jetstream?.stats?.storage ?? 0, most: maxStorage, syncSeconds: always ? 0 : interval / 1e9 },
  };
}

/** Polls until the result is acceptable or the cluster wait is over. Returns the last result. */
function pollUntil<T>(read: () => Promise<T>, accept: (result: T) => boolean): Promise<T> {
  return retry({ until: accept, delay: POLL_MS, timeoutMs: CLUSTER_WAIT_MS }, read);
}

/** Throws unless every server accepts our largest credential and message, and has a short enough login timeout. */
export async function assertServers(connection: Connection): Promise<readonly ServerFacts[]> {
  const { servers: facts, gap } = await pollUntil(
    () => serverFacts(connection),
    (result) => result.gap === undefined,
  );
  if (facts.length === 0) {
    throw new CotalError(ErrorCode.Unavailable, "no server replied on the system account", {
      next: "check that the broker uses this state directory's operator",
    });
  }
  if (gap !== undefined) {
    throw new CotalError(ErrorCode.Unavailable, `not every server reported its limits: ${gap}`, {
      next: "start every server of the cluster; no credential is minted until then",
    });
  }
  for (const server of facts) {
    const [fault] = serverLimitProblems(server);
    if (fault === undefined) continue;
    throw new CotalError(ErrorCode.FailedPrecondition, `on server ${server.name}, ${fault.what}`, {
      next: `set ${fault.set} in that server's configuration and reload it; no credential is minted until then`,
    });
  }
  return facts;
}

/** Lists the connections of all accounts, or of one. Throws `unavailable` unless every server lists all of them. */
async function listConnections(
  connection: Connection,
  account?: string,
  details: { readonly auth: true } | { readonly subscriptions: true } = { auth: true },
): Promise<ListedConnection[]> {
  const { servers, gap } = await listBrokerServers(createGather(connection));
  if (gap !== undefined) throw unconfirmed(gap);
  const unanswered = new Set(servers.map(({ id }) => id));
  const body = JSON.stringify({ ...details, limit: 65_536, acc: account });
  const options = { strategy: "count", maxMessages: servers.length, maxWait: 3000 } as const;
  const pages: ListedConnection[][] = [];
  for await (const answer of await connection.nc.requestMany(sys.ping("CONNZ"), body, options)) {
    const { server, data } = pageOf(answer);
    if (data.total > data.connections.length) throw unconfirmed("a server did not list all of its connections");
    unanswered.delete(server.id);
    pages.push(data.connections);
  }
  if (unanswered.size > 0) throw unconfirmed("a server did not list its connections");
  return pages.flat();
}

/** Counts these users' connections. */
export async function connectedUsers(connection: Connection, users: readonly string[]): Promise<number> {
  const wanted = new Set(users);
  const connections = await listConnections(connection);
  return connections.filter((each) => wanted.has(each.nkey ?? "") || wanted.has(each.authorized_user ?? "")).length;
}

/** Names an account's connected actors that have signed in, and the operator. Any other JWT belongs to a daemon. */
export async function connectedClients(
  connection: Connection,
  account: string,
  ignoredName?: string,
): Promise<string[]> {
  const actors = (await listConnections(connection, account)).flatMap((each) => {
    if (ignoredName !== undefined && each.name === ignoredName) return [];
    const actor = parseDotForm(nameOf(each) ?? "")?.actor;
    return actor !== undefined && (each.jwt === undefined || actor === "operator") ? actor : [];
  });
  return [...new Set(actors)];
}

/** The prefixes of the reply inboxes to which an account's clients subscribe. */
export async function connectedInboxes(connection: Connection, account: string): Promise<string[]> {
  const connections = await listConnections(connection, account, { subscriptions: true });
  const subjects = connections.flatMap(({ subscriptions_list: list = [] }) => list);
  const prefixes = new Set(subjects.map((subject) => subject.split(".", 1)[0] ?? ""));
  return [...prefixes].filter((prefix) => prefix.startsWith(inboxOf("")));
}

function unconfirmed(why: string): CotalError {
  return new CotalError(ErrorCode.Unavailable, `cannot confirm who is still connected: ${why}`, {
    next: "run the command again once every server is running; those that replied already reject any revoked keys",
  });
}
