/**
 * Inboxes that sleep and wake, with real daemons on one broker. Sleeping is off there, so the tests run the sweep
 * themselves. The daemon's own sweep deletes only consumers at a wrong position.
 */
import { jetstream, jetstreamManager } from "@nats-io/jetstream";
import type { NatsConnection } from "@nats-io/transport-node";
import { afterAll, beforeAll, expect, test } from "vitest";
import { consumerLines } from "../../cli/backup/consumers.ts";
import { putToSleep } from "../../services/auth/inboxes/sleep.ts";
import { sweepInboxes } from "../../services/auth/inboxes/sweep.ts";
import { keepAwake } from "../../services/auth/inboxes/wake.ts";
import { signedIn } from "../../shared/local/signed-in.ts";
import { exchangeOnce } from "../../shared/local/sign-in/sign-in.ts";
import { consumerNames } from "../../shared/core/broker/consumers/list.ts";
import { bucketOf } from "../../shared/core/broker/storage/bucket.ts";
import { SimulatedCrash } from "../../shared/core/broker/storage/write.ts";
import { createConsumer, deleteConsumer } from "../../shared/core/broker/streams/ensure.ts";
import { nowSeconds } from "../../shared/core/keys/lifetimes.ts";
import { InboxRow, SleepingInbox, inboxKey } from "../../shared/identity/rows/inboxes.ts";
import { readDirectMessages } from "../../shared/messaging/client/inbox/dm-history.ts";
import { PendingAnswer } from "../../shared/messaging/contract/delivery-status-shapes.ts";
import { inboxConsumer, readInbox } from "../../shared/messaging/server/inbox-state.ts";
import type { Sent, Session } from "../../shared/sdk/index.ts";
import { expireTokens, isAsleep, readInboxRow, sweepDeps } from "../support/identity/inboxes.ts";
import { withDaemons } from "../support/programs/cli.ts";
import { type LocalSpace, startLocalSpace } from "../support/spaces/local-space.ts";
import { take, texts } from "../support/spaces/sessions.ts";
import { until } from "../support/until.ts";

let space: LocalSpace;
let store: NatsConnection;
let sender: Session;

const signIn = (actor: string) =>
  space.sessions.own({ credentials: signedIn({ actor, state: space.state }), limits: { pullExpiresMs: 200 } });
const records = () => bucketOf({ store, space: "main" }, "records");

beforeAll(async () => {
  space = await startLocalSpace(withDaemons());
  store = await space.store();
  sender = await signIn("sender");
});
afterAll(() => space?.stop());

type Actor = Session["me"];
const stateOf = (actor: Actor, part: "dm" | "dlv") => readInbox({ store, space: "main" }, actor, part);

async function consumersOf({ uid }: Actor): Promise<string[]> {
  const names = [
    ...(await Array.fromAsync(consumerNames(store, "DM_main"))),
    ...(await Array.fromAsync(consumerNames(store, "DLV_main"))),
  ];
  return names.filter((name) => name.endsWith(uid));
}

async function goOffline(session: Session): Promise<Actor> {
  await session.drain();
  for (const part of ["dm", "dlv"] as const)
    await until("no pull waits", async () => (await stateOf(session.me, part))?.openPulls === 0);
  return session.me;
}

/** An actor that has read one direct message, and is offline with no valid token. */
async function idleActor(name: string): Promise<Actor> {
  const session = await signIn(name);
  await sender.dm(session.me.id, "read");
  await take(session, 1);
  const actor = await goOffline(session);
  await expireTokens(store, actor.uid);
  return actor;
}

async function sweep(settings = {}): Promise<string[]> {
  const deps = { ...sweepDeps(store), ...settings };
  await sweepInboxes(deps);
  return deps.events.map(({ kind }) => kind);
}

/** Signs in, and returns what arrives before a message that is sent afterwards. */
async function unreadOf(name: string): Promise<string[]> {
  const session = await signIn(name);
  await sender.dm(session.me.id, "end");
  const items: string[] = [];
  for await (const item of session.inbox({ autoAck: true })) {
    if (item.text === "end") {
      item.ack();
      break;
    }
    items.push(item.text);
  }
  await goOffline(session);
  return items;
}

