/** What a send reports about its recipients, against a real broker and delivery service. */
import { type User, decode, encodeUser } from "@nats-io/jwt";
import { headers } from "@nats-io/transport-node";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { type Audience, type Sent, resolveRecipient } from "../../shared/sdk/index.ts";
import { accountKeys } from "../support/identity/holders.ts";
import { type TestSession, take, texts } from "../support/spaces/sessions.ts";
import { api } from "../support/broker/raw-jetstream.ts";
import { stopProcess } from "../support/faults/stopped.ts";
import { type TestSpace, startSpace } from "../support/spaces/space.ts";

const poll = <T>(read: () => T) => expect.poll(read);

let space: TestSpace;
let alice: TestSession;
beforeAll(async () => {
  space = await startSpace();
  alice = await space.sessions.minted({ actor: "alice", subscribe: [">"], publish: [">"] });
});
afterAll(() => space.stop());

/** Answers are cached briefly, so this sends until the expected one is reported. */
async function expectAudience(send: () => Promise<Sent>, audience: Audience): Promise<void> {
  await poll(async () => (await send()).audience).toEqual(audience);
}

const NOT_FOUND = { code: "not-found", outcome: "not-executed" };

test("a direct message fails for a missing recipient, and reports an online or offline one", async () => {
  const to = `${alice.me.principal.owner}.bob`;
  for (const who of ["bob", to]) await expect(alice.dm(who, "hi")).rejects.toMatchObject(NOT_FOUND);
  await expect(resolveRecipient(alice, to)).rejects.toMatchObject(NOT_FOUND);
  expect((await api(await space.store(), "STREAM.INFO.DM_main"))["state"].messages).toBe(0);
  const bob = await space.sessions.minted({ actor: "bob" });
  await alice.dm(to, "the refusal is not remembered");
  expect(await resolveRecipient(alice, to)).toEqual(bob.me.principal);
  await expectAudience(() => alice.dm(to, "hi"), { state: "online" });
  await bob.drain();
  await poll(() => alice.audience({ kind: "dm", to })).toEqual({ state: "offline" });
});

test("of many direct messages at once, each mistyped one fails, and the others arrive in order", async () => {
  const { text, view } = await space.mint({ actor: "never_connected" });
  const { owner, actor } = view.principal;
  const sender = await space.sessions.minted({ actor: "hasty" });
  const numbers = Array.from({ length: 100 }, (_, n) => String(n));
  const mistyped = Promise.allSettled(numbers.map((n) => sender.dm(`${owner}.typo_${n}`, n)));
  const sent = numbers.map((n) => sender.dm(`${owner}.${actor}`, n, n === "50" ? { replyTo: "earlier" } : {}));
  expect(new Set((await mistyped).map(({ reason }) => reason?.code))).toEqual(new Set(["not-found"]));
  await Promise.all(sent);
  const recipient = await space.sessions.own({ credentials: { kind: "static", text } });
  expect(texts(await take(recipient, 100))).toEqual(numbers);
});

test("a drain sends the direct message that waits for its lookup, and a reply needs no inbox", async () => {
  const sender = await space.sessions.minted({ actor: "leaving" });
  const reply = await sender.dm(`${sender.me.principal.owner}.no_inbox`, "done", { replyTo: "a-request" });
  expect(reply.seq).toBeGreaterThan(0);
  const [last] = await Promise.all([sender.dm(alice.me.id, "goodbye"), sender.drain()]);
  expect(last.seq).toBeGreaterThan(reply.seq);
});

