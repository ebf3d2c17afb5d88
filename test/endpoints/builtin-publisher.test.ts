/** Publishing a built-in contract on a real store: the requests that it takes, and what the later check finds. */
import { type NatsConnection, connect } from "@nats-io/transport-node";
import { afterAll, beforeAll, expect, test } from "vitest";
import { artifactSubject, publishArtifacts } from "../../services/provisioner/endpoints/artifacts.ts";
import { builtinPublication } from "../../services/provisioner/endpoints/builtin-artifacts.ts";
import { createBuiltinPublisher, outlineOf } from "../../services/provisioner/endpoints/builtin-publisher.ts";
import { createWriter } from "../../shared/core/broker/storage/write.ts";
import { createStream, streamState } from "../../shared/core/broker/streams/ensure.ts";
import { spaceStreams } from "../../shared/core/broker/streams/resources.ts";
import { spaceNames } from "../../shared/core/contract/names.ts";
import { type TestBroker, startBroker } from "../support/broker/nats-server.ts";

const ENDPOINT = "workflow";
const { artifacts, clusterDigests } = builtinPublication(ENDPOINT);
const { marker } = outlineOf(ENDPOINT);

let broker: TestBroker;
let nc: NatsConnection;

beforeAll(async () => {
  broker = await startBroker();
  nc = await connect({ servers: broker.url });
});
afterAll(() => nc.close().then(() => broker.stop()));

async function newSpace(space: string) {
  const names = spaceNames(space);
  await createStream(
    nc,
    spaceStreams(space, { replicas: 1 }).find(({ name }) => name === names.epc)!,
  );
  const store = { space, names, store: nc, writer: createWriter({ nc }) };
  return { store, stored: async () => (await streamState(nc, names.epc)).messages };
}

async function requestsOf(work: () => Promise<unknown>): Promise<number> {
  const before = nc.stats().outMsgs;
  await work();
  return nc.stats().outMsgs - before;
}

test("concurrent registrations publish once, and after a restart one read and one scan suffice", async () => {
  const { store, stored } = await newSpace("once");
  const first = createBuiltinPublisher(store);
  const together = () => Promise.all(Array.from({ length: 5 }, () => first.publish(ENDPOINT)));
  expect(await requestsOf(together)).toBeLessThan(artifacts.length + 5);
  expect(await stored()).toBe(artifacts.length + 1);

  const restarted = createBuiltinPublisher(store);
  expect(await requestsOf(async () => expect(await restarted.publish(ENDPOINT)).toEqual(clusterDigests))).toBe(1);
  expect([await requestsOf(restarted.check), await requestsOf(restarted.check)]).toEqual([1, 0]);
});

test("a publication that was interrupted leaves no marker, and the next one completes it", async () => {
  const { store, stored } = await newSpace("interrupted");
  const lost = artifactSubject(store, artifacts[3].digest);
  const create = (stream, subject, data) =>
    subject === lost ? Promise.reject(new Error("killed")) : store.writer.create(stream, subject, data);
  const dying = createBuiltinPublisher({ ...store, writer: { ...store.writer, create } });
  await expect(dying.publish(ENDPOINT)).rejects.toThrow("killed");
  await createBuiltinPublisher(store).publish(ENDPOINT);
  expect(await stored()).toBe(artifacts.length + 1);
});

test("the check publishes an artifact that is missing despite the marker", async () => {
  const { store, stored } = await newSpace("missing");
  await publishArtifacts(store, [...artifacts.slice(1), marker]);
  const publisher = createBuiltinPublisher(store);
  await publisher.publish(ENDPOINT);
  expect(await stored()).toBe(artifacts.length);
  await publisher.check();
  expect(await stored()).toBe(artifacts.length + 1);
});

test("the check keeps failing while an artifact has other content", async () => {
  const { store } = await newSpace("altered");
  await publishArtifacts(store, [{ ...artifacts[0], text: "{}" }, ...artifacts.slice(1), marker]);
  const publisher = createBuiltinPublisher(store);
  await publisher.publish(ENDPOINT);
  await expect(publisher.check()).rejects.toMatchObject({ code: "contract-mismatch" });
  await expect(publisher.check()).rejects.toMatchObject({ code: "contract-mismatch" });
});
