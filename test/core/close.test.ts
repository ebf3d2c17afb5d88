import { expect, test } from "vitest";
import { ownBroker } from "../support/broker/own-broker.ts";
import { connectToBroker } from "../support/endpoints/desk.ts";

test("closing a connection settles its pending flushes and subscription drains", async () => {
  const broker = await ownBroker();
  const connection = await connectToBroker(broker.url, "closing");
  const subscription = connection.nc.subscribe("work");
  await broker.kill();
  await expect.poll(connection.isUp).toBe(false);

  const pending = Promise.allSettled([connection.nc.flush(), subscription.drain()]);
  await connection.close();
  expect(await pending).toMatchObject([{ status: "rejected" }, { status: "fulfilled" }]);
});
