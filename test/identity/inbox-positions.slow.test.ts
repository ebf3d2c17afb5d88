/** Saved positions of consumers with one replica, on one broker without an auth service. The tests run the monitor. */
import { jetstream, jetstreamManager } from "@nats-io/jetstream";
import { afterAll, beforeAll, expect, test } from "vitest";
import { checkConsumer } from "../../services/auth/inboxes/check-consumer.ts";
import { InboxMonitor } from "../../services/auth/inboxes/monitor.ts";
import { recreate } from "../../services/auth/inboxes/recreate.ts";
import { unsavedPositions } from "../../services/provisioner/check/inbox-positions.ts";
import { durableState } from "../../shared/core/broker/consumers/durable-state.ts";
import { bucketOf } from "../../shared/core/broker/storage/bucket.ts";
import { pendingRewindKey } from "../../shared/core/broker/storage/rollback.ts";
import { SimulatedCrash, createWriter } from "../../shared/core/broker/storage/write.ts";
import { createConsumer, deleteConsumer } from "../../shared/core/broker/streams/ensure.ts";
import { positionKey } from "../../shared/identity/rows/inboxes.ts";
import { ledgerKey } from "../../shared/identity/rows/ledger.ts";
import { inboxConsumer, readInbox } from "../../shared/messaging/server/inbox-state.ts";
import { removeLifecycleResources } from "../../shared/messaging/server/lifecycle-cleanup.ts";
import { ensureLifecycleDurables } from "../../shared/messaging/server/lifecycle-durables.ts";
import { inboxDeps, monitorOnce, readInboxRow, savedPosition, setInboxReplicas } from "../support/identity/inboxes.ts";
import { startSpace } from "../support/spaces/space.ts";

let space;
let store;
let count = 0;

const bucket = (name) => bucketOf({ store, space: "main" }, name);

beforeAll(async () => {
  space = await startSpace({ delivery: false });
  store = await space.store();
  await setInboxReplicas(store, 1);
});
afterAll(() => space?.stop());

/** An inbox whose name had an earlier actor. It has got the messages a to d, and has acknowledged those in `acked`. */
async function usedInbox(acked: string) {
  const actor = `actor${(count += 1)}`;
  const owner = { space: "main", principal: { owner: "local", actor }, uid: actor.padEnd(26, "x") };
  const { name } = inboxConsumer("main", owner, "dm");
  const send = async (text) => (await jetstream(store).publish(`cotal.main.inst.local.${actor}.local.bob`, text)).seq;
  const read = async (shouldAck = (_text) => true) => {
    const consumer = await jetstream(store).consumers.get("DM_main", name);
    let texts = "";
    for (let left = (await consumer.info()).num_pending; left > 0; left -= 1) {
      const message = await consumer.next();
      texts += message.string();
      if (shouldAck(message.string())) await message.ackAck();
    }
    return texts;
  };
  await send("!");
  await ensureLifecycleDurables(store, createWriter({ nc: store }), owner);
  await bucket("acl").tryCreate(ledgerKey.acl(owner.principal, owner.uid), {});
  for (const text of "abcd") await send(text);
  await read((text) => acked.includes(text));
  const state = () => durableState(store, "DM_main", name);
  return { owner, name, send, read, state, lose: () => deleteConsumer(store, "DM_main", name) };
}

async function monitorDeps(crashAt?) {
  const deps = inboxDeps(store, crashAt);
  const monitor = new InboxMonitor(deps);
  await monitor.refresh();
  return { ...deps, positions: monitor.positions };
}

const crashPoints = (writes: number) =>
  Array.from({ length: writes }, (_, n) => ["before", "after"].map((when) => ({ at: n + 1, when }))).flat();

test.each([
  ["abcd", "e"],
  ["abd", "cde"],
  ["bcd", "abcde"],
  ["", "abcde"],
])("W8.05 with %j acknowledged, a lost consumer continues with %j", async (acked, again) => {
  const inbox = await usedInbox(acked);
  const { startSeq, createdAt } = await inbox.state();
  expect(await monitorOnce(store)).toEqual([]);
  await inbox.lose();
  await inbox.send("e");
  await expect(readInbox({ store, space: "main" }, inbox.owner, "dm")).rejects.toMatchObject({ code: "unavailable" });

  expect(await monitorOnce(store)).toEqual(["recreated"]);
  expect(await inbox.state()).toMatchObject({ startSeq, createdAt, config: { num_replicas: 1 } });
  expect(await inbox.read()).toBe(again);
});

test.each(crashPoints(2))("a crash $when write $at of reducing the replicas leaves no consumer unsaved", async (at) => {
  const { owner, state } = await usedInbox("abcd");
  const check = { owner, part: "dm", wantsOneReplica: true, stream: { lastSeq: 0, atMs: 0, isComplete: true } };
  await expect(checkConsumer(await monitorDeps(at), check)).rejects.toThrow(SimulatedCrash);
  const isReduced = (await state()).config.num_replicas === 1;
  expect(isReduced && (await savedPosition(store, owner)) === undefined).toBe(false);
  await monitorOnce(store);
  expect((await state()).config.num_replicas).toBe(1);
});

test.each(crashPoints(3))("a crash $when write $at of recreating loses nothing", async (at) => {
  const { owner, send, read } = await usedInbox("abcd");
  await monitorOnce(store);
  await send("e");
  const saved = await savedPosition(store, owner);
  const recreating = recreate(await monitorDeps(at), { owner, part: "dm" }, saved, { exists: true });
  await expect(recreating).rejects.toThrow(SimulatedCrash);
  await monitorOnce(store);
  expect(await read()).toBe("e");
});

