/** The undocumented parts of nats.js that the fast paths use. */
import { connect, headers } from "@nats-io/transport-node";
import { expect, onTestFinished, test } from "vitest";
import { combineWrites, enablePooledWrites } from "../../../shared/core/broker/connection/pooled-writes.ts";
import { startBroker } from "../../support/nats-server.ts";
import { tap } from "../../support/probe.ts";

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
