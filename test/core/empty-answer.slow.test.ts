/** A cluster's server that is starting answers with a consumer's or a stream's configuration, and an all-zero state. */
import { jetstream } from "@nats-io/jetstream";
import type { NatsConnection } from "@nats-io/transport-node";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { consumerLines } from "../../cli/backup/consumers.ts";
import { consumerInfo } from "../../services/delivery/jetstream-api/consumers.ts";
import { streamInfo } from "../../services/delivery/jetstream-api/streams.ts";
import { readAcl } from "../../services/delivery/mediator/read-list.ts";
import { ConversationStore } from "../../services/delivery/requests/conversations/store.ts";
import { sharedState } from "../../services/manager/shared-state.ts";
import { currentRows } from "../../shared/backup/stored-rows.ts";
import { streamPositions } from "../../shared/core/broker/storage/rollback.ts";
import { createWriter } from "../../shared/core/broker/storage/write.ts";
import { streamSetup } from "../../shared/core/broker/streams/ensure.ts";
import { dmDurable, spaceNames } from "../../shared/core/contract/names.ts";
import { readInbox } from "../../shared/messaging/server/inbox-state.ts";
import { ensureLifecycleDurables } from "../../shared/messaging/server/lifecycle-durables.ts";
import { expireTokens, monitorOnce, savedPosition } from "../support/identity/inboxes.ts";
import { type TestSpace, startSpace } from "../support/spaces/space.ts";

const UNAVAILABLE = { code: "unavailable" };
const ZERO = { consumer_seq: 0, stream_seq: 0 };
const EMPTY = { delivered: ZERO, ack_floor: ZERO, state: { messages: 0, bytes: 0, last_seq: 0 } };

let space: TestSpace;
let store: NatsConnection;

beforeAll(async () => {
  space = await startSpace({ cluster: true, delivery: false });
  store = await space.store();
  await jetstream(store).publish("cotal.main.chat.local.ada.general", "a post");
  await jetstream(store).publish("cotal.main.inst.local.ada.local.bob", "for an earlier actor");
});
afterAll(() => space?.stop());

/** The real connection, except that the first `count` answers to that request are emptied. */
function withEmptyAnswers(api: "CONSUMER.INFO" | "STREAM.INFO", count = Infinity, cluster?: object): NatsConnection {
  const request: NatsConnection["request"] = async (subject, ...rest) => {
    const reply = await store.request(subject, ...rest);
    if (!subject.includes(api) || count === 0) return reply;
    count -= 1;
    const data = Buffer.from(JSON.stringify({ ...reply.json<object>(), ...EMPTY, cluster }));
    return Object.create(reply, { data: { value: data } });
  };
  return Object.create(store, { request: { value: request } });
}

const lifecycle = (letter: string) => ({
  space: "main",
  principal: { owner: "local", actor: "ada" },
  uid: letter.repeat(26),
});

/** What the delivery service answers to a client on a standard NATS library. */
async function answerOf(handler, nc: NatsConnection, address: object, body = {}) {
  const request = { space: "main", store: nc, names: spaceNames("main"), acl: readAcl([">"]), rest: [], ...address };
  const [{ data }] = await handler({ ...request, body: Buffer.from(JSON.stringify(body)) });
  return JSON.parse(data);
}

