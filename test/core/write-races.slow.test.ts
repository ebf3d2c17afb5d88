/** Two writes race for one subject on a cluster, and the first cannot be read yet because it is being replicated. */
import type { NatsConnection } from "@nats-io/transport-node";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { publishArtifacts } from "../../services/provisioner/endpoints/artifacts.ts";
import { leaderLast } from "../../shared/core/broker/storage/reads.ts";
import { createWriter, putMessage, unlessConflict } from "../../shared/core/broker/storage/write.ts";
import { streamInfo } from "../../shared/core/broker/streams/ensure.ts";
import { spaceNames } from "../../shared/core/contract/names.ts";
import { type TestSpace, startSpace } from "../support/spaces/space.ts";
import { connectStoreObserver } from "../support/spaces/store-observer.ts";

const ACL = "KV_cotal_acl_main";
const REPLICATION_DELAY_MS = 300;

let space: TestSpace;
let store: NatsConnection;

beforeAll(async () => {
  space = await startSpace({ cluster: true, delivery: false });
  store = await space.store();
});
afterAll(() => space?.stop());

/** Freezes the stream's followers, and returns a connection to its leader, which cannot store a write until `thaw`. */
async function freezeFollowers(stream: string) {
  const { cluster } = await streamInfo(store, stream);
  const leader = space.brokers.find((_, index) => cluster.leader === `n${index}`);
  const { nc, close } = await connectStoreObserver(space.state, leader.url);
  onTestFinished(close);
  const followers = space.brokers.filter((broker) => broker !== leader);
  const thaw = () => followers.forEach((broker) => broker.thaw());
  onTestFinished(thaw);
  for (const broker of followers) broker.freeze();
  return { nc, thaw };
}

test.for([
  { kind: "create", key: "new", exists: false },
  { kind: "compare-and-set", key: "old", exists: true },
])("the loser of a $kind reads what the winner wrote", async ({ key, exists }) => {
  const subject = `$KV.cotal_acl_main.${key}`;
  const lastSeq = exists ? await createWriter({ nc: store }).create(ACL, subject, Buffer.from("earlier")) : 0;
  const { nc, thaw } = await freezeFollowers(ACL);
  const writeAndRead = async (text: string) => {
    const seq = await unlessConflict(putMessage(createWriter({ nc }), ACL, subject, Buffer.from(text), lastSeq));
    const stored = await leaderLast(nc, ACL, subject);
    return { hasWon: seq !== undefined, read: stored && Buffer.from(stored.data).toString() };
  };

  setTimeout(thaw, REPLICATION_DELAY_MS);
  expect(await Promise.all([writeAndRead("first"), writeAndRead("second")])).toEqual([
    { hasWon: true, read: "first" },
    { hasWon: false, read: "first" },
  ]);
});

test("instances that register the same contract at once all succeed", async () => {
  const names = spaceNames("main");
  const artifact = { digest: `sha256:${"ab".repeat(32)}`, text: "{}" };
  const { nc, thaw } = await freezeFollowers(names.epc);
  const publish = () => publishArtifacts({ space: "main", names, store: nc, writer: createWriter({ nc }) }, [artifact]);

  setTimeout(thaw, REPLICATION_DELAY_MS);
  const added = await Promise.all([publish(), publish(), publish()]);
  expect(added.toSorted((a, b) => a - b)).toEqual([0, 0, 1]);
});
