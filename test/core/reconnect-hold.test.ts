/** A connection with several servers sends no login while its credential provider has no credential. */
import { setTimeout as sleep } from "node:timers/promises";
import { expect, onTestFinished, test } from "vitest";
import { openConnection } from "../../shared/core/broker/connection/connect.ts";
import { startBroker } from "../support/broker/nats-server.ts";

async function loseServerWithoutCredential() {
  const brokers = await Promise.all([1, 2, 3].map(() => startBroker()));
  for (const broker of brokers) onTestFinished(broker.stop);
  const state = { isReady: true, logins: 0 };
  const ignore = () => undefined;
  const connection = await openConnection({
    servers: brokers.map(({ url }) => url),
    name: "held",
    inboxPrefix: "_INBOX_held",
    reconnect: { kind: "endless" },
    authenticator: { token: () => String((state.logins += 1)) },
    credentialProvider: {
      ready: () => (state.isReady ? Promise.resolve() : Promise.reject(new Error("the exchange is away"))),
      isReady: () => state.isReady,
      waitMs: () => 0,
      ended: ignore,
      accepted: ignore,
      refused: ignore,
      watch: ignore,
      close: ignore,
    },
  });
  onTestFinished(connection.close);
  state.isReady = false;
  await brokers.find(({ port }) => port === connection.info.port).kill();
  await expect.poll(connection.isUp).toBe(false);
  await sleep(500);
  return { state, connection };
}

test("the other servers are tried only once there is a credential", async () => {
  const { state, connection } = await loseServerWithoutCredential();
  expect(state.logins).toBe(1);
  state.isReady = true;
  await connection.up(30_000);
  expect(state.logins).toBe(2);
});

test("a connection that is closed while it waits sends no login", async () => {
  const { state, connection } = await loseServerWithoutCredential();
  await connection.close();
  state.isReady = true;
  await sleep(300);
  expect([await connection.closed, state.logins]).toEqual([undefined, 1]);
});
