/** An inbox with one replica, on three brokers. Its ack wait is an hour here, so a message that is left to it never arrives. */
import { rmSync } from "node:fs";
import { join } from "node:path";
import { jetstreamManager } from "@nats-io/jetstream";
import { afterAll, beforeAll, expect, test } from "vitest";
import { retry } from "../../shared/core/async/retry.ts";
import { inboxConsumer } from "../../shared/messaging/server/inbox-state.ts";
import type { InboxItem } from "../../shared/sdk/index.ts";
import { startLink } from "../support/broker/tcp-link.ts";
import { setInboxReplicas } from "../support/identity/inboxes.ts";
import { texts } from "../support/spaces/sessions.ts";
import { type TestSpace, startSpace } from "../support/spaces/space.ts";
import { neverRedeliver } from "./support/never-redeliver.ts";

let space: TestSpace;
beforeAll(async () => {
  space = await startSpace({ cluster: true, pinDaemons: true });
  await setInboxReplicas(await space.store(), 1);
});
afterAll(() => space?.stop());

/** An actor whose inbox has one replica, on a broker other than `avoided`. */
async function inboxOfOneReplica(name: string, avoided?: string) {
  const store = await space.store();
  const { consumers } = await jetstreamManager(store, { timeout: 30_000 });
  for (let attempt = 0; ; attempt += 1) {
    const { text, view } = await space.mint({ actor: `${name}${attempt}` });
    const { stream, name: durable } = inboxConsumer("main", view, "dm");
    const info = () => consumers.info(stream, durable);
    await neverRedeliver(store);
    await consumers.update(stream, durable, { num_replicas: 1 });
    const isSingle = ({ cluster }) => Boolean(cluster.leader) && !cluster.replicas?.length && !("desired" in cluster);
    const { cluster } = await retry({ until: isSingle, retryIf: () => true, delay: 200, timeoutMs: 60_000 }, info);
    if (cluster.leader !== avoided) return { credentials: { kind: "static", text } as const, info };
  }
}

/** Reads without acknowledging. */
async function startReader(options: Parameters<TestSpace["sessions"]["own"]>[0]) {
  const session = await space.sessions.own(options);
  const items: InboxItem[] = [];
  session.onItem((item) => new Promise(() => items.push(item)), { concurrency: 8 });
  return { session, items };
}

test("a message that went to a broken connection returns without a later message, and a held one does not", async () => {
  const { credentials, info } = await inboxOfOneReplica("cut");
  const link = await startLink(space.broker.port);
  const { session, items } = await startReader({ credentials, servers: [link.url], limits: { pullExpiresMs: 8000 } });
  const sender = await space.sessions.minted({ actor: "sender" });
  await sender.dm(session.me.id, "held");
  await expect.poll(() => texts(items)).toEqual(["held"]);
  await expect.poll(info).toMatchObject({ num_waiting: 1 });

  link.stall();
  await sender.dm(session.me.id, "stranded");
  await expect.poll(() => link.stalledText()).toContain("stranded");
  link.cut();

  await expect.poll(() => texts(items)).toEqual(["held", "stranded"]);
  expect(items.map(({ deliveries }) => deliveries)).toEqual([1, 2]);
});

test("a message that went to a reader's broker returns after that broker is wiped", async () => {
  const { credentials, info } = await inboxOfOneReplica("wiped", "n2");
  const [store, broker] = [await space.store(), space.brokers[2]];
  // The message must be stored while the broker is frozen, so another one has to lead the stream.
  const { streams } = await jetstreamManager(store, { timeout: 30_000 });
  const leader = async () => (await streams.info("DM_main")).cluster?.leader;
  if ((await leader()) === "n2") await store.request("$JS.API.STREAM.LEADER.STEPDOWN.DM_main", "", { timeout: 30_000 });
  await expect.poll(leader).toMatch(/n[01]/);
  const { session, items } = await startReader({ credentials, servers: [broker.url], limits: { pullExpiresMs: 8000 } });
  const sender = await space.sessions.minted({ actor: "other" }, { servers: [space.url] });
  await sender.dm(session.me.id, "held");
  await expect.poll(() => texts(items)).toEqual(["held"]);
  await expect.poll(info).toMatchObject({ num_waiting: 1 });

  broker.freeze();
  await sender.dm(session.me.id, "stranded");
  await broker.kill();
  for (const folder of ["store", "accounts"]) rmSync(join(space.state, "n2", folder), { recursive: true });
  await broker.restart();

  await expect.poll(() => texts(items)).toEqual(["held", "stranded"]);
});