test("a late ack for the lost consumer does not make the new one skip earlier messages", async () => {
  const inbox = await usedInbox("a");
  const { deliveredSeq } = await inbox.state();
  await monitorOnce(store);
  await inbox.lose();
  await monitorOnce(store);
  store.publish(`$JS.ACK.DM_main.${inbox.name}.1.${deliveredSeq}.4.1.0`, "+ACK");
  await monitorOnce(store);
  expect(await inbox.read()).toBe("bcd");
});

test("a consumer that has lost its state is moved forward, unless the provisioner has moved it back", async () => {
  const [wiped, rewound] = [await usedInbox("abcd"), await usedInbox("abcd")];
  await monitorOnce(store);
  for (const { owner, lose, send } of [wiped, rewound]) {
    await lose();
    await createConsumer(store, inboxConsumer("main", owner, "dm", (await savedPosition(store, owner)).startSeq));
    await send("e");
  }
  const revision = await bucket("leases").tryCreate(pendingRewindKey(rewound.name), {});
  await bucket("leases").delete(pendingRewindKey(rewound.name), { ifRevision: revision });
  expect(await monitorOnce(store)).toEqual(["recreated"]);
  expect([await wiped.read(), await rewound.read()]).toEqual(["e", "abcde"]);
});

test("messages that reuse the sequences lost in a power cut are not skipped", async () => {
  const { owner, send, read, lose } = await usedInbox("abcd");
  await monitorOnce(store);
  await bucket("records").update(positionKey(owner, "dm"), (saved) => ({ ...saved, next: saved.next + 2 }));
  await lose();
  for (const text of "efg") await send(text);
  await monitorOnce(store);
  expect(await read()).toBe("efg");
});

test("an idle inbox's position follows the stream, but stops at its own unread message", async () => {
  const [idle, waiting] = [await usedInbox("abcd"), await usedInbox("abcd")];
  await monitorOnce(store);
  const other = "cotal.main.inst.local.other.local.bob";
  store.publish(other, "x");
  const unreadSeq = await waiting.send("e");
  for (let n = 0; n < 5100; n += 1) store.publish(other, "x");
  const { seq } = await jetstream(store).publish(other, "x");
  expect([...(await monitorOnce(store)), ...(await monitorOnce(store))]).toEqual([]);
  expect((await savedPosition(store, idle.owner)).next).toBe(seq + 1);
  expect((await savedPosition(store, waiting.owner)).next).toBe(unreadSeq);
});

test("a retired actor's consumer is not created again, even by a monitor that was frozen", async () => {
  const { owner, state } = await usedInbox("abcd");
  await monitorOnce(store);
  const [frozen, saved] = [await monitorDeps(), await savedPosition(store, owner)];
  await removeLifecycleResources(store, store, createWriter({ nc: store }), owner);
  expect(await readInbox({ store, space: "main" }, owner, "dm")).toBeUndefined();
  expect(await monitorOnce(store)).toEqual([]);
  await recreate(frozen, { owner, part: "dm" }, saved, { exists: false });
  expect([await state(), await savedPosition(store, owner)]).toEqual([undefined, undefined]);

  await createConsumer(store, inboxConsumer("main", owner, "dm"));
  expect(await monitorOnce(store)).toEqual(["removed"]);
  expect(await state()).toBeUndefined();
});

test("doctor reports a position that is not being saved", async () => {
  const inbox = await usedInbox("abcd");
  await monitorOnce(store);
  await inbox.send("e");
  await inbox.read();
  const context = { store, space: "main", settings: { replicas: 3 } };
  const findingsIn = async (ms) => unsavedPositions(context, [await inbox.state()], Date.now() + ms);
  expect(await findingsIn(0)).toEqual([]);
  expect(await findingsIn(120_000)).toMatchObject([{ message: expect.stringContaining(inbox.name) }]);
  await monitorOnce(store);
  expect(await findingsIn(120_000)).toEqual([]);
});

test("doctor reports an inbox that keeps getting acks while no position is saved", async () => {
  const inbox = await usedInbox("abcd");
  await monitorOnce(store);
  await inbox.send("e");
  await inbox.read();
  const context = { store, space: "main", settings: { replicas: 3 } };
  const justAcked = (at) => inbox.state().then((state) => unsavedPositions(context, [{ ...state, settledAt: at }], at));
  expect(await justAcked(Date.now())).toEqual([]);
  expect(await justAcked(Date.now() + 120_000)).toMatchObject([{ message: expect.stringContaining(inbox.name) }]);
});

test("a consumer that has its replicas back still survives a late deletion", async () => {
  const inbox = await usedInbox("abcd");
  await monitorOnce(store);
  await setInboxReplicas(store, 3);
  await monitorOnce(store);
  await monitorOnce(store);
  expect(await savedPosition(store, inbox.owner)).toMatchObject({ isSingle: false });
  await inbox.lose();
  await inbox.send("e");
  await monitorOnce(store);
  expect((await inbox.state()).config.num_replicas).toBe(0);
  expect(await inbox.read()).toBe("e");
  await setInboxReplicas(store, 1);
});

test("in a static space, an actor that is not a managed agent never sleeps", async () => {
  const { uid } = (await space.sessions.minted({ actor: "minted" })).me;
  await monitorOnce(store, { isStatic: true });
  expect(await readInboxRow(store, uid)).toBeUndefined();
  await monitorOnce(store);
  expect(await readInboxRow(store, uid)).toMatchObject({ state: "awake" });
});

test("after a lost stream was replaced, an inbox gets its messages from the start", async () => {
  const inbox = await usedInbox("abcd");
  await monitorOnce(store);
  const { streams } = await jetstreamManager(store);
  const { config } = await streams.info("DM_main");
  await streams.delete("DM_main");
  await streams.add(config);
  await inbox.send("e");
  await monitorOnce(store);
  expect(await inbox.read()).toBe("e");
});
