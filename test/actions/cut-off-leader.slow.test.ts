/** A provisioner whose broker has lost its peers must not tell an instance that accepted work needs no running. */
import { expect, onTestFinished, test } from "vitest";
import { handleWork } from "../../services/provisioner/actions/executors.ts";
import { streamSetup } from "../../shared/core/broker/streams/ensure.ts";
import { openJournal } from "../support/endpoints/journal.ts";
import { startSpace } from "../support/spaces/space.ts";
import { connectStoreObserver } from "../support/spaces/store-observer.ts";
import { until } from "../support/until.ts";

const UID = "u".repeat(26);
const EXECUTOR = { endpoint: "com.example.work", instanceId: "i".repeat(26), epoch: 1 };
const START = { op: "start", work: { owner: `u_${"a".repeat(26)}`, actor: "ada", uid: UID, id: "job", sourceSeq: 7 } };

test("work without a decision is done only if the leader that says so is in touch with its replicas", async () => {
  const space = await startSpace({ cluster: true, delivery: false });
  onTestFinished(() => space.stop());
  const { leader } = (await streamSetup(await space.store(), "EPF_main")).cluster;
  const own = space.brokers[Number(leader.slice(1))];
  const peers = space.brokers.filter((broker) => broker !== own);
  const { journal, close } = await openJournal({ state: space.state, url: own.url });
  const observer = await connectStoreObserver(space.state, own.url);
  space.defer(() => Promise.all([close(), observer.close()]));
  const answer = () =>
    handleWork(journal, EXECUTOR, START).then(
      ({ next }) => next,
      ({ message }) => message,
    );
  await expect.poll(answer).toBe("done");

  // By now the other two could have elected a leader, and stored the decision.
  for (const peer of peers) peer.freeze();
  await until("the peers are silent", async () =>
    (await streamSetup(observer.nc, "EPF_main")).cluster.replicas.every(({ active }) => active > 2.6e9),
  );
  expect(await answer()).not.toBe("done");

  for (const peer of peers) peer.thaw();
  await until("the answer is current again", async () => (await answer()) === "done");
});
