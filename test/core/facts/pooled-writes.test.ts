/** The undocumented parts of nats.js that the fast paths use. */
import { setImmediate } from "node:timers/promises";
import { jetstreamManager } from "@nats-io/jetstream";
import { connect, headers } from "@nats-io/transport-node";
import { expect, onTestFinished, test } from "vitest";
import {
  combineWrites,
  enablePooledWrites,
} from "../../../shared/core/broker/connection/nats-adapter/pooled-writes.ts";
import { leaderLast } from "../../../shared/core/broker/storage/leader.ts";
import { startBroker } from "../../support/broker/nats-server.ts";
import { tap } from "../../support/broker/probe.ts";

test("a connection with pooled and combined writes sends subjects, headers and payloads of any size unchanged", async () => {
  const broker = await startBroker();
  onTestFinished(() => broker.stop());
  const nc = await connect({ servers: broker.url });
  onTestFinished(() => nc.close());
  expect([enablePooledWrites(nc), enablePooledWrites(nc), combineWrites(nc)]).toEqual([true, true, true]);
  const { messages } = await tap(nc, "é.*");
  const sent = [0, 1, 5000, 100_000, 2].map((size) => [`é.${size}`, String(size), "ü".repeat(size)] as const);
  for (const [subject, size, payload] of sent) {
    const block = headers();
    block.set("Size", size);
    nc.publish(subject, payload, { headers: block });
  }
  await nc.flush();
  expect(messages.map((message) => [message.subject, message.headers?.get("Size"), message.string()])).toEqual(sent);
  expect(messages[0]).toHaveProperty("_rdata.length", "NATS/1.0\r\nSize: 0\r\n\r\n".length);
});

test("identical leader reads share a request only until it has been sent", async () => {
  const broker = await startBroker();
  onTestFinished(() => broker.stop());
  const [nc, other] = [await connect({ servers: broker.url }), await connect({ servers: broker.url })];
  onTestFinished(async () => {
    await Promise.all([nc.close(), other.close()]);
  });
  await (await jetstreamManager(other)).streams.add({ name: "ROWS", subjects: ["row.*"] });
  await other.request("row.a", "first");
  const read = async (subject) => (await leaderLast(nc, "ROWS", subject))?.seq;
  const requestsOfThreeReads = async () => {
    const before = nc.stats().outMsgs;
    expect(await Promise.all(["row.a", "row.a", "row.b"].map(read))).toEqual([1, 1, undefined]);
    return nc.stats().outMsgs - before;
  };
  expect(await requestsOfThreeReads()).toBe(3);
  combineWrites(nc);
  expect(await requestsOfThreeReads()).toBe(2);

  // The broker may already have answered a request that is on the socket, so it would miss a write since then.
  const before = nc.stats().outMsgs;
  const sent = read("row.a");
  await setImmediate();
  await Promise.all([sent, read("row.a")]);
  expect(nc.stats().outMsgs - before).toBe(2);
  await other.request("row.a", "second");
  expect(await read("row.a")).toBe(2);
});