describe.concurrent("an answer without a leader", () => {
  test("does not put an inbox to sleep", async () => {
    const ada = lifecycle("a");
    await ensureLifecycleDurables(store, createWriter({ nc: store }), ada);
    await expireTokens(store, ada.uid);
    expect(await monitorOnce(withEmptyAnswers("CONSUMER.INFO"))).toEqual(["failed"]);
    expect(await savedPosition(store, ada)).toBeUndefined();
    expect(await monitorOnce(withEmptyAnswers("CONSUMER.INFO", 2))).toEqual(["slept"]);
    expect(await savedPosition(store, ada)).toMatchObject({ next: 2 });
  });

  test("does not start a new inbox at the beginning of the stream", async () => {
    const ada = lifecycle("b");
    await ensureLifecycleDurables(withEmptyAnswers("STREAM.INFO", 2), createWriter({ nc: store }), ada);
    expect(await readInbox({ store, space: "main" }, ada, "dm")).toMatchObject({ startSeq: 2 });
  });

  test("does not get into a backup", async () => {
    await space.mint({ actor: "saved" });
    const lines = await Array.fromAsync(consumerLines(withEmptyAnswers("CONSUMER.INFO", 4), "main"));
    expect(lines.find(({ part, name }) => part === "dm" && name.includes("saved"))).toMatchObject({ next: 2 });
  });

  test("tells a standard client to try again, but an error reaches it unchanged", async () => {
    const leaderless = withEmptyAnswers("STREAM.INFO");
    await expect(answerOf(streamInfo, leaderless, { stream: "CHAT_main" })).rejects.toMatchObject(UNAVAILABLE);
    const watch = { stream: "KV_cotal_presence_main", rest: ["missing"], sender: lifecycle("d") };
    expect(await answerOf(consumerInfo, store, watch)).toMatchObject({ error: { code: 404 } });
  });

  test("does not prove that a run or a spawn was pruned", async () => {
    const [run, goal] = ["r".repeat(26), { caller: lifecycle("c"), goalId: "g".repeat(26) }];
    const doubtful = sharedState(withEmptyAnswers("STREAM.INFO"), "main");
    await expect(doubtful.hasRunEnded(run)).rejects.toMatchObject(UNAVAILABLE);
    await expect(doubtful.hasResult(goal)).rejects.toMatchObject(UNAVAILABLE);
    await expect.poll(() => sharedState(store, "main").hasRunEnded(run)).toBe(true);
    await expect.poll(() => sharedState(store, "main").hasResult(goal)).toBe(true);
  });
});

// nats-server gives such answers only for moments, as when it returns without its disk.
describe.concurrent.each([
  { answer: "a replica that is catching up", cluster: { raft_group: "group", leader: "n1" } },
  { answer: "a replica that is stopping", cluster: { leader: "n0" } },
  { answer: "a server that knows no leader", cluster: { raft_group: "group" } },
])("the empty answer of $answer", ({ cluster }) => {
  const doubtful = () => withEmptyAnswers("STREAM.INFO", 2, cluster);

  test("is not taken for a rollback", async () => {
    const { validate } = streamPositions(doubtful(), "DM_main");
    expect(await validate(1, Date.now())).toBe(1);
    expect(await validate(2, Date.now())).toBe(1);
  });

  test.for([{}, { subjects_filter: ">" }])(
    "does not show a standard client an empty stream, asked %j",
    async (body) => {
      expect(await answerOf(streamInfo, doubtful(), { stream: "CHAT_main" }, body)).toMatchObject({
        state: { messages: 1 },
      });
    },
  );

  test("does not leave rows out of a backup", async () => {
    const rows = await Array.fromAsync(currentRows(doubtful(), spaceNames("main").bucket.auth, ">"));
    expect(rows.length).toBeGreaterThan(0);
  });

  test("does not tell an erasure that there are no conversations", async () => {
    const options = { space: "main", maxBytes: 1e6, connectionChanges: () => 0, onUsage: () => {} };
    const conversations = new ConversationStore({ ...options, nc: doubtful() });
    const [subject] = (await streamSetup(store, conversations.stream)).config.subjects;
    await jetstream(store).publish(subject.replaceAll(/[*>]/g, "a"), "a round");
    expect(await conversations.isEmpty()).toBe(false);
  });
});

// For a consumer, a replica that is stopping answers like one that is starting.
test.for([
  { answer: "a server that is starting", cluster: undefined },
  { answer: "a replica that is catching up", cluster: { raft_group: "group", leader: "n1" } },
])("the empty answer of $answer does not show a standard client an inbox at its beginning", async ({ cluster }) => {
  const sender = lifecycle("e");
  await ensureLifecycleDurables(store, createWriter({ nc: store }), sender);
  const inbox = { stream: "DM_main", rest: [dmDurable(sender.principal, sender.uid)], sender };
  const answer = await answerOf(consumerInfo, withEmptyAnswers("CONSUMER.INFO", 2, cluster), inbox);
  expect(answer).toMatchObject({ delivered: { stream_seq: 1 } });
});
