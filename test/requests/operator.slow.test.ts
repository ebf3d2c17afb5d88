/** The operator lists, shows, cancels and retries every sender's requests. */
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { listRequests, retryRequest, showRequest } from "../../cli/requests/operator/connection.ts";
import { whenAborted } from "../../shared/core/async/wait.ts";
import { mapConcurrent } from "../../shared/core/async/map-concurrent.ts";
import { bucketOf } from "../../shared/core/broker/storage/bucket.ts";
import { leaderRead } from "../../shared/core/broker/storage/leader.ts";
import { runActor } from "../../shared/identity/rows/runs.ts";
import { a2aThread } from "../../shared/requests/contract/a2a-tasks.ts";
import { RequestRow, a2aTaskKey, requestKey, retryIdFor } from "../../shared/requests/rows.ts";
import type { RequestHandler, Session } from "../../shared/sdk/index.ts";
import { type TestSpace, startSpace } from "../support/spaces/space.ts";

const POLL = { timeout: 30_000 };
const refused = (text: string) => ({ code: "failed-precondition", message: expect.stringContaining(text) });
let space: TestSpace;
let alice: Session;
let count = 0;

beforeAll(async () => {
  space = await startSpace();
  await space.startDelivery().ready();
  alice = await space.sessions.minted({ actor: "alice" });
});
afterAll(() => space.stop());

const call = async (endpoint, command, args) => ({ data: await space.call(command, args, { endpoint }) });
const operator = (command: string, id: string) => space.call(command, { id }, { endpoint: "delivery" });
const retry = (id: string) => retryRequest(call, { id });
const idsOf = async (filter: object, limit = 1000) =>
  (await listRequests(call, filter, { limit })).requests.map(({ id }) => id);

async function holder(handler?: RequestHandler) {
  count += 1;
  const role = `role${count}`;
  const session = await space.sessions.minted({ actor: `agent${count}`, role });
  onTestFinished(() => session.close());
  if (handler !== undefined) session.onRequest(handler, { concurrency: 16 });
  return { session, role: { role }, agent: { agent: session.me.id } };
}

const fail: RequestHandler = () => {
  throw new Error("the database is down");
};

async function failed(...args: Parameters<Session["request"]>): Promise<string> {
  const { id, state } = await (await alice.request(...args)).result();
  expect(state).toBe("failed");
  return id;
}

/** Changes a row of alice's, to get a state that a crash or an earlier release leaves. */
async function rewrite(id: string, change: (row: RequestRow) => Partial<RequestRow>): Promise<void> {
  const { nc, close } = await space.openStore("main");
  onTestFinished(close);
  await bucketOf({ store: nc, space: "main" }, "records").update(requestKey(alice.me.principal, id), (stored) => {
    const row = RequestRow.parse(stored);
    return { ...row, ...change(row) };
  });
}

test("the list has every sender's requests, and filters them", async () => {
  const [good, bad] = [await holder(() => "ok"), await holder(fail)];
  const bob = await space.sessions.minted({ actor: "bob" });
  const answered = (await (await bob.request(good.role, "hello", { thread: "ticket" })).result()).id;
  const between = Date.now();
  const broken = await failed(bad.agent, "hello", { thread: "ticket" });
  const waiting = (await alice.request({ role: "nobody" }, "hello")).id;
  const overdue = await bob.request({ role: "nobody" }, "hello", { timeoutMs: 300 });
  await expect.poll(() => idsOf({ states: ["expired"] }), POLL).toEqual([overdue.id]);

  expect(await idsOf({})).toEqual([overdue.id, waiting, broken, answered]);
  expect(await idsOf({ states: ["failed", "waiting"] })).toEqual([waiting, broken]);
  expect(await idsOf(good.role)).toEqual([answered]);
  expect(await idsOf(good.agent)).toEqual([answered]);
  expect(await idsOf({ agent: bad.session.me.principal.actor })).toEqual([broken]);
  expect(await idsOf({ sender: "bob" })).toEqual([overdue.id, answered]);
  expect(await idsOf({ sender: alice.me.id, thread: "ticket" })).toEqual([broken]);
  expect(await idsOf({ createdBefore: between })).toEqual([answered]);
  expect(await idsOf({ createdAfter: between, thread: "ticket" })).toEqual([broken]);
  expect(await listRequests(call, { states: ["failed"] }, { limit: 1 })).toEqual({
    requests: [expect.objectContaining({ sender: alice.me.id, reason: "the database is down" })],
  });
  await expect(idsOf({ sender: "*" })).rejects.toMatchObject({ code: "bad-request" });
});

