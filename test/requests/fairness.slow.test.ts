/** Roles with limits for each caller, with a real broker and two delivery services. */
import { setTimeout as sleep } from "node:timers/promises";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { storeRoleLimits } from "../../cli/requests/limits.ts";
import type { RequestHandler, Session } from "../../shared/sdk/index.ts";
import { type DeliveryService, type TestSpace, startSpace } from "../support/spaces/space.ts";

const POLL = { timeout: 60_000 };
const WIDE = { maxOpenRequests: 10_000, maxRequestsPerHour: 100_000, maxFileMiB: 100 };
/** The time for which a delivery service may use a role's earlier limits. */
const LIMITS_CACHE_MS = 1100;
let space: TestSpace;
let second: DeliveryService;
let count = 0;

beforeAll(async () => {
  space = await startSpace();
  second = space.startDelivery();
  await second.ready();
});
afterAll(() => space.stop());

const operatorCall = async (endpoint, command, args) => ({ data: await space.call(command, args, { endpoint }) });
const setLimits = (role: string, perCaller) => storeRoleLimits(operatorCall, { role, perCaller });

async function actor(role?: string): Promise<Session> {
  const session = await space.sessions.minted({ actor: `actor${(count += 1)}`, ...(role && { role }) });
  onTestFinished(() => session.close());
  return session;
}

/** `serve` starts a holder that handles one request at a time. `started` lists the texts in that order. */
async function newRole(limits?: object) {
  const role = `role${(count += 1)}`;
  if (limits !== undefined) await setLimits(role, { ...WIDE, ...limits });
  const holder = await actor(role);
  const started: string[] = [];
  const serve = (handler: RequestHandler = () => "done") =>
    holder.onRequest((request) => (started.push(request.text), handler(request)));
  return { role, to: { role }, holder, started, serve };
}

const sendMany = (caller: Session, to, size: number, options?) =>
  Promise.all(Array.from({ length: size }, (_, n) => caller.request(to, `flood ${n}`, options?.(n))));

test("with 1,000 requests of one caller waiting, another caller's request is among the next few to start", async () => {
  // The hourly limit ends the test before the whole flood has been served.
  const { to, started, serve } = await newRole({ maxRequestsPerHour: 50 });
  const [flooder, other] = [await actor(), await actor()];
  await sendMany(flooder, to, 1000);
  const request = await other.request(to, "other");

  serve();

  expect(await request.result()).toMatchObject({ state: "answered" });
  expect(started.indexOf("other")).toBeLessThanOrEqual(4);
  await expect.poll(() => started.length, POLL).toBeGreaterThan(50);
  expect(new Set(started).size).toBe(started.length);
}, 240_000);

test("without limits, a role serves requests in the order of their arrival", async () => {
  const { to, started, serve } = await newRole();
  await sendMany(await actor(), to, 20);
  const request = await (await actor()).request(to, "other");
  serve();
  await request.result();
  expect(started.indexOf("other")).toBe(20);
});

test("requests-waiting counts the sent requests that no agent has started on", async () => {
  const { to } = await newRole();
  await sendMany(await actor(), to, 3);
  const { data } = await operatorCall("delivery", "requests-waiting", { minAgeMs: 0 });
  expect(data.recipients).toContainEqual({ to, count: 3, oldestAgeMs: expect.any(Number) });
});

test("a caller's requests start in the order in which it sent them", async () => {
  const { to, started, serve } = await newRole({});
  const caller = await actor();
  const texts = Array.from({ length: 12 }, (_, n) => `request ${n}`);
  for (const text of texts) await caller.request(to, text);
  serve();
  await expect.poll(() => started, POLL).toEqual(texts);
});

