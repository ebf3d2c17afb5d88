/** Durable channels through the SDK: joining, offline copies, deduplication and leaving (§4, §7, §8). */
import type { NatsConnection } from "@nats-io/transport-node";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import type { InboxItem } from "../../shared/sdk/index.ts";
import { spaceSubjects } from "../../shared/core/contract/subjects.ts";
import { historyLimits } from "../../shared/core/broker/streams/limits.ts";
import { metricsOf } from "../support/spaces/daemon-process.ts";
import { createProber } from "../support/broker/probe.ts";
import { failure } from "../support/refusal.ts";
import { type TestSession, take, texts } from "../support/spaces/sessions.ts";
import { backstopOf, copiesOf, markerOf, rowsOf } from "../support/messaging/stored-copies.ts";
import { until } from "../support/until.ts";
import { LONG_TIMEOUT } from "../support/broker/request-timeout.ts";
import { waitingPulls } from "../support/broker/raw-jetstream.ts";
import { dlvDurable } from "../../shared/core/contract/names.ts";
import { type TestSpace, startSpace } from "../support/spaces/space.ts";

let space: TestSpace;
let store: NatsConnection;

beforeAll(async () => {
  space = await startSpace();
  store = await space.store();
});
afterAll(() => space.stop());

const passed = (seq: number) =>
  until("the fan-out has passed it", async () => ((await markerOf(store))?.sequence ?? 0) >= seq);
const again = async (credential: { readonly text: string }): Promise<TestSession> =>
  space.sessions.own({ credentials: { kind: "static", text: credential.text } });
const all = { subscribe: [">"], publish: [">"] };
let speaking: Promise<TestSession> | undefined;
const speaker = () => (speaking ??= space.sessions.minted({ actor: "speaker", ...all }));
const settled = (who: TestSession) =>
  until("every copy is acknowledged", async () => {
    const { waiting, unacknowledged } = await backstopOf(store, who.me);
    return waiting === 0 && unacknowledged === 0;
  });
const chat = (items: readonly InboxItem[]) => items.filter(({ kind }) => kind === "chat");

