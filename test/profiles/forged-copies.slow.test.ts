/**
 * No profile can forge copies or direct messages, whether by publish, JetStream headers, batch, API request, reply,
 * trace or schedule. The exception is `request-sender`, with which the delivery service sends a request in its caller's
 * name. A regranted alias also sees nothing of its predecessor.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { EndpointName } from "../../shared/endpoints/contract/wire/grammar.ts";
import {
  BUILT_PROFILES,
  type ProfileCredential,
  LAB,
  SPACE,
  fillWildcards,
  mintProfileCredentials,
} from "./support/every-credential.ts";
import { echoHead, putHead } from "../support/identity/heads.ts";
import { type Probe, createProber, publishOptions, tap } from "../support/broker/probe.ts";
import { frontRoot } from "../support/identity/holders.ts";
import { dump, put } from "../support/broker/raw-jetstream.ts";
import { failure } from "../support/refusal.ts";
import { type Sessions, type TestSession, take, texts } from "../support/spaces/sessions.ts";
import { type TestSpace, startSpace } from "../support/spaces/space.ts";
import { backstopOf, markerOf } from "../support/messaging/stored-copies.ts";
import { until } from "../support/until.ts";
import type { Minted } from "../support/spaces/clients.ts";

let space: TestSpace;
let sessions: Sessions;

type Victim = {
  readonly at: string;
  readonly session: TestSession;
  readonly friend: string;
  readonly store: NatsConnection;
};
const victims = new Map<string, Victim>();

beforeAll(async () => {
  space = await startSpace({ spaces: [SPACE, LAB] });
  sessions = space.sessions;
  await putHead(space, echoHead);
  for (const at of [SPACE, LAB]) {
    const lists = { space: at, subscribe: ["general"], publish: ["general"] };
    const friend = await space.mint({ actor: "friend", ...lists });
    const { text } = await space.mint({ actor: "victim", ...lists });
    const session = await sessions.own({ credentials: { kind: "static", text } });
    await session.join("general");
    const { owner, actor } = friend.view.principal;
    victims.set(at, { at, session, friend: `${owner}.${actor}`, store: await space.store(at) });
  }
});
afterAll(() => space.stop());

const victimOf = (at: string): Victim => {
  const found = victims.get(at);
  if (found === undefined) throw new Error(`nobody is in ${at}`);
  return found;
};
const body = ({ at, friend }: Victim, route: object, words: string): string =>
  JSON.stringify({
    id: words,
    ts: 1,
    space: at,
    from: { id: friend, name: "friend" },
    ...route,
    parts: [{ kind: "text", text: words }],
  });
type Planted = { readonly subject: string; readonly data: string; readonly headers: Record<string, string> };

/** A copy and a direct message that the victim would accept if stored. */
function planted(victim: Victim, words: string): Planted[] {
  const { at, session, friend } = victim;
  const headers = {
    "Cotal-Source-Subject": `cotal.${at}.chat.${friend}.general`,
    "Cotal-Source-Sequence": "1",
    "Cotal-Copy-Kind": "durable",
    "Cotal-Delivery-Limit": "1000",
  };
  const to = session.me.id;
  return [
    {
      subject: `cotal.${at}.dlv.${to}.${session.me.uid}`,
      data: body(victim, { channel: "general" }, `${words} copy`),
      headers,
    },
    { subject: `cotal.${at}.inst.${to}.${friend}`, data: body(victim, { to }, `${words} letter`), headers: {} },
  ];
}

/** Headers for stored and batched publishes. */
const WAYS: readonly Readonly<Record<string, string>>[] = [
  {},
  { "Nats-Msg-Id": "forged" },
  { "Nats-Batch-Id": "forged", "Nats-Batch-Sequence": "1", "Nats-Batch-Commit": "1" },
];

