/** Erasing one thread reads little, however much its caller and its agents have stored. */
import { randomBytes } from "node:crypto";
import type { NatsConnection } from "@nats-io/transport-node";
import { afterAll, beforeAll, expect, test } from "vitest";
import { readCursor } from "../../../services/delivery/requests/cursors.ts";
import { SEGMENT } from "../../../services/delivery/requests/lookup/stream-index.ts";
import { bucketOf } from "../../../shared/core/broker/storage/bucket.ts";
import { leaderGet } from "../../../shared/core/broker/storage/leader.ts";
import { spaceNames } from "../../../shared/core/contract/names.ts";
import { a2aRequestKey, a2aThread } from "../../../shared/requests/contract/a2a-tasks.ts";
import type { Session } from "../../../shared/sdk/index.ts";
import { z } from "zod";
import { type LocalSpace, startLocalSpace } from "../../support/spaces/local-space.ts";
import { countReads } from "../../support/spaces/store-reads.ts";
import { OF_REQUESTS, storeMessage, storeTickets, times } from "../support/stored-history.ts";
import { runErase, searchStreams } from "./markers.ts";

const POLL = { timeout: 60_000, interval: 200 };
const MAX_READS = 500;
let space: LocalSpace;
let store: NatsConnection;
let shop: Session;
let desk: Session;
let peer: Session;

const costOf = (work: () => Promise<unknown>, pattern = OF_REQUESTS) => countReads(store, work, pattern);
const file = (content: string) => ({ name: "note.txt", content: Buffer.from(content) });
const erase = (customer: string) => runErase(space, "--caller", "shop", "--thread", `${customer}-context`);

/** As the A2A server stores one. It has files in both directions, a child, and messages that no row names. */
async function ticket(customer: string) {
  const [key, contextId] = [randomBytes(16).toString("hex"), `${customer}-context`];
  const thread = a2aThread("desk", contextId);
  await shop.dm(`${shop.me.principal.owner}.former`, `${customer}-before`, { contextId: thread, replyTo: "earlier" });
  const options = { thread, idempotencyKey: a2aRequestKey(key), files: [file(`${customer}-upload`)] };
  const request = await shop.request({ role: "desk" }, `${customer}-text`, options);
  const task = {
    id: key,
    publication: "desk",
    contextId,
    work: { requestId: request.id },
    messages: [{ key, digest: key, isDelivered: true }],
    history: [`${customer}-history`],
    lastMessageAt: Date.now(),
  };
  await shop.call("delivery", "request", { op: "task-put", task });
  expect(await request.result()).toMatchObject({ state: "answered" });
  const row = await bucketOf({ store, space: "main" }, "records").get(`request.${shop.me.id}.${request.id}`);
  await desk.dm(shop.me.id, `${customer}-afterwards`, { replyTo: row.value["messageId"] });
  return { taskId: key, requestId: request.id, messageId: row.value["messageId"] };
}

/** Whatever was stored before this is then in a stored segment of each index. */
async function storeHistory() {
  await storeTickets(store, shop.me.principal, SEGMENT.messages);
  await storeTickets(store, desk.me.principal, MAX_READS);
}

async function restartDelivery() {
  const killed = space.pid("delivery");
  process.kill(killed, "SIGKILL");
  await expect.poll(() => space.pid("delivery"), POLL).not.toBeOneOf([killed, 0]);
  await expect.poll(async () => (await space.run("task", "list", "--limit", "1")).code, POLL).toBe(0);
}

beforeAll(async () => {
  space = await startLocalSpace("--auth", "static");
  const observer = await space.openStore("main");
  store = observer.nc;
  space.defer(observer.close);
  shop = await space.sessions.minted({ actor: "shop" });
  [desk, peer] = await Promise.all(["desk", "peer"].map((actor) => space.sessions.minted({ actor, role: actor })));
  peer.onRequest(({ text }) => text);
  desk.onRequest(async ({ text, ask }) => ({
    text: (await ask({ role: "peer" }, text)).text,
    files: [file(text.replace("text", "receipt"))],
  }));
});
afterAll(() => space.stop());