describe("W4.04 a durable channel", () => {
  test("W7.13 an offline member gets missed posts once, in order", async () => {
    const credential = await space.mint({ actor: "away", ...all });
    const from = await speaker();
    const first = await again(credential);
    expect(await first.join("d1")).toMatchObject({ state: "joined durable", class: "durable" });
    await passed((await from.send("d1", "while here")).seq);
    expect(texts(await take(first, 1))).toEqual(["while here"]);
    await settled(first);
    await first.close();
    for (const words of ["one", "two", "three"]) await passed((await from.send("d1", words)).seq);
    const second = await again(credential);
    await second.join("d1", { replay: false });
    expect(texts(await take(second, 3))).toEqual(["one", "two", "three"]);
    await settled(second);
    expect(texts(chat(await second.history("d1")))).toHaveLength(4);
    await second.close();
  });

  test("W8.10 W4.09 one message on three paths is shown once, and its copy is acknowledged after it was handled", async () => {
    const from = await speaker();
    const to = await space.sessions.minted({ actor: "thrice", ...all });
    await to.join("d2");
    const inbox = to.inbox();
    const sent = await from.send("d2", "once");
    await passed(sent.seq);
    const item = await inbox.next();
    expect(item.value?.text).toBe("once");
    await until("its copy is delivered too", async () => (await backstopOf(store, to.me)).waiting === 0);
    // No copy may be acknowledged before it is handled.
    await new Promise((resolve) => setTimeout(resolve, 200));
    expect((await backstopOf(store, to.me)).unacknowledged).toBe(1);
    item.value?.ack();
    await settled(to);
    await inbox.return?.();
    await to.close();
  });

  test("W4.04 redelivers a post after its handler fails", async () => {
    const from = await speaker();
    const to = await space.sessions.minted({ actor: "failing", ...all });
    await to.join("d3");
    let seen = 0;
    const handling = to.onItem(() => {
      seen += 1;
      if (seen === 1) throw new Error("not now");
    });
    await passed((await from.send("d3", "twice")).seq);
    await until("it came again", () => seen === 2);
    await settled(to);
    expect(seen).toBe(2);
    await handling.stop();
    await to.close();
  });

  test("W7.12 after a leave nothing new comes; what was stored before it does", async () => {
    const credential = await space.mint({ actor: "leaving", ...all });
    const from = await speaker();
    const first = await again(credential);
    await first.join("d4");
    await passed((await from.send("d4", "before")).seq);
    expect(await first.leave("d4")).toBe(true);
    await passed((await from.send("d4", "after")).seq);
    await first.close();
    const second = await again(credential);
    await second.join("d4.other");
    await passed((await from.send("d4.other", "elsewhere")).seq);
    expect(texts(await take(second, 2)).toSorted()).toEqual(["before", "elsewhere"]);
    await settled(second);
    expect((await rowsOf(store, second.me)).map(({ pattern, state }) => [pattern, state])).toEqual([
      ["d4", "left"],
      ["d4.other", "joined"],
    ]);
    await second.close();
  });

  test("W7.14 W7.15 a family is joined durable; a wildcard and the root say that they are live only", async () => {
    const to = await space.sessions.minted({ actor: "wide", ...all });
    expect(await to.join("fam.>")).toMatchObject({ state: "joined durable" });
    for (const wide of ["fam.*", ">"]) {
      const joined = await to.join(wide);
      expect(joined.state).toBe("joined live");
      expect(joined.shortfall).toContain("joined live only");
    }
    await to.close();
  });

  test("W7.03 a live channel takes no membership", async () => {
    await space.call("channel-set", { channel: "livechan", change: { deliveryClass: "live" } });
    const to = await space.sessions.minted({ actor: "livejoin", ...all });
    expect(await to.join("livechan")).toMatchObject({ state: "joined live", class: "live" });
    expect(await rowsOf(store, to.me)).toEqual([]);
    await to.close();
  });

  test("W4.08 W4.06 distinguishes joined from mention-only channels, and delivers mentions without a join", async () => {
    for (const channel of ["w408.in", "w408.out", "w408.no"]) {
      await space.call("channel-set", { channel, change: { deliveryClass: "live" } });
    }
    const to = await space.sessions.minted({ actor: "reached", subscribe: ["w408.in", "w408.out"], publish: [">"] });
    await to.join("w408.in");
    const reach = async () =>
      (await to.channels()).channels
        .filter(({ channel }) => channel.startsWith("w408."))
        .map((entry) => `${entry.channel} ${entry.reach}`);
    expect(await reach()).toEqual(["w408.in joined", "w408.out mention-reachable"]);
    const from = await speaker();
    for (const [channel, mentions] of [
      ["w408.no", ["reached"]],
      ["w408.out", []],
      ["w408.out", ["reached"]],
    ] as const) {
      await passed((await from.send(channel, `${channel} ${mentions.length}`, { mentions })).seq);
    }
    // It has joined nothing that is durable.
    expect(texts(await take(to, 1))).toEqual(["w408.out 1"]);
    await settled(to);
    await to.leave("w408.in");
    expect(await reach()).toEqual(["w408.in mention-reachable", "w408.out mention-reachable"]);
    await to.close();
  });

  test("an offline member gets all of a burst of 3,000 posts, is reported meanwhile, and its handled copies are removed", async () => {
    const credential = await space.mint({ actor: "holiday", ...all });
    const first = await again(credential);
    await first.join("burst");
    await first.drain();
    const from = await speaker();
    const numbers = Array.from({ length: 3000 }, (_, n) => String(n));
    const sent = await Promise.all(numbers.map((n) => from.send("burst", n)));
    await passed(sent.at(-1).seq);

    const reported = async () => (await space.call("check", {})).findings.filter(({ check }) => check === "backlog");
    expect(await reported()).toMatchObject([{ message: expect.stringContaining(`${first.me.id} has 3000 unread`) }]);
    let logStart = 0;
    // A starting service measures and trims at once.
    const restartDelivery = async () => {
      await space.delivery.kill("SIGTERM");
      logStart = space.delivery.log().length;
      space.delivery.restart();
      await space.delivery.ready();
    };
    const largest = async () =>
      /^cotal_delivery_largest_backlog\S+ (\d+)/m.exec(await metricsOf(space.delivery.log().slice(logStart)))?.[1];
    await restartDelivery();
    await expect.poll(largest).toBe("3000");

    // It handles a part, and leaves one of those unacknowledged.
    const second = await again(credential);
    const inbox = second.inbox({ autoAck: false });
    for (const n of numbers.slice(0, 600)) {
      const { value: item } = await inbox.next();
      expect(item.text).toBe(n);
      if (n !== "500") item.ack();
    }
    await second.drain();
    await restartDelivery();
    const oldest = async () => (await copiesOf(store, first.me))[0].text;
    await expect.poll(oldest).toBe("400");

    const third = await again(credential);
    const rest = new Set(numbers.slice(600)).add("500");
    for await (const item of third.inbox()) {
      item.ack();
      if (rest.delete(item.text) && rest.size === 0) break;
    }
    await settled(third);
    await restartDelivery();
    await expect.poll(oldest).toBe("2900");
    expect(await reported()).toEqual([]);
    const { found } = await from.proof.trace(sent.at(-1));
    expect(found[0].recipients.list).toMatchObject([{ state: "confirmed" }]);
    expect(await historyLimits(store, "CHAT_main")).toMatchObject({ maxPerSubject: 1000 });
  });

  test("while the delivery service is down, a sender waits instead of replacing posts that have no copies", async () => {
    const member = await space.sessions.minted({ actor: "outage_member", ...all });
    await member.join("outage");
    await member.drain();
    const from = await speaker();
    await space.delivery.kill("SIGTERM");
    const sending = Array.from({ length: 1500 }, (_, n) => from.send("outage", String(n)));
    await Promise.all(sending.slice(0, 1000));
    space.delivery.restart();
    await passed((await Promise.all(sending)).at(-1).seq);
    expect((await copiesOf(store, member.me)).map(({ text }) => Number(text))).toEqual([...sending.keys()]);
  });

  test("W8.13 W8.14 reports possibly evicted copies", async () => {
    await space.call("limits-set", { store: "delivery", maxPerSubject: 5 });
    const credential = await space.mint({ actor: "late", ...all });
    const from = await speaker();
    const first = await again(credential);
    await first.join("d5");
    await first.listen();
    const pulls = () => waitingPulls(store, "DLV_main", dlvDurable(first.me.principal, first.me.uid));
    await until("it pulls", async () => (await pulls()) > 0);
    await first.close();
    await until("its last pull has expired", async () => (await pulls()) === 0);
    // The fan-out caches the limit.
    const probe = await space.sessions.minted({ actor: "probe", ...all });
    await probe.join("d5probe");
    await probe.close();
    await until("copies report the new limit", async () => {
      await passed((await from.send("d5probe", "x")).seq);
      return (await copiesOf(store, probe.me)).at(-1)?.limit === "5";
    });
    let last = 0;
    for (let n = 0; n < 8; n += 1) last = (await from.send("d5", `n${n}`)).seq;
    await passed(last);
    const second = await again(credential);
    await second.join("d5", { replay: false });
    expect(texts(await take(second, 5))).toEqual(["n3", "n4", "n5", "n6", "n7"]);
    expect(second.seenEvents.filter((event) => event.type === "shortfall")).toMatchObject([
      { message: expect.stringContaining("may have been dropped") as string },
    ]);
    expect((await copiesOf(store, second.me)).every(({ limit }) => limit === "5")).toBe(true);
    await second.close();
    await space.call("limits-set", { store: "delivery", maxPerSubject: null });
  });

  test("a leave that failed can be retried", async () => {
    const member = await space.sessions.minted({ actor: "retrier", ...all });
    await member.join("retried");
    await space.delivery.kill("SIGTERM");
    expect(await failure(member.leave("retried"))).toMatchObject({ code: "unavailable" });
    space.delivery.restart();
    await space.delivery.ready();
    await expect.poll(() => member.leave("retried")).toBe(true);
    const audience = await (await speaker()).audience({ kind: "chat", channel: "retried" });
    expect(audience).toEqual({ state: "unknown", reason: "no-members" });
    expect(await member.leave("retried")).toBe(false);
    await member.close();
  });

  test("W7.13 joins live without the delivery service and upgrades when it returns", async () => {
    await space.delivery.kill();
    const from = await speaker();
    const to = await space.sessions.minted({ actor: "early", ...all });
    const joined = await to.join("d6");
    expect(joined.state).toBe("joined live");
    expect(joined.shortfall).toContain("durable backstop unavailable");
    await from.send("d6", "live all the same");
    expect(texts(await take(to, 1))).toEqual(["live all the same"]);
    expect(await failure(to.call("delivery", "durable-list", {}))).toMatchObject({ code: "unavailable" });
    space.delivery.restart();
    await space.delivery.ready();
    await until("it is durable", () => to.joined()[0]?.state === "joined durable");
    expect(to.seenEvents).toContainEqual({ type: "joined-durable", channel: "d6" });
    await to.close();
  });
});

