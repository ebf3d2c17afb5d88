/** The index by which an erasure finds messages and rows, on a broker of its own. */
import { type NatsConnection, connect } from "@nats-io/transport-node";
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from "vitest";
import { readMessages, readRows } from "../../services/delivery/requests/lookup/read.ts";
import { SEGMENT, StreamIndex } from "../../services/delivery/requests/lookup/stream-index.ts";
import { Bucket } from "../../shared/core/broker/storage/bucket.ts";
import { SimulatedCrash, createWriter } from "../../shared/core/broker/storage/write.ts";
import { type TestBroker, startBroker } from "../support/broker/nats-server.ts";
import { api, makeStream } from "../support/broker/raw-jetstream.ts";
import { times } from "./support/stored-history.ts";

const STREAM = "SOURCE";
let broker: TestBroker;
let nc: NatsConnection;
let errors: unknown[];

const readers = {
  messages: (reading) => readMessages(nc, reading, (error) => errors.push(error)),
  rows: (reading) => readRows(nc, reading),
};

const createSource = () =>
  makeStream(nc, STREAM, { subjects: ["source.*"], allow_direct: true, max_msgs_per_subject: 1 });

/** A message's text is its key. */
function newIndex(read, records = new Bucket(nc, "records")) {
  const store = { nc, records, connectionChanges: () => 0, signal: new AbortController().signal };
  const parse = ({ data }) => Buffer.from(data).toString();
  return new StreamIndex<string>(store, { name: "test", stream: STREAM, filter: "source.*", read, parse, keysOf });
}
const keysOf = (text: string) => [text];

let subjects = 0;
const store = async (text: string, subject = `source.${(subjects += 1)}`) =>
  (await createWriter({ nc }).append(STREAM, subject, Buffer.from(text))).seq;
const fill = (count: number) => times(count, (index) => store(`other ${index}`));
const seqsOf = async (index: StreamIndex<string>, key: string) =>
  (await Array.fromAsync(index.find([key]))).map(({ seq }) => seq);
async function segmentEnds() {
  const rows = await Array.fromAsync(new Bucket(nc, "records").rows({ filter: "reqindex.>", limit: 256 }));
  const values = rows.filter(({ kind }) => kind === "value");
  return [...new Set(values.map(({ data }) => JSON.parse(Buffer.from(data).toString()).upTo))];
}

beforeAll(async () => {
  broker = await startBroker();
  nc = await connect({ servers: broker.url });
});
afterAll(async () => {
  await nc.close();
  await broker.stop();
});
beforeEach(async () => {
  errors = [];
  const config = { subjects: ["$KV.records.>"], allow_direct: true, allow_msg_ttl: true, max_msgs_per_subject: 1 };
  await Promise.all([createSource(), makeStream(nc, "KV_records", config)]);
});
afterEach(() => Promise.all([STREAM, "KV_records"].map((stream) => api(nc, `STREAM.DELETE.${stream}`))));

describe.each(["messages", "rows"])("an index of %s", (kind) => {
  test("two processes find the same messages, at both ends of a segment and after it", async () => {
    const expected = [await store("wanted")];
    await fill(SEGMENT.messages - 2);
    expected.push(await store("wanted"), await store("wanted"));
    const indexes = [newIndex(readers[kind]), newIndex(readers[kind])];
    expect(await Promise.all(indexes.map((index) => seqsOf(index, "wanted")))).toEqual([expected, expected]);
    expect(await segmentEnds()).toEqual([SEGMENT.messages]);

    await fill(SEGMENT.messages);
    expected.push(await store("wanted"));
    for (const index of [...indexes, newIndex(readers[kind])]) expect(await seqsOf(index, "wanted")).toEqual(expected);
    expect(errors).toEqual([]);
  });

  test("large messages are read in several batches", async () => {
    await times(40, () => store("x".repeat(200_000)));
    const seq = await store("wanted");
    expect(await seqsOf(newIndex(readers[kind]), "wanted")).toEqual([seq]);
    expect(errors).toEqual([]);
  });
});

test("messages are found in a stream that has lost its messages, and uses their sequences again", async () => {
  await fill(SEGMENT.messages + 10);
  const running = newIndex(readers.messages);
  expect(await seqsOf(running, "wanted")).toEqual([]);
  await api(nc, `STREAM.DELETE.${STREAM}`);
  await createSource();
  await fill(100);
  const expected = [await store("wanted")];
  expect(await seqsOf(newIndex(readers.messages), "wanted")).toEqual(expected);
  await fill(SEGMENT.messages);
  expected.push(await store("wanted"));
  for (const index of [running, newIndex(readers.messages)]) expect(await seqsOf(index, "wanted")).toEqual(expected);
});

test("a row that is rewritten during a search is found", async () => {
  await store("wanted");
  await store("wanted", "source.rewritten");
  const search = newIndex(readers.rows).find(["wanted"]);
  await search.next();
  const seq = await store("wanted", "source.rewritten");
  expect(await Array.fromAsync(search)).toEqual([{ seq, value: "wanted" }]);
});

test("nothing is lost if a process dies while it stores a segment, or before it moves the cursor", async () => {
  await fill(SEGMENT.messages);
  // A segment has 64 rows.
  for (const at of [10, 65]) {
    const dying = new Bucket(nc, "records", createWriter({ nc, crashAt: { at, when: "before" } }));
    await expect(seqsOf(newIndex(readers.rows, dying), "other 0")).rejects.toThrow(SimulatedCrash);
  }
  const keys = Array.from({ length: 500 }, (_, index) => `other ${index}`);
  expect(await Array.fromAsync(newIndex(readers.rows).find(keys))).toHaveLength(keys.length);
});

test("a segment is removed once none of its messages is left", async () => {
  await fill(2 * SEGMENT.messages - 1);
  const seq = await store("wanted");
  const index = newIndex(readers.rows);
  await index.keepUp();
  await api(nc, `STREAM.PURGE.${STREAM}`, { seq });
  await fill(SEGMENT.messages);
  await index.keepUp();
  expect(await segmentEnds()).toEqual([2 * SEGMENT.messages, 3 * SEGMENT.messages]);
  expect(await seqsOf(newIndex(readers.rows), "wanted")).toEqual([seq]);

  await api(nc, `STREAM.PURGE.${STREAM}`);
  await index.removeEmptySegments();
  expect(await segmentEnds()).toEqual([]);
});

test("if no consumer can be created, the error is reported and the messages are read one by one", async () => {
  await api(nc, `STREAM.DELETE.${STREAM}`);
  await makeStream(nc, STREAM, { subjects: ["source.*"], retention: "workqueue" });
  await fill(50);
  const seq = await store("wanted");
  expect(await seqsOf(newIndex(readers.messages), "wanted")).toEqual([seq]);
  expect(errors).toHaveLength(1);
});