test("follow-ups, which go to a holder directly, also wait for their caller's turn", async () => {
  const { to, started, serve } = await newRole({});
  const [flooder, other] = [await actor(), await actor()];
  const inThread = (n: number) => ({ thread: `t${n}` });
  let blocked = Promise.resolve();
  serve(() => blocked.then(() => "done"));
  await (await other.request(to, "first", inThread(0))).result();
  await Promise.all((await sendMany(flooder, to, 20, inThread)).map((each) => each.result()));
  const unblock = Promise.withResolvers<void>();
  blocked = unblock.promise;
  started.length = 0;

  await sendMany(flooder, to, 20, inThread);
  const request = await other.request(to, "other", inThread(0));
  unblock.resolve();

  await request.result();
  expect(started.indexOf("other")).toBeLessThanOrEqual(5);
  await expect.poll(() => started.length, POLL).toBe(21);
});

test("a new caller waits behind at most two follow-ups, although its holder reads those first", async () => {
  const { to, started, serve } = await newRole({});
  const [flooder, other] = [await actor(), await actor()];
  const inThread = (n: number) => ({ thread: `t${n % 6}` });
  let blocked = Promise.resolve();
  serve(() => blocked.then(() => sleep(30, "done")));
  await Promise.all((await sendMany(flooder, to, 6, inThread)).map((each) => each.result()));
  const unblock = Promise.withResolvers<void>();
  blocked = unblock.promise;
  started.length = 0;

  await sendMany(flooder, to, 60, inThread);
  await expect.poll(() => started.length, POLL).toBe(1);
  const request = await other.request(to, "other");
  unblock.resolve();

  await request.result();
  // One had started before, and the second delivery service can let one more through.
  expect(started.indexOf("other")).toBeLessThanOrEqual(4);
  await expect.poll(() => started.length, POLL).toBe(61);
});

test("a follow-up does not wait for a request that a client has taken without saying that it has started", async () => {
  const { role, to, holder } = await newRole({});
  const [caller, other] = [await actor(), await actor()];
  holder.onItem(async ({ text, from, id }) => {
    if (text !== "slow") await holder.dm(from.id, role, { replyTo: id });
  });
  await (await caller.request(to, "first", { thread: "t" })).result();
  const slow = await other.request(to, "slow");
  expect(await (await caller.request(to, "second", { thread: "t" })).result()).toMatchObject({ state: "answered" });
  expect(await slow.status()).toMatchObject({ state: "waiting" });
});

test("two calls with one key both get the request, even if it takes the caller's last place", async () => {
  const { to } = await newRole({ maxOpenRequests: 1 });
  const caller = await actor();
  for (let round = 0; round < 10; round += 1) {
    const send = () => caller.request(to, "hello", { idempotencyKey: `key ${round}` });
    const [first, second] = await Promise.all([send(), send()]);
    expect(second.id).toBe(first.id);
    await first.cancel();
  }
});

test("a repeat whose file is over the caller's limit is not reported as not executed", async () => {
  const { to } = await newRole({ maxFileMiB: 1 });
  const caller = await actor();
  const files = [{ name: "a", content: "x".repeat(700_000) }];
  const send = (idempotencyKey: string) => caller.request(to, "see the file", { files, idempotencyKey });
  const { id } = await send("first");
  await expect(send("first")).rejects.toMatchObject({ outcome: "unknown", message: expect.stringContaining(id) });
  await expect(send("second")).rejects.toMatchObject({ outcome: "not-executed" });
});

test("the requests that one agent makes for two callers wait for each caller's turn, and are not refused", async () => {
  const [lead, peer] = [await newRole(), await newRole({ maxOpenRequests: 1 })];
  const children = [];
  const inbox = lead.holder.inbox();
  for (const [text, size] of [
    ["flood", 20],
    ["other", 1],
  ] as const) {
    await (await actor()).request(lead.to, text);
    let parent = (await inbox.next()).value;
    while (parent.kind !== "ask") parent = (await inbox.next()).value;
    for (let n = 0; n < size; n += 1) children.push(await lead.holder.request(peer.to, text, { parent }));
  }

  peer.serve();

  await Promise.all(children.map((child) => child.result()));
  expect(peer.started).toHaveLength(21);
  expect(peer.started.indexOf("other")).toBeLessThanOrEqual(4);
});