test("W4.04 an offline member gets every post once, in order, despite daemon and broker kills", async () => {
  const credential = await space.mint({ actor: "patient", ...all });
  const from = await speaker();
  const first = await again(credential);
  expect(await first.join("d7")).toMatchObject({ state: "joined durable" });
  await first.close();
  const sent: string[] = [];
  const say = async (count: number): Promise<void> => {
    for (let n = 0; n < count; n += 1) {
      const words = `w${sent.length}`;
      await from.send("d7", words);
      sent.push(words);
    }
  };
  await say(5);
  await space.delivery.kill();
  await say(5);
  space.delivery.restart();
  await space.delivery.ready();
  await say(5);
  await space.broker.kill();
  await space.broker.restart();
  await until("sends go through again", async () => (await failureOf(say(1))) === undefined);
  const last = (await from.send("d7", "last")).seq;
  sent.push("last");
  await until("the fan-out has passed it", async () => {
    const marker = await markerOf(store).catch(() => undefined);
    return (marker?.sequence ?? 0) >= last;
  });
  const second = await again(credential);
  await second.join("d7", { replay: false });
  // An unacknowledged send may still be stored, so compare with the stream.
  const stored = texts(await from.history("d7"));
  const got = texts(await take(second, stored.length));
  expect([...new Set(got)]).toEqual(got);
  expect(got).toEqual(stored);
  expect(stored).toEqual(expect.arrayContaining(sent));
  await settled(second);
});