test("the pages of a list have each request once, also with large rows", async () => {
  const sender = await space.sessions.minted({ actor: "busy" });
  const sizes = Array.from({ length: 130 }, (_, index) => (index < 25 ? 200_000 : 1));
  const sent = await mapConcurrent(sizes, 8, (size) => sender.request({ role: "unheld" }, "x".repeat(size)));
  const pages: string[][] = [];
  let cursor: number | undefined;
  do {
    const page = await listRequests(call, { sender: "busy" }, { limit: 60, cursor });
    pages.push(page.requests.map(({ id }) => id));
    ({ cursor } = page);
  } while (cursor !== undefined);
  expect(pages.map((page) => page.length)).toEqual([60, 60, 10]);
  expect(pages.flat().toSorted()).toEqual(sent.map(({ id }) => id).toSorted());
  await mapConcurrent(sent, 8, (request) => request.cancel());
});

test("cancelling interrupts the agent, tells the sender why, and starts the thread's next request", async () => {
  const bob = await holder(({ text, signal }) => (text === "stuck" ? whenAborted(signal).then(() => "late") : "ok"));
  const stuck = await alice.request(bob.role, "stuck", { thread: "t" });
  const next = await alice.request(bob.role, "next", { thread: "t" });
  await expect.poll(async () => (await stuck.status()).state, POLL).toBe("working");
  expect(await operator("request-cancel", stuck.id)).toMatchObject({ state: "cancelled" });
  expect(await stuck.result()).toMatchObject({ state: "cancelled", text: "the operator cancelled it" });
  expect(await next.result()).toMatchObject({ state: "answered" });
  expect(await operator("request-cancel", next.id)).toMatchObject({ state: "answered" });
});

describe.each(["role", "agent"] as const)("a retry of a request to one %s", (kind) => {
  test("runs once, with the same sender, content, files, schema and thread", async () => {
    const received: object[] = [];
    const bob = await holder(async ({ text, from, thread, schema, files }) => {
      const file = Buffer.from(await bob.session.files.read(files[0])).toString();
      if (received.push({ text, from: from.id, thread, schema, file }) === 1) throw new Error("not yet");
      return { value: { ok: true } };
    });
    const options = { thread: "t", schema: { ok: "boolean" }, files: [{ name: "a", content: Buffer.from("bytes") }] };
    const id = await failed(bob[kind], "hello", options);
    const results = await Promise.all(Array.from({ length: 8 }, () => retry(id)));
    expect(results.filter(({ isNew }) => isNew)).toHaveLength(1);

    const { state, retriedAs = "" } = await alice.requests.get(id).status();
    expect(state).toBe("failed");
    expect(results.map(({ request }) => request.id)).toEqual(results.map(() => retriedAs));
    expect(await alice.requests.get(retriedAs).result()).toMatchObject({ state: "answered", value: { ok: true } });
    expect(await retry(id)).toMatchObject({ isNew: false, request: { state: "answered", retryOf: id } });
    const asked = { text: "hello", from: alice.me.id, thread: "t", schema: options.schema, file: "bytes" };
    expect(received).toEqual([asked, asked]);
  });

  test("keeps its JSON Schema", async () => {
    const values = [{ n: 1 }, { n: 2 }, { n: 3 }];
    const bob = await holder(() => ({ value: values.shift() }));
    const id = await failed(bob[kind], "hello", { jsonSchema: { properties: { n: { const: 3 } } } });
    const second = (await retry(id)).request.id;
    expect(await alice.requests.get(second).result()).toMatchObject({ state: "failed" });
    const third = (await retry(second)).request.id;
    expect(await alice.requests.get(third).result()).toMatchObject({ state: "answered", value: { n: 3 } });
  });

  test("works after it has expired, or was cancelled before it was sent", async () => {
    const bob = await holder();
    const expired = await alice.request(bob[kind], "expired", { thread: "t", timeoutMs: 1000 });
    const cancelled = await alice.request(bob[kind], "cancelled", { thread: "t" });
    await cancelled.cancel();
    expect(await expired.result()).toMatchObject({ state: "expired" });
    bob.session.onRequest(({ text }) => `got ${text}`);
    for (const [text, { id }] of Object.entries({ expired, cancelled })) {
      const { request } = await retryRequest(call, { id, timeoutMs: 60_000 });
      expect(await alice.requests.get(request.id).result()).toMatchObject({ text: `got ${text}` });
    }
  });
});

test("repeating a retry that stopped halfway sends the request", async () => {
  let attempts = 0;
  const bob = await holder((request) => ((attempts += 1) === 1 ? fail(request) : "ok"));
  const id = await failed(bob.role, "hello");
  await rewrite(id, (row) => ({ retriedAs: retryIdFor(row) }));
  expect((await showRequest(call, id)).whyNoRetry).toBeUndefined();
  const { request, isNew } = await retry(id);
  expect(isNew).toBe(true);
  expect(await alice.requests.get(request.id).result()).toMatchObject({ state: "answered" });
  expect(attempts).toBe(2);
});

