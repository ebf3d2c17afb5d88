/** Recreating a stream for a restore. */
import { expect, onTestFinished, test } from "vitest";
import { apiRequest } from "../../shared/core/broker/api.ts";
import { openConnection } from "../../shared/core/broker/connection/connect.ts";
import { recreateStream } from "../../cli/backup/recreate-stream.ts";
import { spaceStreams } from "../../shared/core/broker/streams/resources.ts";
import { jsApi } from "../../shared/core/contract/broker-subjects.ts";
import { startBroker } from "../support/broker/nats-server.ts";

async function* messages() {
  for (const seq of [5, 6, 8]) yield { seq, subject: "late.post", data: new Uint8Array() };
}

test("waits for a new stream that does not receive messages yet, as on a cluster", async () => {
  const broker = await startBroker();
  onTestFinished(() => broker.stop());
  const reconnect = { kind: "bounded", attempts: 20 };
  const { nc, close } = await openConnection({
    servers: [broker.url],
    name: "one",
    inboxPrefix: "_INBOX_1",
    reconnect,
  });
  onTestFinished(close);
  const spec = spaceStreams("main", { replicas: 1 }).find(({ name }) => name === "CHAT_main");
  const info = () => apiRequest(nc, jsApi.streamInfo(spec.name), "read the stream");

  const before = nc.stats().inMsgs;
  const recreated = recreateStream({ nc, spec, maxPerSubject: -1, lastSeq: 8, gapSubject: "late.gap" }, messages());
  // The replies to the deletion, the creation, and three writes that nothing received.
  await expect.poll(() => nc.stats().inMsgs - before).toBeGreaterThanOrEqual(5);
  const { config } = await info();
  await apiRequest(nc, jsApi.streamUpdate(spec.name), "add the subjects", { ...config, subjects: ["late.*"] });

  await recreated;
  expect((await info()).state).toMatchObject({ messages: 3, first_seq: 5, last_seq: 8 });
});