test("a post counts other members, and is unknown where subscribers cannot be seen", async () => {
  const lookUp = () => alice.audience({ kind: "chat", channel: "#team.a" });
  await alice.join("team.a");
  await expectAudience(() => alice.send("team.a", "hi"), { state: "none" });
  const dana = await space.sessions.minted({ actor: "dana", subscribe: ["team.>"] });
  await dana.join("team.*");
  await poll(lookUp).toEqual({ state: "unknown", reason: "no-members" });
  await dana.join("team.>");
  await poll(lookUp).toEqual({ state: "online" });
  await dana.leave("team.>");
  await poll(lookUp).toEqual({ state: "unknown", reason: "no-members" });
  await dana.join("team.a");
  await dana.drain();
  await poll(lookUp).toEqual({ state: "offline" });
  await space.call("channel-set", { channel: "ticker", change: { deliveryClass: "live" } });
  await expectAudience(() => alice.send("ticker", "hi"), { state: "unknown", reason: "live-only" });
});

test("a sender that may not read a channel learns nothing about its members", async () => {
  await alice.join("private.used");
  const poster = await space.sessions.minted({ actor: "poster", subscribe: ["general"], publish: ["private.>"] });
  for (const channel of ["private.used", "private.empty"]) {
    await expectAudience(() => poster.send(channel, "hi"), { state: "unknown", reason: "not-permitted" });
  }
});

test("a role request reports missing, offline and online holders", async () => {
  const lookUp = () => alice.audience({ kind: "ask", role: "review" });
  await expectAudience(() => alice.ask("review", "hi"), { state: "none" });
  const { text } = await space.mint({ actor: "reviewer", role: "review" });
  await poll(lookUp).toEqual({ state: "offline" });
  await space.sessions.own({ credentials: { kind: "static", text } });
  await poll(lookUp).toEqual({ state: "online" });
});

test("a name resolves to an own offline actor before another owner's online peer", async () => {
  const { view } = await space.mint({ actor: "carol", name: "Carol" });
  for (const [actor, name] of Object.entries({ x: "carol", y: "Carol" })) {
    const other = await space.sessions.minted({ owner: "other", actor, name });
    await poll(async () => (await alice.roster()).map(({ id }) => id)).toContain(other.me.id);
    expect(await alice.resolve(name)).toEqual(view.principal);
  }
  await space.mint({ owner: "other", actor: "hidden" });
  await expect(alice.resolve("hidden")).rejects.toMatchObject({ code: "not-found" });
  for (const actor of ["t1", "t2"]) await space.mint({ actor, name: "twin" });
  await expect(alice.resolve("twin")).rejects.toMatchObject({ code: "conflict", next: "use one of: t1, t2" });
});

test("a persona's name finds its agent, unless an own actor has exactly that name", async () => {
  const other = await space.sessions.minted({ owner: "other", actor: "x_reviewer", name: "code-reviewer" });
  await poll(() => alice.resolve("code-reviewer")).toEqual(other.me.principal);
  const { principal } = (await space.mint({ actor: "code_reviewer" })).view;
  for (const name of ["code-reviewer", `${principal.owner}.code-reviewer`]) {
    expect(await alice.resolve(name)).toEqual(principal);
  }
  const { view } = await space.mint({ actor: "exact", name: "code-reviewer" });
  expect(await alice.resolve("code-reviewer")).toEqual(view.principal);
});

test("a mention of a persona's name reaches its agent", async () => {
  await space.call("channel-set", { channel: "mentions", change: { deliveryClass: "live" } });
  const agent = await space.sessions.minted({ actor: "test_writer", subscribe: ["mentions"] });
  await alice.send("mentions", "@test-writer please look");
  expect(texts(await take(agent, 1))).toEqual(["@test-writer please look"]);
});

test("delete markers of retired actors do not count towards the lookup limit", async () => {
  const store = await space.store();
  const marker = headers();
  marker.set("KV-Operation", "DEL");
  for (let batch = 0; batch < 21; batch += 1) {
    const keys = Array.from({ length: 500 }, (_, n) => `$KV.cotal_acl_main.retired.a${batch}.${n}`);
    await Promise.all(keys.map((key) => store.request(key, "", { headers: marker, timeout: 20_000 })));
  }
  // Every later lookup would read the markers too, and could miss the short deadline that sessions give it.
  onTestFinished(async () => {
    await api(store, "STREAM.PURGE.KV_cotal_acl_main", { filter: "$KV.cotal_acl_main.retired.>" });
  });
  const as = await space.mint({ actor: "lookup_caller" });
  await space.mint({ actor: "auditor", role: "audit" });
  const lookUp = () => space.call("recipients", { kind: "ask", role: "audit" }, { as });
  await expect.poll(lookUp).toMatchObject({ state: "offline" });
});