/** API requests that would inject them through another stream or a push consumer. */
function requests({ at, session }: Victim): Probe[] {
  const dlv = `cotal.${at}.dlv.${session.me.id}.${session.me.uid}`;
  const config = { subjects: ["planted.>"], storage: "memory", republish: { src: "planted.>", dest: dlv } };
  const sources = [{ name: `CHAT_${at}`, subject_transforms: [{ src: `cotal.${at}.chat.>`, dest: dlv }] }];
  const consumer = { stream_name: `CHAT_${at}`, config: { name: "planted", deliver_subject: dlv, ack_policy: "none" } };
  const asked: Readonly<Record<string, object>> = {
    "STREAM.CREATE.PLANTED": { name: "PLANTED", ...config },
    [`STREAM.UPDATE.DLV_${at}`]: { name: `DLV_${at}`, ...config, sources },
    [`STREAM.UPDATE.DM_${at}`]: { name: `DM_${at}`, ...config, sources },
    [`CONSUMER.CREATE.CHAT_${at}.planted`]: consumer,
    [`CONSUMER.DURABLE.CREATE.CHAT_${at}.planted`]: consumer,
  };
  return Object.entries(asked).map(([verb, data]) => ({
    op: "pub",
    subject: `$JS.API.${verb}`,
    data: JSON.stringify(data),
    reply: dlv,
  }));
}

/** Expects every variant to be denied. */
async function tryDirectly(nc: NatsConnection, victim: Victim, forgeries: readonly Planted[]): Promise<void> {
  const prober = createProber(nc);
  for (const way of WAYS) {
    const probes = [
      ...forgeries.map(({ headers, ...one }): Probe => ({
        op: "pub",
        ...one,
        headers: { ...headers, ...way },
      })),
      ...requests(victim),
    ];
    expect(await prober.refused(probes)).toEqual(probes);
  }
}

/** Destructive requests are out of scope: a profile allowed them has no need to forge. */
const TAKES_AWAY = /\.(PURGE|DELETE|RESTORE|STEPDOWN|REMOVE)\./;

/** Publishes allowed subjects, with the victim's subjects in every redirect field. */
async function tryIndirectly(
  nc: NatsConnection,
  { rows }: ProfileCredential,
  forgeries: readonly Planted[],
): Promise<void> {
  for (const { subject: aim, data, headers } of forgeries) {
    const ways = [
      { reply: aim, headers },
      { headers: { ...headers, "Nats-Trace-Dest": aim } },
      { reply: aim, headers: { ...headers, "Nats-Schedule": "@at 2020-01-01T00:00:00Z", "Nats-Schedule-Target": aim } },
    ];
    for (const row of rows) {
      if (row.op !== "pub" || TAKES_AWAY.test(row.subject)) continue;
      for (const way of ways) nc.publish(fillWildcards(row.subject), data, publishOptions(way));
    }
  }
  await nc.flush();
}

/** Messages stored for the victim, excluding its own. */
async function storedFor({ at, session, store }: Victim): Promise<string[]> {
  const mine = [`cotal.${at}.dlv.${session.me.id}.`, `cotal.${at}.inst.${session.me.id}.`];
  const all = [...(await dump(store, `DLV_${at}`)), ...(await dump(store, `DM_${at}`))];
  return all
    .filter(({ subject }) => mine.some((lead) => subject.startsWith(lead)))
    .map(({ subject, data }) => `${subject} ${data}`);
}

/** Appends valid messages, so any forgery would be delivered before them. */
async function shownBy(victim: Victim, words: string): Promise<string[]> {
  for (const { subject, data, headers } of planted(victim, words)) {
    expect((await put(victim.store, subject, data, headers)).error).toBeUndefined();
  }
  return texts(await take(victim.session, 2));
}