test("a thread, a request or an A2A task is erased with few reads, before and after it is in a segment", async () => {
  const [, byRequest, byTask] = [await ticket("oldx"), await ticket("reqx"), await ticket("taskx")];
  await ticket("keptx");
  await storeHistory();
  await ticket("newx");
  // The first erasure waits until the index has what was stored so quickly.
  await erase("unknown");
  await restartDelivery();
  // These read what is not in a segment yet, and the rows that the restart needs.
  await erase("unknown");
  await space.json("task", "list", "--status", "open");
  // Otherwise the totals would count the history in the background, while reads are measured.
  await space.json("task", "usage");

  const listing = await costOf(async () => {
    expect(await space.json("task", "list", "--thread", "reqx-context")).toMatchObject([{ id: byRequest.requestId }]);
  });
  expect(listing.bytes).toBeLessThan(100_000);

  const removed = { requests: 2, tasks: 1, messages: 4, files: 2 };
  for (const customer of ["oldx", "newx"]) {
    const cost = await costOf(async () => expect(await erase(customer)).toMatchObject({ removed }));
    expect(cost.reads).toBeLessThan(MAX_READS);
    expect(cost.bytes).toBeLessThan(500_000);
  }
  for (const id of [byRequest.requestId, byTask.taskId]) {
    const eraseById = async () =>
      expect(await runErase(space, id)).toMatchObject({ removed: { ...removed, messages: 3 } });
    expect((await costOf(eraseById)).reads).toBeLessThan(MAX_READS);
  }
  const markers = (await searchStreams(space, "(?:old|new|req|task|kept)x")).map((line) => line.split(" ")[0]);
  const kept = ["afterwards", "before", "context", "history", "receipt", "text", "upload"].map(
    (word) => `keptx-${word}`,
  );
  // An id does not select the plain messages of its thread.
  expect([...new Set(markers)]).toEqual([...kept, "reqx-before", "taskx-before"]);
}, 180_000);

test("a restarted service does not look for late replies among the messages that it has checked", async () => {
  await ticket("latex");
  await erase("latex");
  let lastSeq = 0;
  await times(MAX_READS, async () => {
    lastSeq = Math.max(lastSeq, (await storeMessage(store, peer.me.principal, shop.me.principal, {})).seq);
  });
  const records = bucketOf({ store, space: "main" }, "records");
  const Checked = z.object({ position: z.object({ seq: z.int() }) });
  const checked = async () => (await readCursor(records, "late-replies", Checked)).value?.position.seq;
  await expect.poll(checked, POLL).toBeGreaterThanOrEqual(lastSeq);

  const restart = async () => {
    await restartDelivery();
    const { seq } = await storeMessage(store, peer.me.principal, shop.me.principal, {});
    await expect.poll(checked, POLL).toBeGreaterThanOrEqual(seq);
  };
  const { reads } = await costOf(restart, new RegExp(`inst\\.${shop.me.id}\\.`));
  expect(reads).toBeGreaterThan(0);
  expect(reads).toBeLessThan(10);
});

test("a late reply among thousands of unchecked messages is removed without reading each", async () => {
  const { messageId } = await ticket("gapx");
  await erase("gapx");
  const sendToShop = (fields: object) => storeMessage(store, peer.me.principal, shop.me.principal, fields);
  process.kill(space.pid("delivery"), "SIGSTOP");
  await times(SEGMENT.messages, () => sendToShop({}));
  const { seq } = await sendToShop({ replyTo: messageId });
  const readReply = () => leaderGet(store, spaceNames("main").dm, seq);
  expect(await readReply()).toBeDefined();
  const removeReply = async () => {
    await restartDelivery();
    await expect.poll(readReply, POLL).toBeUndefined();
  };
  expect((await costOf(removeReply, new RegExp(`inst\\.${shop.me.id}\\.`))).reads).toBeLessThan(MAX_READS);
});