async function traced(sent: Sent): Promise<string[]> {
  const [found] = (await sender.proof.trace(sent)).found;
  const recipients = found?.kind === "dm" ? found.recipients : found?.kind === "chat" && found.recipients.list;
  return (recipients || []).map(({ state }) => state);
}

async function waitingFor({ principal }: Actor): Promise<unknown[]> {
  const answer = PendingAnswer.parse(await space.call("pending", { of: principal }, { endpoint: "delivery" }));
  return answer.members[0]?.tiers.map((tier) => tier.state === "known" && tier.waiting) ?? [];
}

test.each([1, 2])("a stored position of %i does not expose messages from before the inbox began", async (next) => {
  const name = `reused${next}`;
  for (const text of ["private 1", "private 2"]) await sender.dm(`${sender.me.principal.owner}.${name}`, text);
  const actor = await goOffline(await signIn(name));
  await sender.dm(actor.id, "own");
  await expireTokens(store, actor.uid);
  expect(await sweep()).toEqual(["slept"]);
  const row = SleepingInbox.parse(await readInboxRow(store, actor.uid));
  await records().update(inboxKey(actor.uid), () => ({ ...row, dm: { ...row.dm, next } }));

  const lines = await Array.fromAsync(consumerLines(store, "main"));
  expect(lines.find((line) => line.part === "dm" && line.name.endsWith(actor.uid))?.next).toBe(row.dm.startSeq);
  expect(await unreadOf(name)).toEqual(["own"]);
});

test("an inbox sleeps without consumers, and its actor then gets exactly what it had not read", async () => {
  await sender.dm(sender.me.id, "before the actor existed");
  const first = await signIn("ada");
  await first.join("news", { replay: false });
  await first.drain();
  const readPost = await sender.send("news", "read post");
  const readDm = await sender.dm(first.me.id, "read dm");
  const second = await signIn("ada");
  expect(texts(await take(second, 2)).toSorted()).toEqual(["read dm", "read post"]);
  const ada = await goOffline(second);
  const early = await sender.dm(ada.id, "dm before sleep");

  await expireTokens(store, ada.uid);
  expect(await sweep()).toEqual(["slept"]);
  expect(await consumersOf(ada)).toEqual([]);

  const late = await sender.dm(ada.id, "dm in sleep");
  const post = await sender.send("news", "post in sleep");
  expect(late.audience.state).toBe("offline");
  await expect.poll(() => waitingFor(ada)).toEqual([2, 1]);
  const states = () => Promise.all([readPost, readDm, early, late, post].map(traced));
  const expected = [["confirmed"], ["confirmed"], ["waiting"], ["waiting"], ["waiting"]];
  expect(await states()).toEqual(expected);
  expect((await space.run("doctor")).out).toContain("No problems found");

  const third = await signIn("ada");
  expect(await consumersOf(ada)).toHaveLength(2);
  expect(await states()).toEqual(expected);
  const history = await readDirectMessages(third);
  expect(texts(history.messages)).toEqual(["read dm", "dm before sleep", "dm in sleep"]);
  const unread = await take(third, 3);
  expect(texts(unread).toSorted()).toEqual(["dm before sleep", "dm in sleep", "post in sleep"]);
  expect(unread.map(({ deliveries }) => deliveries)).toEqual([1, 1, 1]);
  await goOffline(third);
  expect(await waitingFor(ada)).toEqual([0, 0]);

  // A second sleep keeps where the inbox began.
  await expireTokens(store, ada.uid);
  expect(await sweep()).toEqual(["slept"]);
  expect(await unreadOf("ada")).toEqual([]);
  expect(await traced(readDm)).toEqual(["confirmed"]);
  expect((await space.run("doctor")).out).toContain("No problems found");
});