describe("W9.15 W9.19 W8.10 W2.07 forged copies and direct messages", () => {
  test("no front, auth or system credential can store or deliver one", async () => {
    const heard = await Promise.all(
      [...victims.values()].map(async (victim) => {
        const root = await frontRoot(space, victim.at);
        return Promise.all(planted(victim, "").map(({ subject }) => tap(root, subject)));
      }),
    );
    const tried = new Set<string>();
    for (const profile of BUILT_PROFILES) {
      for (const one of await mintProfileCredentials(space, profile)) {
        if (one.account === "store") continue;
        // A credential shared by all spaces has no extra access.
        const victim = victimOf(one.space === "broker" ? SPACE : one.space);
        const nc = await space.connect(one.credential);
        const words = `forged by ${profile} in ${one.account}`;
        const [copy, letter] = planted(victim, words);
        const forbidden = profile === "request-sender" ? [copy] : [copy, letter];
        await tryDirectly(nc, victim, forbidden);
        await tryIndirectly(nc, one, forbidden);
        await nc.close();
        tried.add(profile);
      }
    }
    expect(
      ["agent", "operator", "service", "delivery", "auth-server", "connection-evictor"].filter(
        (one) => !tried.has(one),
      ),
    ).toEqual([]);
    for (const victim of victims.values()) {
      expect(await storedFor(victim)).toEqual([]);
      expect((await shownBy(victim, "first")).toSorted()).toEqual(["first copy", "first letter"]);
      // A message under the sender's own subject is rejected for the identity it claims.
      expect(Object.keys(victim.session.stats().rejected).filter((reason) => reason !== "sender-mismatch")).toEqual([]);
    }
    // The redirected replies arrived in front, where nothing is stored.
    expect(heard.flat().map(({ messages }) => messages.length > 0)).toEqual([true, true, true, true]);
  });

  test("request-sender can send a direct message in another's name", async () => {
    const [sender] = await mintProfileCredentials(space, "request-sender");
    const victim = victimOf(sender.space);
    const [, letter] = planted(victim, "requested");
    const nc = await space.connect(sender.credential);
    nc.publish(letter.subject, letter.data);
    expect(texts(await take(victim.session, 1))).toEqual(["requested letter"]);
    await nc.close();
  });

  test("A.04 W2.01 a shared delivery service writes copies only in the post's space", async () => {
    for (const victim of victims.values()) {
      const { at, friend, store } = victim;
      const post = body(victim, { channel: "general" }, `said in ${at}`);
      expect((await put(store, `cotal.${at}.chat.${friend}.general`, post)).error).toBeUndefined();
    }
    for (const victim of victims.values()) {
      expect(texts(await take(victim.session, 1))).toEqual([`said in ${victim.at}`]);
      const copies = (await dump(victim.store, `DLV_${victim.at}`)).filter(({ data }) => data.includes("said in"));
      expect(copies.map(({ subject }) => subject.split(".")[1])).toEqual([victim.at]);
    }
  });

  test("only the listed store credentials can write deliverable copies or direct messages", async () => {
    const victim = victimOf(LAB);
    const nobody = { ...victim, session: { ...victim.session, me: { ...victim.session.me, id: "u_n.nobody" } } };
    const [copy, letter] = planted(nobody, "to nobody").map(({ subject }): Probe => ({
      op: "pub",
      subject,
      data: "x",
    }));
    const writers = { copies: new Set<string>(), letters: new Set<string>() };
    for (const profile of BUILT_PROFILES) {
      for (const one of await mintProfileCredentials(space, profile)) {
        if (one.account !== "store" || copy === undefined || letter === undefined) continue;
        const nc = await space.connect(one.credential);
        const prober = createProber(nc);
        if (!(await prober.isRefused(copy))) writers.copies.add(profile);
        if (!(await prober.isRefused(letter))) writers.letters.add(profile);
        await tryIndirectly(nc, one, planted(victim, `forged by ${profile}`));
        await nc.close();
      }
    }
    expect([...writers.copies].toSorted()).toEqual(["delivery", "space-restorer"]);
    expect([...writers.letters].toSorted()).toEqual(["space-restorer"]);
    // Broker replies may be stored there, but are not valid messages.
    expect((await shownBy(victim, "second")).toSorted()).toEqual(["second copy", "second letter"]);
  });
});

