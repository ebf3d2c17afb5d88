/**
 * Inboxes that sleep and wake, with real daemons on one broker. Sleeping is off there, so the tests run the sweep
 * themselves. The daemon monitors the positions that they save.
 */
import { jetstream, jetstreamManager } from "@nats-io/jetstream";
import type { NatsConnection } from "@nats-io/transport-node";
import { afterAll, beforeAll, expect, test } from "vitest";
import { consumerLines } from "../../cli/backup/consumers.ts";
import { InboxMonitor } from "../../services/auth/inboxes/monitor.ts";
import { sweepInboxes } from "../../services/auth/inboxes/sweep.ts";
import { keepAwake } from "../../services/auth/inboxes/wake.ts";
import { signedIn } from "../../shared/local/signed-in.ts";
import { exchangeOnce } from "../../shared/local/sign-in/sign-in.ts";
import { consumerNames } from "../../shared/core/broker/consumers/list.ts";
import { bucketOf } from "../../shared/core/broker/storage/bucket.ts";
import { SimulatedCrash } from "../../shared/core/broker/storage/write.ts";
import { createConsumer, deleteConsumer } from "../../shared/core/broker/streams/ensure.ts";
import { nowSeconds } from "../../shared/core/keys/lifetimes.ts";
import { SleepingInbox, inboxKey } from "../../shared/identity/rows/inboxes.ts";
import { readDirectMessages } from "../../shared/messaging/client/inbox/dm-history.ts";
import { PendingAnswer } from "../../shared/messaging/contract/delivery-status-shapes.ts";
import { inboxConsumer, readInbox } from "../../shared/messaging/server/inbox-state.ts";
import type { Sent, Session } from "../../shared/sdk/index.ts";
import {
  expireTokens,
  inboxDeps,
  isAsleep,
  monitorOnce,
  readInboxRow,
  sleepWithoutConsumers,
} from "../support/identity/inboxes.ts";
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

/** The daemon may change the same consumer, so a step of this second monitor can fail. */
const sweep = async (settings = {}) => (await monitorOnce(store, settings)).filter((kind) => kind !== "failed");

const replicasOf = async (actor: Actor) => (await stateOf(actor, "dm"))?.config?.num_replicas;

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
  // Of the messages to an actor without an inbox, the SDK sends only replies.
  for (const text of ["private 1", "private 2"])
    await sender.dm(`${sender.me.principal.owner}.${name}`, text, { replyTo: "earlier" });
  const actor = await goOffline(await signIn(name));
  await sender.dm(actor.id, "own");
  await expireTokens(store, actor.uid);
  await sleepWithoutConsumers(store, actor);
  const row = SleepingInbox.parse(await readInboxRow(store, actor.uid));
  await records().update(inboxKey(actor.uid), () => ({ ...row, dm: { ...row.dm, next } }));

  const lines = await Array.fromAsync(consumerLines(store, "main"));
  expect(lines.find((line) => line.part === "dm" && line.name.endsWith(actor.uid))?.next).toBe(row.dm.startSeq);
  expect(await unreadOf(name)).toEqual(["own"]);
});

test.each([
  ["with one replica", "ada", () => sweep(), 1],
  ["without consumers", "eve", (actor) => sleepWithoutConsumers(store, actor), undefined],
])("an inbox sleeps %s, and its actor then gets exactly what it had not read", async (_, name, sleep, replicas) => {
  await sender.dm(sender.me.id, "before the actor existed");
  const first = await signIn(name);
  await first.join(name, { replay: false });
  await first.drain();
  const readPost = await sender.send(name, "read post");
  const readDm = await sender.dm(first.me.id, "read dm");
  const second = await signIn(name);
  expect(texts(await take(second, 2)).toSorted()).toEqual(["read dm", "read post"]);
  const ada = await goOffline(second);
  const early = await sender.dm(ada.id, "dm before sleep");

  await expireTokens(store, ada.uid);
  await sleep(ada);
  await expect.poll(() => replicasOf(ada)).toBe(replicas);

  const late = await sender.dm(ada.id, "dm in sleep");
  const post = await sender.send(name, "post in sleep");
  expect(late.audience.state).toBe("offline");
  await expect.poll(() => waitingFor(ada)).toEqual([2, 1]);
  const states = () => Promise.all([readPost, readDm, early, late, post].map(traced));
  const expected = [["confirmed"], ["confirmed"], ["waiting"], ["waiting"], ["waiting"]];
  expect(await states()).toEqual(expected);
  expect((await space.run("doctor")).out).toContain("No problems found");

  const third = await signIn(name);
  await expect.poll(() => replicasOf(ada), { timeout: 90_000 }).toBe(0);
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
  expect(await unreadOf(name)).toEqual([]);
  expect(await traced(readDm)).toEqual(["confirmed"]);
  expect((await space.run("doctor")).out).toContain("No problems found");
});

