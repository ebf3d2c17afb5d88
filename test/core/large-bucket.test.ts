/** Reading a bucket without the requests for which the broker visits all its keys, or searches the rest of its stream. */
import { afterAll, beforeAll, expect, test } from "vitest";
import { openConnection } from "../../shared/core/broker/connection/connect.ts";
import { Bucket } from "../../shared/core/broker/storage/bucket.ts";
import { fewEntriesAfter } from "../../shared/core/broker/storage/leader.ts";
import { startBroker } from "../support/broker/nats-server.ts";
import { api } from "../support/broker/raw-jetstream.ts";
import { countReads } from "../support/spaces/store-reads.ts";

/** The sequence of a bucket that has had 100,000 tickets. */
const FIRST_SEQ = 700_000;

let broker, link, bucket;

beforeAll(async () => {
  broker = await startBroker();
  link = await openConnection({
    servers: [broker.url],
    name: "b",
    inboxPrefix: "_INBOX_b",
    reconnect: { kind: "endless" },
  });
  bucket = new Bucket(link.nc, "large");
  const config = { name: bucket.stream, subjects: [bucket.subject(">")], max_msgs_per_subject: 1, allow_direct: true };
  const { error } = await api(link.nc, `STREAM.CREATE.${bucket.stream}`, { ...config, first_seq: FIRST_SEQ });
  if (error !== undefined) throw new Error(error.description);
});

afterAll(async () => {
  await link?.close();
  await broker?.stop();
});

/** Stores them between other rows, and returns their keys. */
async function storeRows(kind, count) {
  const keys = Array.from({ length: count }, (_, index) => `${kind}.${index}`);
  for (const key of keys) await Promise.all([bucket.tryCreate(key, {}), bucket.tryCreate(`other.${key}`, {})]);
  return keys;
}

const keysOf = (request) => Array.fromAsync(bucket.rows(request), ({ key }) => key);
const countOf = async (pattern, request) => (await countReads(link.nc, () => keysOf(request), pattern)).reads;

test.each([0, 1, 34, 35, 36, 120])("a scan finds each of %i rows once, in pages of any size", async (count) => {
  const keys = await storeRows(`of${count}`, count);
  for (const limit of [1, 35, 50, 1000]) {
    const request = { filter: `of${count}.*`, cursor: FIRST_SEQ, limit };
    expect(await keysOf(request)).toEqual(keys);
    expect(await keysOf({ ...request, via: "leader", hasFewKeys: true })).toEqual(keys);
    expect((await bucket.page(request)).rows).toHaveLength(Math.min(count, limit));
  }
});

test("a reader near the end asks for no batch, and one that is far behind does", async () => {
  await storeRows("near", 100);
  const { revision } = await bucket.get("near.95");
  expect(await countOf(/"batch"/, { filter: "near.*", cursor: revision, limit: 256 })).toBe(0);
  expect(await countOf(/"batch"/, { filter: "near.*", cursor: FIRST_SEQ, limit: 256 })).toBe(1);
});

test("a scan of few keys does not search beyond the last of them", async () => {
  await storeRows("few", 2);
  const request = { filter: "few.*", limit: 10, via: "leader" };
  const cursor = (await bucket.get("few.1")).revision + 1;
  expect(await countOf(/next_by_subj/, request)).toBe(2);
  expect(await countOf(/next_by_subj/, { ...request, cursor, hasFewKeys: true })).toBe(0);
  expect(await countOf(/next_by_subj/, { ...request, cursor })).toBe(1);
});

test("a scan of few keys finds the rows that are rewritten or added meanwhile, and ends if the last is removed", async () => {
  await storeRows("moved", 3);
  const changes = {
    "moved.0": () => bucket.update("moved.1", () => ({ n: 1 })),
    "moved.1": () => Promise.all(["moved.3", "moved.4"].map((key) => bucket.tryCreate(key, {}))),
    "moved.3": async () => {
      const { revision: seq } = await bucket.get("moved.4");
      await api(link.nc, `STREAM.MSG.DELETE.${bucket.stream}`, { seq });
    },
  };
  const seen = [];
  for await (const { subject } of fewEntriesAfter(link.nc, {
    stream: bucket.stream,
    filter: bucket.subject("moved.*"),
    after: 0,
  })) {
    seen.push(subject);
    await Object.entries(changes).find(([key]) => bucket.subject(key) === subject)?.[1]();
  }
  expect(seen).toEqual([0, 2, 1, 3].map((index) => bucket.subject(`moved.${index}`)));
});