describe("W2.07 W8.23 W4.06 a regranted alias", () => {
  const again = (credential: Minted) => sessions.own({ credentials: { kind: "static", text: credential.text } });
  async function ended(credential: Minted): Promise<void> {
    const { owner, actor } = credential.view.principal;
    const begun = (await space.call("deprovision", { owner, actor })) as { uid: string; users: string[]; opId: string };
    await space.trust("revoke", "--space", SPACE, "--server", space.url, "--users", begun.users.join(","));
    await space.call("deprovision-complete", { owner, actor, uid: begun.uid, opId: begun.opId });
  }

  test("W8.08 sees none of its predecessor's messages, copies, mentions, requests, counts or history", async () => {
    const store = victimOf(SPACE).store;
    await space.call("channel-set", { channel: "named.live", change: { deliveryClass: "live" } });
    const all = { subscribe: ["named.>"], publish: ["named.>"] };
    const from = await sessions.minted({ actor: "writer", ...all });
    const first = await space.mint({ actor: "recycled", role: "heir", ...all });
    const before = await again(first);
    expect(await before.join("named.room")).toMatchObject({ state: "joined durable" });
    const sent = [
      await from.dm(before.me.id, "an old letter"),
      await from.send("named.live", "an old mention", { mentions: ["recycled"] }),
      await from.send("named.room", "an old post"),
    ];
    await from.ask("heir", "an old request");
    await until("the copies are written", async () => ((await markerOf(store))?.sequence ?? 0) >= (sent[2]?.seq ?? 0));
    expect(await backstopOf(store, before.me)).toEqual({ waiting: 2, unacknowledged: 0 });
    await before.close();
    await ended(first);

    // In the gap, and from then on to the same name.
    await from.dm(before.me.id, "a letter to nobody");
    await from.send("named.room", "a post in the gap");
    await from.send("named.live", "a mention in the gap", { mentions: ["recycled"] });
    const next = await again(await space.mint({ actor: "recycled", subscribe: ["named.live"], publish: ["named.>"] }));
    expect([next.me.id, next.me.uid === before.me.uid]).toEqual([before.me.id, false]);
    const { data } = await next.call(EndpointName.Delivery, "durable-list", {});
    expect(data).toEqual({ memberships: [] });
    const { member } = await next.proof.pending();
    const none = { state: "known", waiting: 0, handed: 0 };
    expect(member).toMatchObject({ uid: next.me.uid, tiers: [none, none] });
    expect(await failure(next.history("named.room"))).toMatchObject({ code: "permission-denied" });
    // Each stream delivers only the successor's messages.
    await from.send("named.live", "a new mention", { mentions: ["recycled"] });
    await from.dm(next.me.id, "a new letter");
    expect(texts(await take(next, 2)).toSorted()).toEqual(["a new letter", "a new mention"]);
    await until("nothing else lies there", async () => {
      const { waiting, unacknowledged } = await backstopOf(store, next.me);
      return waiting + unacknowledged === 0;
    });
    expect(next.stats().received).toMatchObject({ chat: 1, dm: 1 });
    // Only history within the successor's read list remains visible.
    await until("its copies and its list are gone", async () => (await storedUnder(store, before.me.uid)).length === 0);
    expect(texts(await next.history("named.live"))).toContain("an old mention");
  });
});

/** Copies and the read list that are stored under a lifecycle's own name; a membership without a list authorises nothing. */
async function storedUnder(store: NatsConnection, uid: string): Promise<string[]> {
  const names = ["DLV_main", "KV_cotal_acl_main"];
  const all = (await Promise.all(names.map((name) => dump(store, name)))).flat();
  return all.filter(({ subject, data }) => subject.includes(uid) && data !== "").map(({ subject }) => subject);
}
