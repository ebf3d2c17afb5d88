/** A holder that starts on a role's request at once begins it in place of taking it. */
import { jetstreamManager } from "@nats-io/jetstream";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { brokerAnycastStore } from "../../services/delivery/anycast/store.ts";
import { withBegun } from "../../services/delivery/anycast/untaken.ts";
import { bucketOf } from "../../shared/core/broker/storage/bucket.ts";
import { requestKey } from "../../shared/requests/rows.ts";
import type { InboxItem, Session } from "../../shared/sdk/index.ts";
import { leaveRole } from "../../shared/sdk/session/role-controls.ts";
import { take } from "../support/spaces/sessions.ts";
import { type TestSpace, startSpace } from "../support/spaces/space.ts";

const POLL = { timeout: 30_000, interval: 20 };
let space: TestSpace;
let store: Awaited<ReturnType<TestSpace["openStore"]>>;
let count = 0;

beforeAll(async () => {
  space = await startSpace();
  store = await space.openStore("main");
  space.defer(store.close);
});
afterAll(() => space.stop());

async function actor(role?: string): Promise<Session> {
  const session = await space.sessions.minted({ actor: `actor${(count += 1)}`, ...(role && { role }) });
  onTestFinished(() => session.close());
  return session;
}

/** Its requests stay open until `finish` is called. */
async function slowHolder(role: string) {
  const [session, started] = [await actor(role), [] as string[]];
  const { promise, resolve: finish } = Promise.withResolvers<string>();
  onTestFinished(() => finish("ended"));
  session.onRequest(({ text }) => (started.push(text), promise), { concurrency: 4 });
  return { session, started, finish };
}

const rowOf = async ({ me }: Session, id: string) =>
  (await bucketOf({ store: store.nc, space: "main" }, "records").get(requestKey(me.principal, id))).value;

test("a handler's request needs no take and no notice, but that of an inbox's reader does", async () => {
  const [sender, handler, reader] = [await actor(), await slowHolder("handled"), await actor("read")];
  const notices: InboxItem[] = [];
  sender.onItem((item) => void notices.push(item));
  const begun = await sender.request({ role: "handled" }, "work");
  await expect.poll(() => handler.started, POLL).toEqual(["work"]);
  const taken = await sender.request({ role: "read" }, "work");
  await take(reader, 1);
  await expect.poll(() => notices, POLL).toMatchObject([{ notice: { role: "read" } }]);
  expect(await begun.status()).toMatchObject({ state: "working", agent: handler.session.me.id });

  // The check for holders that fetch requests without taking them counts each of the two once.
  const queued = [];
  for (const [role, { id }] of Object.entries({ handled: begun, read: taken })) {
    await expect.poll(() => rowOf(sender, id), POLL).toHaveProperty("seq");
    queued.push({ role, seq: (await rowOf(sender, id))["seq"] });
  }
  const counts = await withBegun(brokerAnycastStore(store.nc, "main"), new Map([["read", 1]]), queued);
  expect(Object.fromEntries(counts)).toEqual({ handled: 1, read: 1 });
});

test("a broker that has forgotten a delivery makes it again, and no second holder gets the request", async () => {
  const [sender, first] = [await actor(), await slowHolder("forgotten")];
  const request = await sender.request({ role: "forgotten" }, "begun");
  await expect.poll(() => first.started, POLL).toEqual(["begun"]);
  const second = await slowHolder("forgotten");
  await leaveRole(first.session);

  // A crash loses the consumer's last changes. A new consumer has lost them all.
  const { consumers } = await jetstreamManager(store.nc);
  const { config } = await consumers.info("TASK_main", "svc_forgotten");
  await consumers.delete("TASK_main", "svc_forgotten");
  await consumers.add("TASK_main", config);
  const later = await sender.request({ role: "forgotten" }, "later");
  await expect.poll(() => second.started, POLL).toEqual(["later"]);
  expect((await consumers.info("TASK_main", "svc_forgotten")).delivered.consumer_seq).toBe(2);

  first.finish("from the first");
  second.finish("from the second");
  expect([(await request.result()).text, (await later.result()).text]).toEqual(["from the first", "from the second"]);
});

test("a request from before the service's connection is taken, because the broker may have crashed since", async () => {
  const sender = await actor();
  const takenRoles: string[] = [];
  sender.onItem(({ notice }) => void takenRoles.push(notice?.role ?? "a reply"));
  await sender.request({ role: "earlier" }, "work");
  await space.delivery.kill();
  space.delivery.restart();
  await sender.request({ role: "later" }, "work");

  const later = await slowHolder("later");
  await expect.poll(() => later.started, POLL).toEqual(["work"]);
  const earlier = await slowHolder("earlier");
  await expect.poll(() => earlier.started, POLL).toEqual(["work"]);
  await expect.poll(() => takenRoles, POLL).toEqual(["earlier"]);
});

test("of requests that open one thread together, only one is sent, and the others follow it to its holder", async () => {
  const [sender, holders] = [await actor(), [await actor("threaded"), await actor("threaded")]];
  let [running, mostRunning] = [0, 0];
  for (const holder of holders) {
    holder.onRequest(
      async ({ isFollowUp }) => {
        mostRunning = Math.max(mostRunning, (running += 1));
        await new Promise((resolve) => setTimeout(resolve, 20));
        running -= 1;
        return `${holder.me.id} ${isFollowUp}`;
      },
      { concurrency: 8 },
    );
  }
  // The SDK would send a thread's requests one after another.
  const args = {
    op: "send",
    to: { role: "threaded" },
    parts: [{ kind: "text", text: "work" }],
    name: "a",
    thread: "t",
  };
  const reports = await Promise.all(
    ["a", "b", "c", "d"].map((key) => sender.call("delivery", "request", { ...args, key })),
  );
  const results = await Promise.all(reports.map(({ data }) => sender.requests.get(data["id"]).result()));
  const { agent } = results[0];
  expect(results.map(({ text }) => text).toSorted()).toEqual([false, true, true, true].map((is) => `${agent} ${is}`));
  expect(mostRunning).toBe(1);
});
