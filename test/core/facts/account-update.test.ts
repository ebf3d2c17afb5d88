/** What an account update does to the pulls that wait behind a service import. `services/trust/push` relies on it. */
import { jetstreamManager } from "@nats-io/jetstream";
import type { Account } from "@nats-io/jwt";
import type { Msg, NatsConnection } from "@nats-io/transport-node";
import { afterAll, beforeAll, expect, test } from "vitest";
import { makeDurable, makeStream, put } from "../../support/broker/raw-jetstream.ts";
import { until } from "../../support/until.ts";
import {
  type BareOperator,
  NO_LIMITS,
  WITH_JETSTREAM,
  privateServices,
  startBareOperator,
} from "../support/bare-operator.ts";

const NEXT = "$JS.API.CONSUMER.MSG.NEXT.BOX";

let broker: BareOperator;
let claims: Record<"STORE" | "FRONT", Partial<Account>>;
let store: NatsConnection;
let front: NatsConnection;
let updates = 0;

beforeAll(async () => {
  broker = await startBareOperator(
    async (keys) => {
      const subjects = [`${NEXT}.*`, "$JS.ACK.BOX.>"];
      const { exports, imports } = await privateServices(keys.get("STORE")!, keys.get("FRONT")!, subjects, "Stream");
      claims = { STORE: { limits: WITH_JETSTREAM, exports }, FRONT: { limits: NO_LIMITS, imports } };
      return claims;
    },
    ["STORE", "FRONT"],
  );
  store = await broker.login(await broker.user("STORE"));
  front = await broker.login(await broker.user("FRONT"));
  await makeStream(store, "BOX", { subjects: ["box.>"] });
});
afterAll(() => broker.end());

/** Changes only the description, so the JWT is new but grants the same. */
async function update(account: keyof typeof claims): Promise<void> {
  expect(await broker.push(account, { ...claims[account], description: `update ${(updates += 1)}` })).toBe(200);
}

function collect(nc: NatsConnection, subject: string): Msg[] {
  const messages: Msg[] = [];
  nc.subscribe(subject, { callback: (_error, message) => void messages.push(message) });
  return messages;
}

/** A durable with one pull from the front account waiting. */
async function waitingPull(name: string) {
  await makeDurable(store, "BOX", name, { filter_subject: `box.${name}`, ack_wait: 3600e9 });
  const { consumers } = await jetstreamManager(store);
  const info = () => consumers.info("BOX", name);
  const received = collect(front, `inbox.${name}`);
  const pull = (): void =>
    front.publish(`${NEXT}.${name}`, JSON.stringify({ batch: 1, expires: 600e9 }), { reply: `inbox.${name}` });
  pull();
  await expect.poll(info).toMatchObject({ num_waiting: 1 });
  return { info, received, pull };
}

test("an update of the importing account leaves its pulls working", async () => {
  const { received } = await waitingPull("importer");
  await update("FRONT");
  await put(store, "box.importer", "hello");
  await until("a delivery arrives", () => received.length > 0);
  expect(received[0]?.string()).toBe("hello");
});

test("sending the stored JWT again leaves pulls working", async () => {
  const { received } = await waitingPull("same");
  const system = await broker.system();
  const lookup = `$SYS.REQ.ACCOUNT.${broker.accounts.get("STORE")?.getPublicKey()}.CLAIMS.LOOKUP`;
  const { data: jwt } = await system.request(lookup, "", { timeout: 5000 });
  await system.request("$SYS.REQ.CLAIMS.UPDATE", jwt, { timeout: 5000 });
  await put(store, "box.same", "hello");
  await until("a delivery arrives", () => received.length > 0);
  expect(received[0]?.string()).toBe("hello");
});

test("any other update of the exporting account leaves a dead pull, whose message waits for a NAK or the ack wait", async () => {
  const { info, received, pull } = await waitingPull("exporter");
  await update("STORE");
  expect(await info()).toMatchObject({ num_waiting: 1 });

  const leftStore = collect(store, "_R_.>");
  await put(store, "box.exporter", "lost");
  await until("a delivery arrives", () => leftStore.length > 0);
  expect(await info()).toMatchObject({ num_waiting: 0, num_ack_pending: 1, num_pending: 0 });

  pull();
  await put(store, "box.exporter", "next");
  await until("a delivery arrives", () => received.length > 0);
  expect(received.map((message) => message.string())).toEqual(["next"]);
  // A delivery has the same ack subject on both sides of its route.
  await until("a delivery arrives", () => leftStore.length > 1);
  expect(received[0]?.reply).toBe(leftStore[1]?.reply);

  store.publish(leftStore[0]?.reply ?? "", "-NAK");
  pull();
  await until("a delivery arrives", () => received.length > 1);
  expect(received[1]?.string()).toBe("lost");
});
