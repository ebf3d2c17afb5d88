/** Reading and writing a bucket's JSON rows on a real broker: conditions, delete markers and unreadable rows. */
import { afterAll, beforeAll, expect, test } from "vitest";
import { z } from "zod";
import { type Connection, openConnection } from "../../shared/core/broker/connection/connect.ts";
import { type Bucket, bucketOf } from "../../shared/core/broker/storage/bucket.ts";
import { createWriter } from "../../shared/core/broker/storage/write.ts";
import { ensureStreams } from "../../shared/core/broker/streams/ensure.ts";
import { spaceStreams } from "../../shared/core/broker/streams/resources.ts";
import { type TestBroker, startBroker } from "../support/broker/nats-server.ts";

let broker: TestBroker;
let link: Connection;
let bucket: Bucket;

beforeAll(async () => {
  broker = await startBroker();
  link = await openConnection({
    servers: [broker.url],
    name: "b",
    inboxPrefix: "_INBOX_b",
    reconnect: { kind: "endless" },
  });
  await ensureStreams(link.nc, spaceStreams("s", { replicas: 1 }));
  bucket = bucketOf({ store: link.nc, space: "s" }, "records");
});

afterAll(async () => {
  await link?.close();
  await broker?.stop();
});

const Count = z.object({ n: z.number() });
const increment = (row: unknown) => ({ n: (Count.optional().parse(row)?.n ?? 0) + 1 });
const create = (key: string, value: object) => bucket.put(key, value, { ifRevision: undefined });
const unreadable = { code: "failed-precondition", message: expect.stringContaining("cannot be parsed") };

test("a write succeeds only at the revision that it names", async () => {
  const first = await create("a", { n: 1 });
  expect(await bucket.tryCreate("a", { n: 2 })).toBeUndefined();
  const second = await bucket.tryPut("a", { n: 3 }, { ifRevision: first });
  expect(await bucket.tryPut("a", { n: 4 }, { ifRevision: first })).toBeUndefined();
  await expect(bucket.put("a", { n: 5 }, { ifRevision: first })).rejects.toMatchObject({ code: "conflict" });
  await expect(bucket.delete("a", { ifRevision: first })).rejects.toMatchObject({ code: "conflict" });
  expect(await bucket.read("a", Count)).toEqual({ value: { n: 3 }, revision: second });
});

test("a deleted row reads as missing, and only an update or its marker's revision replaces it", async () => {
  const revision = await bucket.delete("b", { ifRevision: await create("b", { n: 7 }) });
  expect(await bucket.get("b")).toMatchObject({ deleted: true, value: undefined, revision });
  expect([await bucket.read("b", Count), await bucket.readIfValid("b", Count)]).toEqual([undefined, undefined]);
  await expect(bucket.require("b", Count)).rejects.toMatchObject({ code: "failed-precondition" });
  expect(await bucket.tryCreate("b", { n: 8 })).toBeUndefined();
  expect(await bucket.update("b", increment)).toEqual({ n: 1 });
});

test("an unreadable row fails a read or an update, and is skipped by a scan", async () => {
  await createWriter(link).create(bucket.stream, bucket.subject("c.text"), Buffer.from("{"));
  await create("c.shape", { n: "one" });
  const revision = await create("c.valid", { n: 1 });
  for (const key of ["c.text", "c.shape"]) {
    await expect(bucket.read(key, Count)).rejects.toMatchObject(unreadable);
    expect(await bucket.readIfValid(key, Count)).toBeUndefined();
  }
  await expect(bucket.update("c.text", increment)).rejects.toMatchObject(unreadable);
  expect(await bucket.list("c.*", Count)).toEqual([{ key: "c.valid", value: { n: 1 }, revision }]);
  expect(await bucket.list("c.*", Count, revision)).toEqual([]);
});

test("concurrent updates are all applied", async () => {
  await Promise.all([1, 2, 3, 4].map(() => bucket.update("d", increment)));
  expect((await bucket.require("d", Count)).value).toEqual({ n: 4 });
});