async function failureOf(pending: Promise<unknown>): Promise<unknown> {
  try {
    await pending;
    return undefined;
  } catch (thrown) {
    return thrown;
  }
}

test("W4.11 W5.10 terminates invalid copies and delivers later ones", async () => {
  const credential = await space.mint({ actor: "poisoned", ...all });
  const from = await speaker();
  const first = await again(credential);
  await first.join("d8");
  await first.close();
  const subject = spaceSubjects("main").dlv(credential.view.principal, credential.view.uid);
  const whole = JSON.stringify({
    id: "forged",
    ts: 1,
    space: "main",
    from: { id: from.me.id, name: "speaker" },
    channel: "d8",
    parts: [{ kind: "text", text: "forged" }],
  });
  // Invalid JSON, a missing id, and a copy with no source post.
  for (const bytes of ["", "{", JSON.stringify({ channel: "d8" }), whole])
    await store.request(subject, bytes, LONG_TIMEOUT);
  await passed((await from.send("d8", "behind it")).seq);
  const second = await again(credential);
  await second.join("d8", { replay: false });
  expect(texts(await take(second, 1))).toEqual(["behind it"]);
  await settled(second);
  await second.close();
});

test("W8.10 only a member can read and acknowledge its copies, and no client can write them", async () => {
  const victim = await space.mint({ actor: "victim", ...all });
  const away = await again(victim);
  await away.join("private");
  await away.close();
  await passed((await (await speaker()).send("private", "stored")).seq);
  const { principal, uid } = victim.view;
  const durable = `DLV_main.${dlvDurable(principal, uid)}`;
  const reads = [`$JS.API.CONSUMER.MSG.NEXT.${durable}`, `$JS.ACK.${durable}.1.1.1.1.0`];
  const writes = [spaceSubjects("main").dlv(principal, uid), spaceSubjects("main").dlvMarker(0)];
  const refusedFor = async (credential: typeof victim, subjects: string[]) => {
    const prober = createProber(await space.connect(credential));
    const refused = await prober.refused(subjects.map((subject) => ({ op: "pub", subject })));
    return refused.map(({ subject }) => subject);
  };
  const thief = await space.mint({ actor: "thief", ...all });
  expect(await refusedFor(thief, [...reads, ...writes])).toEqual([...reads, ...writes]);
  expect(await refusedFor(victim, writes)).toEqual(writes);
  expect(await copiesOf(store, victim.view)).toMatchObject([{ text: "stored" }]);
  expect(await markerOf(store)).toMatchObject({ v: 1 });
  const back = await again(victim);
  await back.join("private", { replay: false });
  expect(texts(await take(back, 1))).toEqual(["stored"]);
  await settled(back);
  await back.close();
});

test("listing skips a malformed membership row", async () => {
  const member = await space.sessions.minted({ actor: "damaged", ...all });
  expect(await member.join("d9")).toMatchObject({ state: "joined durable" });
  const { principal, uid } = member.me;
  const key = `${principal.owner}.${principal.actor}.${uid}.${"f".repeat(64)}`;
  expect((await store.request(`$KV.cotal_members_main.${key}`, "{", LONG_TIMEOUT)).json()).toHaveProperty("seq");
  const { data } = await member.call("delivery", "durable-list", {});
  expect(data).toMatchObject({ memberships: [{ channel: "d9", state: "joined" }] });
  await member.close();
});