test("the consumers exist as soon as the exchange has answered, so a client without the SDK finds them", async () => {
  const actor = await idleActor("stock");
  await sweep();
  await sender.dm(actor.id, "unread");
  const { expiresAt } = await exchangeOnce({ state: space.state, space: "main" }, "stock");

  const consumer = await jetstream(store).consumers.get("DM_main", inboxConsumer("main", actor, "dm").name);
  const message = await consumer.next();
  expect(message?.string()).toContain("unread");
  await message?.ackAck();
  expect(await readInboxRow(store, actor.uid)).toMatchObject({ state: "awake", usableUntil: expiresAt + 60 });
});

test("an inbox stays awake while a token is valid, and while a message is unacknowledged", async () => {
  const session = await signIn("busy");
  const busy = await goOffline(session);
  await sweep();
  await sweep();
  expect((await readInboxRow(store, busy.uid))?.usableUntil).toBeGreaterThanOrEqual(nowSeconds() + 900);
  expect(await consumersOf(busy)).toHaveLength(2);

  await sender.dm(busy.id, "not acknowledged");
  const consumer = await jetstream(store).consumers.get("DM_main", inboxConsumer("main", busy, "dm").name);
  const message = await consumer.next();
  await expireTokens(store, busy.uid);
  expect(await sweep()).toEqual(["in-use"]);
  await message?.ackAck();
  expect(await sweep()).toEqual(["slept"]);
});

test("a sign-in between reading the positions and storing them keeps the inbox awake", async () => {
  const actor = await idleActor("racer");
  const deps = sweepDeps(store);
  const cleaner = async (...args) => {
    await exchangeOnce({ state: space.state, space: "main" }, "racer");
    return deps.cleaner(...args);
  };
  await sweepInboxes({ ...deps, cleaner });
  expect(await consumersOf(actor)).toHaveLength(2);
  expect(await readInboxRow(store, actor.uid)).toMatchObject({ state: "awake" });
});

/** As if the credential of the interrupted deletion had expired. */
const endDeletion = ({ uid }: Actor) =>
  records().update(inboxKey(uid), (stored) => ({ ...InboxRow.parse(stored), deletableUntil: 0 }));

const crashPoints = (writes: number) =>
  Array.from({ length: writes }, (_, n) => ["before", "after"].map((when) => ({ at: n + 1, when }))).flat();

test.each(crashPoints(4))("a crash $when write $at of falling asleep loses and repeats nothing", async (crashAt) => {
  const name = `sleep_${crashAt.when}_${crashAt.at}`;
  const actor = await idleActor(name);
  await sender.dm(actor.id, "unread");
  const row = await records().require(inboxKey(actor.uid), InboxRow);
  await expect(putToSleep(sweepDeps(store, crashAt), actor, row)).rejects.toThrow(SimulatedCrash);
  expect(await waitingFor(actor)).toEqual([1, 0]);
  await endDeletion(actor);
  expect(await unreadOf(name)).toEqual(["unread"]);
});

test.each(crashPoints(3))("a crash $when write $at of waking loses and repeats nothing", async (crashAt) => {
  const name = `wake_${crashAt.when}_${crashAt.at}`;
  const actor = await idleActor(name);
  await sweep();
  await sender.dm(actor.id, "unread");
  await expect(keepAwake(sweepDeps(store, crashAt), actor, nowSeconds() + 900)).rejects.toThrow(SimulatedCrash);
  expect(await unreadOf(name)).toEqual(["unread"]);
});

test("a sweep leaves the consumers of a wake-up that is in progress", async () => {
  const actor = await idleActor("waking");
  await sweep();
  await expect(keepAwake(sweepDeps(store, { at: 3, when: "before" }), actor, 1)).rejects.toThrow(SimulatedCrash);
  expect(await sweep()).toEqual([]);
  expect(await consumersOf(actor)).toHaveLength(2);
});