test("a retry is refused, with the reason, if it could not work", async () => {
  const [good, bad] = [await holder(() => "ok"), await holder(fail)];
  const open = await alice.request({ role: "nobody" }, "hello");
  await expect(retry(open.id)).rejects.toMatchObject(refused("it is still waiting"));
  const answered = await (await alice.request(good.role, "hello")).result();
  await expect(retry(answered.id)).rejects.toMatchObject(refused("it has ended as answered"));
  await expect(retry(`req_${"0".repeat(24)}`)).rejects.toMatchObject({ code: "not-found" });

  const old = await failed(bad.role, "hello");
  await rewrite(old, () => ({ content: undefined }));
  await expect.poll(async () => (await showRequest(call, old)).text, POLL).toBeUndefined();
  await expect(retry(old)).rejects.toMatchObject(refused("its content is no longer stored"));

  const file = { kind: "artifact", name: "gone.pdf", mediaType: "x/y", digest: `sha256:${"0".repeat(64)}`, size: 1 };
  await expect(retry(await failed(bad.role, [file]))).rejects.toMatchObject(refused("gone.pdf is no longer stored"));

  const erased = await failed(bad.agent, "secret");
  await rewrite(erased, () => ({ erasedAt: Date.now() }));
  await expect(retry(erased)).rejects.toMatchObject(refused("it has been erased"));
  expect(JSON.stringify(await showRequest(call, erased))).not.toContain("secret");
});

test("a request's details have its descendants, and only the first can be retried", async () => {
  const leaf = await holder(fail);
  const middle = await holder(async ({ ask }) => (await ask(leaf.role, "leaf")).state);
  const lead = await holder(async ({ ask }) => ({ state: "failed", text: (await ask(middle.agent, "middle")).text }));
  const id = await failed(lead.role, "root");
  const { descendants, ...details } = await showRequest(call, id);
  expect(details).toMatchObject({ text: "root", reply: "failed", usage: { requests: 3 }, omitted: 0 });
  expect(descendants).toMatchObject([
    { to: middle.agent, parent: id, state: "answered" },
    { to: leaf.role, parent: descendants[0].id, state: "failed", reason: "the database is down" },
  ]);
  await expect(retry(descendants[1].id)).rejects.toMatchObject({ next: `retry ${id} instead` });
});

test("an A2A context's requests are listed in pages, with those of its runs", async () => {
  const { nc, close } = await space.openStore("main");
  onTestFinished(close);
  const { role } = await holder();
  const run = await space.sessions.minted({ actor: runActor("run1") });
  onTestFinished(() => run.close());
  const sender = { ...alice.me.principal, uid: "u" };
  for (const [index, work] of [{ requestId: "r" }, { runId: "run1", checkpoints: [] }].entries()) {
    const id = String(index).repeat(32);
    const task = { id, publication: "help", contextId: "wanted", work, messages: [], history: [], lastMessageAt: 0 };
    await bucketOf({ store: nc, space: "main" }, "records").tryCreate(a2aTaskKey(sender, id), { v: 1, sender, task });
  }
  const expected: string[] = [];
  for (const from of [run, alice, run, alice, run]) {
    const request = await from.request(role, "text", from === alice ? { thread: a2aThread("help", "wanted") } : {});
    expected.unshift((await request.cancel()).id);
  }
  await alice.request(role, "text", { thread: a2aThread("help", "other") });

  const listed: string[] = [];
  for (let cursor: number | undefined = Number.MAX_SAFE_INTEGER; cursor !== undefined;) {
    const page = await listRequests(call, { thread: "wanted" }, { limit: 2, cursor });
    listed.push(...page.requests.map(({ id }) => id));
    ({ cursor } = page);
  }
  expect(listed).toEqual(expected);
  expect(await idsOf({ thread: "wanted", sender: "alice" })).toEqual([expected[1], expected[3]]);
});

test("the list is complete after the newest row of the bucket has been removed", async () => {
  const { id } = await alice.request({ role: "nobody" }, "hello");
  const { nc, close } = await space.openStore("main");
  onTestFinished(close);
  const records = bucketOf({ store: nc, space: "main" }, "records");
  // This happens by itself some seconds after a request, when a row with a short lifetime expires.
  const listAfterExpiry = async () => {
    await records.put("limits.short-lived", {}, { ifRevision: 0, ttlSeconds: 1 });
    await expect.poll(() => records.get("limits.short-lived"), POLL).toBeUndefined();
    const ids = await idsOf({});
    return { ids, isLastRemoved: (await leaderRead(nc, records.stream, { last_by_subj: ">" })) === undefined };
  };
  await expect.poll(listAfterExpiry, POLL).toEqual({ ids: expect.arrayContaining([id]), isLastRemoved: true });
});
