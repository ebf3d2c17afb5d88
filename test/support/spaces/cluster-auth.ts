/**
 * Sign-in on a cluster. Daemons, the operator and observers use the first server, so another can fail without
 * disconnecting them.
 */
import { type NatsConnection, connect } from "@nats-io/transport-node";
import { trackAuthenticator } from "../../../shared/core/broker/connection/authenticator.ts";
import { createWriter } from "../../../shared/core/broker/storage/write.ts";
import { brokerLedgerStore } from "../../../shared/identity/server/broker-store.ts";
import { inboxPrefix } from "../../../shared/core/contract/broker-subjects.ts";
import { connId } from "../../../shared/core/contract/principals.ts";
import type { ExchangeAnswer } from "../../../shared/identity/contract/exchange.ts";
import { EndpointName } from "../../../shared/endpoints/contract/wire/grammar.ts";
import { type AuthService, startAuthService } from "../identity/auth-service.ts";
import { addDisklessBroker } from "../broker/cluster.ts";
import { extend } from "./fixture.ts";
import { type TestSpace, startSpace } from "./space.ts";
import type { TestBroker } from "../broker/nats-server.ts";

export type UserCluster = Awaited<ReturnType<typeof startUserCluster>>;

export const startUserCluster = async () =>
  extend(await startSpace({ auth: "user", cluster: true, pinDaemons: true }), addAuth);

async function addAuth(space: TestSpace) {
  const urlOf = (server: number): string => space.servers[server] ?? "";
  const auth = await startAuthService(space, { waitMs: 120_000 });
  await space.delivery.ready();
  let started = 0;
  const authOn = (url: string): Promise<AuthService> =>
    startAuthService({ ...space, url }, { waitMs: 120_000, name: `auth-${(started += 1)}` });
  const store = await space.store();
  return {
    /** The last server has only the connections made by `connectAt`. */
    brokers: space.brokers as readonly [TestBroker, TestBroker, TestBroker],
    auth,
    /** Starts another auth service, connected only to that server. */
    authAt: (server: number) => authOn(urlOf(server)),
    /** Starts another auth service on a server without JetStream. */
    startExtraAuth: async () => authOn((await addDisklessBroker(space)).url),
    ledger: brokerLedgerStore(store, createWriter({ nc: store }), "main"),
    /** Calls the auth service as the operator. */
    callAuth: (command: string, args: unknown) =>
      space.call(command, args, { endpoint: EndpointName.Auth, deadlineMs: 45_000 }),
    /** Connects as an agent to that server only. Throws the server's error. */
    connectAt: async (server: number, { bearer, sentinel, lifecycleUid }: ExchangeAnswer): Promise<NatsConnection> => {
      const nonce = "f".repeat(26);
      const nc = await connect({
        servers: urlOf(server),
        name: connId(lifecycleUid, nonce),
        inboxPrefix: inboxPrefix(lifecycleUid, nonce),
        authenticator: trackAuthenticator({ jwt: () => sentinel, token: () => bearer }, "member").authenticate,
        reconnect: false,
        ignoreClusterUpdates: true,
        timeout: 5000,
      });
      space.defer(() => nc.close());
      return nc;
    },
  };
}
