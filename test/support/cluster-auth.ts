/**
 * A three-broker cluster with a three-replica space that uses sign-in. Daemons, the operator and observers use the
 * first server, so another can fail without disconnecting them.
 */
import { randomBytes } from "node:crypto";
import { type NatsConnection, connect } from "@nats-io/transport-node";
import { trackAuthenticator } from "../../shared/core/broker/connection/authenticator.ts";
import { type Connection, openConnection } from "../../shared/core/broker/connection/connect.ts";
import { createWriter } from "../../shared/core/broker/storage/write.ts";
import { createCaller } from "../../shared/endpoints/client/caller.ts";
import { watchDenials } from "../../shared/core/broker/connection/denials.ts";
import { brokerLedgerStore } from "../../shared/identity/server/broker-store.ts";
import type { LedgerStore } from "../../shared/identity/server/store.ts";
import { inboxPrefix } from "../../shared/core/contract/broker-subjects.ts";
import { connId } from "../../shared/core/contract/principals.ts";
import type { ExchangeAnswer } from "../../shared/identity/contract/exchange.ts";
import { EndpointName } from "../../shared/endpoints/contract/wire/grammar.ts";
import { readCredsFile } from "../../shared/identity/keys/creds.ts";
import { trustPaths } from "../../shared/identity/keys/folder.ts";
import { type AuthService, startAuthService } from "./auth-service.ts";
import { startCluster } from "./cluster.ts";
import { startDaemon } from "./cluster-world.ts";
import { auditIssues } from "./issued-audit.ts";
import type { TestBroker } from "./nats-server.ts";
import { connectStoreObserver } from "./store-observer.ts";

export type UserCluster = {
  /** The last server has only the connections made by `connectAt`. */
  readonly brokers: readonly [TestBroker, TestBroker, TestBroker];
  readonly auth: AuthService;
  /** Starts another auth service, connected only to that server. */
  readonly authAt: (server: number) => Promise<AuthService>;
  /** Starts another auth service on a server without JetStream. */
  readonly startExtraAuth: () => Promise<AuthService>;
  readonly ledger: LedgerStore;
  /** Calls the auth service as the operator. */
  readonly callAuth: (command: string, args: unknown) => Promise<unknown>;
  readonly callProvisioner: (command: string, args: unknown) => Promise<unknown>;
  /** Connects as an agent to that server only. Throws the server's error. */
  readonly connectAt: (server: number, answer: ExchangeAnswer) => Promise<NatsConnection>;
  readonly stop: () => Promise<void>;
};

export async function startUserCluster(): Promise<UserCluster> {
  const cluster = await startCluster(3, "user");
  const [near, other, far] = cluster.brokers;
  if (near === undefined || other === undefined || far === undefined)
    throw new Error("a cluster of three was asked for");
  const daemons = (["provisioner", "delivery"] as const).map((name) => startDaemon(cluster, [near.url], name));
  const [provisioner] = daemons;
  const { state } = cluster;
  const made = () => provisioner?.ready ?? Promise.resolve();
  const audit = await auditIssues(state, near.url);
  const world = { state, url: near.url, spaces: ["main"], provisioner: { ready: made }, issued: audit.bearer };
  const auth = await startAuthService(world, { waitMs: 120_000 });
  const auths = [auth];
  await Promise.all(daemons.map(({ ready }) => ready));
  const authOf = async (url: string): Promise<AuthService> => {
    const another = await startAuthService({ ...world, url }, { waitMs: 120_000, name: `auth-${auths.length}` });
    auths.push(another);
    return another;
  };
  const opened: Connection[] = [];
  const members: NatsConnection[] = [];
  const operator = readCredsFile(trustPaths(state).operatorCreds("main"));
  const { principal, uid, inboxNonce } = operator.view;
  const asking = await openConnection({
    servers: [near.url],
    authenticator: { jwt: () => operator.jwt, sign: operator.sign },
    inboxPrefix: inboxPrefix(uid, inboxNonce),
    name: "operator",
    reconnect: { kind: "endless" },
  });
  const store = await connectStoreObserver(state, near.url);
  opened.push(asking, store);
  const call = createCaller({
    nc: asking.nc,
    space: "main",
    caller: { principal, uid },
    name: "operator",
    inboxPrefix: asking.inboxPrefix,
    denials: watchDenials(asking.nc),
    random: randomBytes,
  });
  return {
    brokers: [near, other, far],
    auth,
    authAt: (server) => authOf(cluster.brokers[server]?.url ?? ""),
    startExtraAuth: async () => authOf((await cluster.diskless()).url),
    ledger: brokerLedgerStore(store.nc, createWriter({ nc: store.nc }), "main"),
    callAuth: async (command, args) => (await call(EndpointName.Auth, command, args, { deadlineMs: 45_000 })).data,
    callProvisioner: async (command, args) => (await call(EndpointName.Provisioner, command, args)).data,
    connectAt: async (server, { bearer, sentinel, lifecycleUid }) => {
      const nonce = "f".repeat(26);
      const nc = await connect({
        servers: cluster.brokers[server]?.url ?? "",
        name: connId(lifecycleUid, nonce),
        inboxPrefix: inboxPrefix(lifecycleUid, nonce),
        authenticator: trackAuthenticator({ jwt: () => sentinel, token: () => bearer }, "member").authenticate,
        reconnect: false,
        ignoreClusterUpdates: true,
        timeout: 5000,
      });
      members.push(nc);
      return nc;
    },
    stop: async () => {
      await Promise.all([...opened, ...members].map((connection) => connection.close()));
      await Promise.all(auths.map((one) => one.stop()));
      await audit.end();
      await Promise.all(daemons.map(({ end }) => end()));
      await cluster.stop();
    },
  };
}
