/** Clients that break a flood limit are named in the log and disconnected, and other clients are not. */
import { type NatsConnection, connect, credsAuthenticator } from "@nats-io/transport-node";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { dotForm } from "../../../shared/core/contract/principals.ts";
import { flooder } from "../../support/messaging/floods.ts";
import { tap } from "../../support/broker/probe.ts";
import { api, dump } from "../../support/broker/raw-jetstream.ts";
import { type TestSpace, startSpace } from "../../support/spaces/space.ts";
import { until } from "../../support/until.ts";
import type { Minted } from "../../support/spaces/clients.ts";

const WAIT_MS = 40_000;
const OPTIONS = { timeout: 90_000 };
let space: TestSpace;

beforeAll(async () => {
  space = await startSpace({
    env: { COTAL_PROVISIONER_REQUEST_RATE: "10" },
    deliveryEnv: { COTAL_DELIVERY_MAX_CONNECTIONS: "2", COTAL_DELIVERY_REQUEST_RATE: "10" },
  });
});
afterAll(() => space.stop());

/** The connection does not reconnect, so it is closed once the broker has disconnected it. */
async function connectOnce({ text }: Minted): Promise<NatsConnection> {
  const authenticator = credsAuthenticator(Buffer.from(text));
  const nc = await connect({ servers: space.url, authenticator, reconnect: false });
  onTestFinished(() => nc.close());
  return nc;
}

async function member(actor: string, role = "idle") {
  const credential = await space.mint({ actor, role, subscribe: ["general"], publish: ["general"] });
  return { credential, id: dotForm(credential.view.principal), nc: await connectOnce(credential) };
}

async function repeatUntilClosed(nc: NatsConnection, act: () => unknown): Promise<void> {
  const isClosed = async (): Promise<boolean> => {
    await Promise.race([nc.closed(), Promise.allSettled([Promise.resolve().then(act)])]);
    return nc.isClosed();
  };
  await until("the client is disconnected", isClosed, WAIT_MS);
}

function reported(reason: string, id: string): Promise<unknown> {
  const lines = (): string[] => `${space.delivery.log()}\n${space.provisioner.log()}`.split("\n");
  return until(
    `${reason} is logged`,
    () => lines().some((line) => line.includes(reason) && line.includes(id)),
    WAIT_MS,
  );
}

test("pulls without an expiry are removed from a role's queue, and their sender is disconnected", OPTIONS, async () => {
  const [holder, listener] = [await member("holder", "builder"), await member("listener", "builder")];
  const { messages } = await tap(listener.nc, "cotal.main.chat.*.*.general");
  const reply = `cotal.main.chat.${listener.id}.general`;
  await repeatUntilClosed(holder.nc, () =>
    holder.nc.publish("$JS.API.CONSUMER.MSG.NEXT.TASK_main.svc_builder", '{"Batch":70}', { reply }),
  );
  await reported("endless-pull", holder.id);
  const store = await space.store();
  const isClear = async (): Promise<boolean> => {
    const { num_waiting, num_ack_pending } = await api(store, "CONSUMER.INFO.TASK_main.svc_builder");
    return (
      messages.length > 0 && num_waiting === 0 && num_ack_pending === 0 && (await dump(store, "TASK_main")).length === 0
    );
  };
  await until("the queue is clear", isClear, WAIT_MS);
  expect(listener.nc.isClosed()).toBe(false);
});

test("connections beyond an actor's limit are closed, newest first", OPTIONS, async () => {
  const { credential, id, nc } = await member("many");
  const [second, third] = [await connectOnce(credential), await connectOnce(credential)];
  await third.closed();
  await reported("COTAL_DELIVERY_MAX_CONNECTIONS", id);
  expect([nc.isClosed(), second.isClosed()]).toEqual([false, false]);
});

test.each(["delivery", "provisioner"])(
  "a flood of requests to %s is refused, then disconnected",
  OPTIONS,
  async (service) => {
    const { credential, id, nc } = await member(`floods_${service}`);
    const replies = await tap(nc, `cotal.main.ep.reply.*.*.*.${id}.${credential.view.uid}.*`);
    const flood = flooder(nc, credential);
    await repeatUntilClosed(nc, () => flood.requests(500, service === "delivery" ? "history" : "space"));
    await reported("request-flood", id);
    expect(replies.messages.some((reply) => reply.string().includes("over its limit of 10 requests a second"))).toBe(
      true,
    );
  },
);

test("a client that publishes faster than the limit is disconnected", OPTIONS, async () => {
  const more = () => ({ COTAL_DELIVERY_MAX_MESSAGE_RATE: "100" });
  const strict = space.startDelivery(more);
  onTestFinished(() => strict.kill());
  await strict.ready();
  const { credential, nc } = await member("fast");
  await repeatUntilClosed(nc, () => flooder(nc, credential).presence(100));
  await expect.poll(strict.log).toContain("message-rate");
});

test("a client that keeps using a wildcard reply subject is disconnected", OPTIONS, async () => {
  const [wild, honest] = [await member("wild"), await member("honest")];
  expect(space.delivery.log()).not.toContain("dropped pending replies");
  await repeatUntilClosed(wild.nc, () => {
    honest.nc.publish(`cotal.main.chat.${honest.id}.general`, "{}", { reply: "literal" });
    wild.nc.publish(`cotal.main.chat.${wild.id}.general`, "{}", { reply: ">" });
  });
  await reported("wildcard-reply", wild.id);
  // It is disconnected again without a further violation, possibly before it has finished connecting.
  await connectOnce(wild.credential).then(
    (again) => again.closed(),
    () => undefined,
  );
  expect(honest.nc.isClosed()).toBe(false);
});