test("a credential without the lookup permission sends normally and reports no error", async () => {
  const minted = await space.mint({ actor: "old", publish: ["general"] });
  const { name, sub, exp = 0, nats } = decode<User>(minted.jwt);
  const pub = { allow: nats.pub?.allow?.filter((subject) => !subject.includes(".recipients.")) ?? [] };
  const { signer } = accountKeys(space, "main", "front");
  const jwt = await encodeUser(name, sub, signer.pair, { ...nats, pub }, { exp });
  const old = await space.sessions.own({ credentials: { kind: "static", text: minted.text.replace(minted.jwt, jwt) } });
  const erin = await space.sessions.minted({ actor: "e", name: "erin" });
  await expectAudience(() => old.send("general", "hi"), { state: "unknown", reason: "not-permitted" });
  await poll(() => resolveRecipient(old, "erin")).toEqual(erin.me.principal);
  await old.dm("erin", "still works");
  expect(texts(await take(erin, 1))).toEqual(["still works"]);
  expect(old.seenEvents.filter(({ type }) => type === "refused")).toEqual([]);
});

test("in a large space, a cached channel audience still checks permissions and expires", async () => {
  const store = await space.store();
  const lookUp = async (sender: TestSession): Promise<Audience> => {
    const peers = Array.from({ length: 60 }, (_, n) => `${alice.me.principal.owner}.peer_${n}`);
    const record = (id: string) => ({ card: { id, name: "peer", kind: "agent" }, status: "idle", ts: Date.now() });
    for (const id of peers) store.publish(`$KV.cotal_presence_main.${id}`, JSON.stringify(record(id)));
    await poll(async () => (await sender.roster()).length).toBeGreaterThan(peers.length);
    return sender.audience({ kind: "chat", channel: "busy" });
  };
  const open = (actor: string, channel = "busy") => space.sessions.minted({ actor, subscribe: [channel] });
  const [sender, outsider] = [await open("busy_sender"), await open("busy_outsider", "general")];
  const members = [await open("busy_one"), await open("busy_two")];
  for (const member of members) await member.join("busy");
  await poll(() => lookUp(sender)).toEqual({ state: "online" });
  expect(await lookUp(outsider)).toEqual({ state: "unknown", reason: "not-permitted" });
  for (const member of members) await member.drain();
  await poll(() => lookUp(sender)).toEqual({ state: "offline" });
});

test("sends succeed while the delivery service is frozen or stopped, and lookups resume afterwards", async () => {
  // A new session, because earlier timeouts lengthen the pause before lookups resume.
  const sender = await space.sessions.minted({ actor: "patient", publish: [">"] });
  const sendEachKind = async (name: string): Promise<void> => {
    const to = `${sender.me.principal.owner}.${name}`;
    for (const sent of [await sender.send(name, "hi"), await sender.dm(to, "hi"), await sender.ask(name, "hi")]) {
      expect(sent.audience).toEqual({ state: "unknown", reason: "unavailable" });
    }
    expect(await resolveRecipient(sender, to)).toMatchObject({ actor: name });
  };
  stopProcess(space.delivery.pid());
  await sendEachKind("frozen").finally(() => process.kill(space.delivery.pid(), "SIGCONT"));
  await expectAudience(() => sender.ask("frozen", "hi"), { state: "none" });
  await space.delivery.kill("SIGTERM");
  await sendEachKind("stopped");
});