test("a caller at maxOpenRequests is refused until one has ended, but can repeat a request", async () => {
  const { to } = await newRole({ maxOpenRequests: 3 });
  const [caller, other] = [await actor(), await actor()];
  const send = (key: string) => caller.request(to, "hello", { idempotencyKey: key });
  const sent = [await send("a"), await send("b"), await send("c")];

  await expect(send("d")).rejects.toMatchObject({
    code: "failed-precondition",
    message: expect.stringContaining("allows each caller 3"),
  });
  expect((await send("c")).id).toBe(sent[2].id);
  expect(await (await other.request(to, "hello")).status()).toMatchObject({ state: "waiting" });
  await sent[0].cancel();
  expect(await (await send("d")).status()).toMatchObject({ state: "waiting" });
});

test("requests that are sent at once exceed maxOpenRequests by at most one for the second process", async () => {
  const { to } = await newRole({ maxOpenRequests: 5 });
  const caller = await actor();
  const sends = await Promise.allSettled(Array.from({ length: 40 }, () => caller.request(to, "hello")));
  expect(sends.filter(({ status }) => status === "fulfilled").length).toBeOneOf([5, 6]);
});

test("a caller at maxRequestsPerHour waits while others are served, also after a restart, until the limit is raised", async () => {
  const { role, to, started, serve } = await newRole({ maxRequestsPerHour: 2 });
  const [caller, other] = [await actor(), await actor()];
  serve();
  for (const text of ["one", "two"]) await (await caller.request(to, text)).result();
  for (const service of [space.delivery, second]) await service.kill("SIGKILL");
  for (const service of [space.delivery, second]) service.restart();
  await Promise.all([space.delivery.ready(), second.ready()]);

  const held = await caller.request(to, "three");
  await (await other.request(to, "other")).result();

  expect(started).toEqual(["one", "two", "other"]);
  expect(await held.status()).toMatchObject({ state: "waiting", text: expect.stringContaining("in an hour") });
  await setLimits(role, WIDE);
  expect(await held.result()).toMatchObject({ state: "answered", text: "done" });
});

test("held requests are sent when the limits are removed, unless they were cancelled or have expired", async () => {
  const { role, to, started, serve } = await newRole({ maxRequestsPerHour: 1 });
  const caller = await actor();
  serve();
  await (await caller.request(to, "first")).result();
  await (await caller.request(to, "cancelled")).cancel();
  expect(await (await caller.request(to, "expired", { timeoutMs: 300 })).result()).toMatchObject({ state: "expired" });
  const held = await caller.request(to, "held");

  await setLimits(role, undefined);

  await held.result();
  expect(started).toEqual(["first", "held"]);
});

test("a caller's tiny files count as the quota counts them, and do not use up another caller's limit", async () => {
  const { role, to, serve } = await newRole({ maxFileMiB: 1 });
  const [caller, other] = [await actor(), await actor()];
  serve();
  const send = (from: Session, n: number) =>
    from.request(to, "see the file", { files: [{ name: "a", content: `${n}` }] });
  const storedFiles = async () => (await operatorCall("delivery", "file-usage", {})).data.files;
  for (let n = 0; n < 8; n += 1) await send(caller, n);
  const before = await storedFiles();

  await expect(send(caller, 8)).rejects.toMatchObject({ message: expect.stringContaining("1 MiB for each caller") });

  expect(await storedFiles()).toBe(before);
  expect(await (await send(other, 8)).result()).toMatchObject({ state: "answered" });
  await setLimits(role, WIDE);
  await sleep(LIMITS_CACHE_MS);
  expect(await (await send(caller, 8)).result()).toMatchObject({ state: "answered" });
});

test("a member cannot read or set a role's limits", async () => {
  const { call } = await actor();
  await expect(storeRoleLimits(call, { role: "any" })).rejects.toMatchObject({ code: "permission-denied" });
});