test("a sign-in waits until an interrupted deletion can no longer happen", async () => {
  const actor = await idleActor("waiter");
  const row = await records().require(inboxKey(actor.uid), InboxRow);
  await expect(putToSleep(sweepDeps(store, { at: 2, when: "before" }), actor, row)).rejects.toThrow(SimulatedCrash);
  const { deletableUntil } = await readInboxRow(store, actor.uid);
  // The successor finishes the deletion, but the first process may only be frozen.
  expect(await sweep()).toEqual(["leftovers-removed"]);
  expect(await readInboxRow(store, actor.uid)).toMatchObject({ state: "asleep", deletableUntil });

  await records().update(inboxKey(actor.uid), (stored) => ({ ...stored, deletableUntil: nowSeconds() - 8 }));
  const notBefore = (await readInboxRow(store, actor.uid)).deletableUntil + 10;
  await exchangeOnce({ state: space.state, space: "main" }, "waiter");
  expect(nowSeconds()).toBeGreaterThanOrEqual(notBefore);
  expect(await consumersOf(actor)).toHaveLength(2);
});

test.each([
  ["earlier", 1],
  ["later", 1_000_000],
])("a consumer that a frozen process creates at an %s position is replaced", async (name, next) => {
  const actor = await idleActor(name);
  await sweep();
  await sender.dm(actor.id, "unread");
  await createConsumer(store, inboxConsumer("main", actor, "dm", next));

  const unread = unreadOf(name);
  await until("the wake-up has tried", async () => (await consumersOf(actor)).length === 2);
  await sweep();
  expect(await unread).toEqual(["unread"]);
});

test("with sleeping turned off, the auth service still replaces a consumer at a wrong position", async () => {
  const actor = await idleActor("blocked");
  await sweep();
  await sender.dm(actor.id, "unread");
  await createConsumer(store, inboxConsumer("main", actor, "dm", 1));
  await until("the daemon has deleted it", async () => (await consumersOf(actor)).length === 0, 70_000);
  expect(await unreadOf("blocked")).toEqual(["unread"]);
});

test("with sleeping turned off, a sweep deletes no consumer that is at the right position", async () => {
  const interrupted = await idleActor("interrupted");
  const row = await records().require(inboxKey(interrupted.uid), InboxRow);
  const crashing = sweepDeps(store, { at: 2, when: "before" });
  await expect(putToSleep(crashing, interrupted, row)).rejects.toThrow(SimulatedCrash);
  await idleActor("idle");
  expect(await sweep({ idleSeconds: 0 })).toEqual([]);
  expect((await sweep()).toSorted()).toEqual(["leftovers-removed", "slept"]);
});

test("doctor still reports the missing consumer of an inbox that is awake", async () => {
  const actor = await idleActor("damaged");
  await deleteConsumer(store, "DLV_main", inboxConsumer("main", actor, "dlv").name);
  expect(await sweep()).toEqual(["missing-consumer"]);
  expect(await isAsleep(store, actor.uid)).toBe(false);
  expect((await space.run("doctor")).out).toContain(`has no dlv_${actor.principal.owner}-damaged`);
  await space.json("actor", "revoke", "damaged");
});

test("retiring a sleeping actor removes its row, and a consumer that is created afterwards", async () => {
  const actor = await idleActor("retired");
  await sweep();
  await space.json("actor", "revoke", "retired");
  await expect.poll(() => readInboxRow(store, actor.uid)).toBeUndefined();
  await createConsumer(store, inboxConsumer("main", actor, "dm"));
  expect(await sweep()).toEqual(["removed"]);
  expect(await consumersOf(actor)).toEqual([]);
});

test("in a static space, an actor that is not a managed agent never sleeps", async () => {
  const actor = await goOffline(await signIn("minted"));
  await sweepInboxes({ ...sweepDeps(store), isStatic: true });
  expect(await readInboxRow(store, actor.uid)).toBeUndefined();
  await sweep();
  expect(await readInboxRow(store, actor.uid)).toMatchObject({ state: "awake" });
});

test("after a lost stream was replaced, a sleeping inbox gets its messages from the start", async () => {
  const actor = await idleActor("survivor");
  await sweep();
  const { streams } = await jetstreamManager(store);
  const { config } = await streams.info("DM_main");
  await streams.delete("DM_main");
  await streams.add(config);
  await sender.dm(actor.id, "first of the new stream");
  expect(await unreadOf("survivor")).toEqual(["first of the new stream"]);
});