test("the consumers exist as soon as the exchange has answered, so a client without the SDK finds them", async () => {
  const actor = await idleActor("stock");
  await sleepWithoutConsumers(store, actor);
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
  expect(await isAsleep(store, busy.uid)).toBe(false);

  await sender.dm(busy.id, "not acknowledged");
  const consumer = await jetstream(store).consumers.get("DM_main", inboxConsumer("main", busy, "dm").name);
  const message = await consumer.next();
  await expireTokens(store, busy.uid);
  expect(await sweep()).toEqual(["in-use"]);
  await message?.ackAck();
  expect(await sweep()).toEqual(["slept"]);
});

test("a sign-in after the sweep has read the row keeps the inbox awake", async () => {
  const actor = await idleActor("racer");
  const deps = inboxDeps(store);
  const monitor = new InboxMonitor(deps);
  await monitor.refresh();
  await exchangeOnce({ state: space.state, space: "main" }, "racer");
  await sweepInboxes(deps, monitor);
  expect(await readInboxRow(store, actor.uid)).not.toHaveProperty("isIdle");
});

const crashPoints = (writes: number) =>
  Array.from({ length: writes }, (_, n) => ["before", "after"].map((when) => ({ at: n + 1, when }))).flat();

test.each(crashPoints(5))("a crash $when write $at of waking loses and repeats nothing", async (crashAt) => {
  const name = `wake_${crashAt.when}_${crashAt.at}`;
  const actor = await idleActor(name);
  await sleepWithoutConsumers(store, actor);
  await sender.dm(actor.id, "unread");
  await expect(keepAwake(inboxDeps(store, crashAt), actor, nowSeconds() + 900)).rejects.toThrow(SimulatedCrash);
  expect(await unreadOf(name)).toEqual(["unread"]);
});

test("the auth service repairs a deletion that a frozen process makes after the wake-up", async () => {
  const actor = await idleActor("waiter");
  await sleepWithoutConsumers(store, actor);
  await exchangeOnce({ state: space.state, space: "main" }, "waiter");
  await deleteConsumer(store, "DM_main", inboxConsumer("main", actor, "dm").name);
  await sender.dm(actor.id, "unread");
  await expect.poll(() => consumersOf(actor), { timeout: 90_000 }).toHaveLength(2);
  expect(await unreadOf("waiter")).toEqual(["unread"]);
});

test.each([
  ["earlier", 1],
  ["later", 1_000_000],
])("a consumer that a frozen process creates at an %s position is replaced", async (name, next) => {
  const actor = await idleActor(name);
  await sleepWithoutConsumers(store, actor);
  await sender.dm(actor.id, "unread");
  await createConsumer(store, inboxConsumer("main", actor, "dm", next));
  expect(await unreadOf(name)).toEqual(["unread"]);
});

test("with sleeping turned off, no inbox falls asleep", async () => {
  await idleActor("idle");
  expect(await sweep({ idleSeconds: 0 })).toEqual([]);
  expect(await sweep()).toEqual(["slept"]);
});

test("the replicas of inboxes cannot be set on one broker", async () => {
  const { err } = await space.run("space", "inboxes", "--replicas", "1");
  expect(err).toContain("has one replica of everything");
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
  await sweep();
  expect(await consumersOf(actor)).toEqual([]);
});

test("after a lost stream was replaced, a sleeping inbox gets its messages from the start", async () => {
  const actor = await idleActor("survivor");
  await sleepWithoutConsumers(store, actor);
  const { streams } = await jetstreamManager(store);
  const { config } = await streams.info("DM_main");
  await streams.delete("DM_main");
  await streams.add(config);
  await sender.dm(actor.id, "first of the new stream");
  expect(await unreadOf("survivor")).toEqual(["first of the new stream"]);
});
