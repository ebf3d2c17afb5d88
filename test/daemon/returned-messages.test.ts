/** What a killed broker brings back, and how Cotal removes it again. */
import { cpSync, rmSync } from "node:fs";
import { join } from "node:path";
import { jetstreamManager } from "@nats-io/jetstream";
import { connect } from "@nats-io/transport-node";
import { describe, expect, test } from "vitest";
import { Bucket } from "../../shared/core/broker/storage/bucket.ts";
import { leaderEntries } from "../../shared/core/broker/storage/leader.ts";
import { createWriter } from "../../shared/core/broker/storage/write.ts";
import { streamState } from "../../shared/core/broker/streams/ensure.ts";
import { removeReturned } from "../../shared/daemon/returned-messages/pass.ts";
import { RANGE_LENGTH } from "../../shared/daemon/returned-messages/snapshot.ts";
import { startBroker } from "../support/broker/nats-server.ts";
import { until } from "../support/until.ts";

const BUCKET = { max_msgs_per_subject: 1, allow_msg_ttl: true, deny_delete: true, deny_purge: true };

/** The stream `KV_rows` starts with the row `stays`. */
async function setUp(onTestFinished, settings: object = BUCKET) {
  const broker = await startBroker();
  onTestFinished(broker.stop);
  let nc = await connect({ servers: broker.url, reconnect: false });
  onTestFinished(() => nc.close());
  const { streams } = await jetstreamManager(nc);
  await streams.add({ name: "KV_rows", subjects: ["$KV.rows.>"], ...settings });
  await streams.add({ name: "KV_notes", subjects: ["$KV.notes.>"], max_msgs_per_subject: 1 });
  const write = (key: string, text: string, headers?: Record<string, string>) =>
    createWriter({ nc }).append("KV_rows", `$KV.rows.${key}`, Buffer.from(text), { headers });
  await write("stays", "stays");
  return {
    write,
    streams,
    folder: join(broker.folder, "store", "jetstream", "$G", "streams", "KV_rows"),
    rows: () => new Bucket(nc, "rows"),
    texts: async () => (await Array.fromAsync(leaderEntries(nc, "KV_rows", ">"))).map(({ data }) => String(data)),
    untilOneIsLeft: () =>
      until("the others have expired", async () => (await streamState(nc, "KV_rows")).messages === 1),
    pass: () => removeReturned({ nc, stream: "KV_rows", snapshots: new Bucket(nc, "notes"), snapshotKey: String }),
    crash: async (meanwhile?: () => void) => {
      await broker.kill();
      meanwhile?.();
      await broker.restart();
      nc = await connect({ servers: broker.url, reconnect: false });
    },
  };
}

describe.concurrent("after the broker has been killed", () => {
  test("a pruned row does not return, however often, and its key can be used again", async ({ onTestFinished }) => {
    const { write, rows, texts, untilOneIsLeft, pass, crash } = await setUp(onTestFinished);
    await write("run", "first");
    await write("run", "second");
    await rows().prune("run");
    await untilOneIsLeft();

    for (const _ of [1, 2, 3]) {
      await crash();
      expect(await texts()).toEqual(["stays"]);
      expect(await pass()).toBe(1);
      await untilOneIsLeft();
    }

    expect(await rows().tryCreate("run", {})).toBeDefined();
  });

  test.for([1, RANGE_LENGTH - 2])(
    "a pass removes what an expired row had replaced, from sequence %i",
    async (firstSeq, { onTestFinished }) => {
      const { write, texts, untilOneIsLeft, pass, crash } = await setUp(onTestFinished, {
        ...BUCKET,
        first_seq: firstSeq,
      });
      for (const key of ["one", "two"]) {
        await write(key, `open ${key}`);
        await write(key, "ended", { "Nats-TTL": "1" });
      }
      await untilOneIsLeft();
      await write("last", "last");
      expect(await pass()).toBe(0);
      await write("new", "new");

      await crash();

      expect(await texts()).toEqual(["stays", "open one", "open two", "last", "new"]);
      expect(await pass()).toBe(2);
      expect(await texts()).toEqual(["stays", "last", "new"]);
    },
  );

  test("a pass removes posts that a limit had dropped before the rest was purged", async ({ onTestFinished }) => {
    const { write, streams, texts, pass, crash } = await setUp(onTestFinished, { max_msgs_per_subject: 2 });
    for (const text of ["a", "b", "c"]) await write("channel", text);
    await streams.purge("KV_rows", { filter: "$KV.rows.channel" });
    await pass();

    await crash();

    expect(await texts()).toEqual(["stays", "a"]);
    await pass();
    expect(await texts()).toEqual(["stays"]);
  });

  test("a pass keeps an older version that is current again, because the newer one is lost", async (context) => {
    const { write, folder, texts, pass, crash } = await setUp(context.onTestFinished);
    const earlier = join(folder, "../../earlier");
    await write("row", "older");
    cpSync(folder, earlier, { recursive: true });
    await write("row", "newer");
    await pass();

    await crash(() => {
      rmSync(folder, { recursive: true });
      cpSync(earlier, folder, { recursive: true });
    });
    await write("other", "reuses the sequence");

    expect(await pass()).toBe(0);
    expect(await texts()).toEqual(["stays", "older", "reuses the sequence"]);
  });
});
