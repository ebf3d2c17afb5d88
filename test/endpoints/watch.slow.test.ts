/** An endpoint's records and events, written with `cotal/endpoint` and watched through the delivery service. */
import { afterAll, beforeAll, expect, test } from "vitest";
import { apiRequest } from "../../shared/core/broker/api.ts";
import { type Session, watchEvents, watchRecords } from "../../shared/sdk/index.ts";
import type { Host } from "../../shared/sdk/endpoint/index.ts";
import { jsApi } from "../../shared/core/contract/broker-subjects.ts";
import { dataSubject } from "../../shared/endpoints/contract/wire/data-subjects.ts";
import { DEPLOY, deployed, failed, hostDeploy, release } from "../support/endpoints/deploy-endpoint.ts";
import { failure } from "../support/refusal.ts";
import type { Sessions } from "../support/spaces/sessions.ts";
import { type TestSpace, startSpace } from "../support/spaces/space.ts";

let space: TestSpace;
let sessions: Sessions;
let host: Host;
let reader: Session;

beforeAll(async () => {
  space = await startSpace();
  sessions = space.sessions;
  await space.call("endpoint-assign", { endpoint: DEPLOY, owner: "acme" });
  const { text } = await space.mint({ actor: "deploy", capabilities: ["serve"] });
  host = await hostDeploy({ servers: [space.url], credentials: { kind: "static", text } });
  reader = await sessions.minted({ actor: "reader", capabilities: [DEPLOY] });
});
afterAll(async () => {
  await host.drain();
  await space.stop();
});

const codeOf = async (pending: Promise<unknown>) => (await failure(pending)).code;
const once = { follow: false };

async function all<T>(items: AsyncIterable<T>): Promise<T[]> {
  const list: T[] = [];
  for await (const item of items) list.push(item);
  return list;
}

test("W134.02 spec and status have their own revisions, and a lost race is a conflict", async () => {
  const releases = host.records(release);
  const first = await releases.create("api", { image: "1" });
  const second = await releases.setSpec(first, { image: "2" });
  await releases.setStatus(first, "running 1");
  expect(await releases.get("api")).toMatchObject({
    spec: { image: "2" },
    specRevision: second.specRevision,
    status: "running 1",
    observedSpecRevision: first.specRevision,
  });
  expect(await codeOf(releases.setSpec(first, { image: "3" }))).toBe("conflict");
  expect(await codeOf(releases.setStatus(second, "running 2"))).toBe("conflict");
  expect(await codeOf(releases.delete(first))).toBe("conflict");
  expect(await codeOf(releases.setSpec(second, { image: 3 } as never))).toBe("bad-request");
});

test("one of many creates after a delete wins, and does not inherit the old status", async () => {
  const releases = host.records(release);
  await releases.delete(await releases.setStatus(await releases.create("lock", { image: "old" }), "old"));
  const results = await Promise.allSettled(
    Array.from({ length: 20 }, (_, n) => releases.create("lock", { image: `${n}` })),
  );
  const record = await releases.get("lock");
  expect(results.filter(({ status }) => status === "fulfilled")).toEqual([{ status: "fulfilled", value: record }]);
  expect(record?.statusRevision).toBe(0);
});

test("W134.03 a watcher gets the current record, the latest of both keys after falling behind, and the delete", async () => {
  const releases = host.records(release);
  let record = await releases.create("web", { image: "0" });
  const watch = watchRecords(reader, DEPLOY, "release", { id: "web" });
  expect((await watch.next()).value).toEqual({ id: "web", record });
  for (const image of ["1", "2", "3"])
    record = await releases.setStatus(await releases.setSpec(record, { image }), image);
  expect((await watch.next()).value).toEqual({ id: "web", record });
  await releases.delete(record);
  expect((await watch.next()).value).toEqual({ id: "web" });
  expect(await all(watchRecords(reader, DEPLOY, "release", { ...once, id: "web" }))).toEqual([]);
});

test("W135.03 events are replayed in order across pages, and then followed", async () => {
  const after = await host.emit(deployed, "before");
  const sequences: number[] = [];
  for (let n = 0; n < 20; n += 1) sequences.push(await host.emit(deployed, "x".repeat(60_000)));
  expect((await all(watchEvents(reader, DEPLOY, { ...once, after }))).map(({ seq }) => seq)).toEqual(sequences);
  const next = watchEvents(reader, DEPLOY, { after, event: "failed" }).next();
  await host.emit(failed, "live");
  expect((await next).value).toMatchObject({ event: "failed", data: "live", stale: false, gap: false });
  expect(await codeOf(host.emit(deployed, "x".repeat(70_000)))).toBe("bad-request");
  expect(await codeOf(host.emit({ ...deployed, name: "undeclared" }, ""))).toBe("bad-request");
});

test("W135.03 a named capability allows only its own event or kind", async () => {
  const narrow = await sessions.minted({
    owner: "other",
    actor: "narrow",
    capabilities: [`${DEPLOY}:failed`, "serve"],
  });
  const after = (await host.emit(failed, "visible")) - 1;
  expect(await all(watchEvents(narrow, DEPLOY, { ...once, after, event: "failed" }))).toMatchObject([
    { data: "visible" },
  ]);
  for (const watch of [
    watchEvents(narrow, DEPLOY, { event: "deployed" }),
    watchEvents(narrow, DEPLOY),
    watchRecords(narrow, DEPLOY, "release"),
  ]) {
    expect(await codeOf(watch.next())).toBe("permission-denied");
  }
  expect(await all(watchRecords(narrow, DEPLOY, "svc", once))).toMatchObject([{ id: host.instanceId }]);
  expect(await all(watchEvents(host.session, DEPLOY, { ...once, after }))).toHaveLength(1);
});

test("W132.20 an event of an earlier epoch is stale, a malformed one is skipped and a removed one is a gap", async () => {
  const store = await space.store();
  const after = await host.emit(deployed, "read");
  await host.emit(deployed, "removed");
  await apiRequest(store, jsApi.streamPurge("EPE_main"), "purge");
  const topic = "ev.com_example_deploy_v1.deployed";
  const subject = dataSubject("main", {
    category: "epe",
    endpoint: DEPLOY,
    instanceId: host.instanceId,
    epoch: 0,
    topic,
  });
  for (const body of ["{", JSON.stringify({ v: 1, topic, ts: 1, data: "old" })])
    await store.request(subject, body, { timeout: 20_000 });
  expect(await all(watchEvents(reader, DEPLOY, { ...once, after }))).toMatchObject([
    { data: "old", stale: true, gap: true },
  ]);
});

test("aborting or closing the session ends a watch", async () => {
  const session = await sessions.minted({ actor: "leaver", capabilities: [DEPLOY] });
  const abort = new AbortController();
  const [aborted, closed] = [all(watchEvents(session, DEPLOY, abort)), all(watchEvents(session, DEPLOY))];
  abort.abort();
  expect(await aborted).toEqual([]);
  await session.close();
  expect(await closed).toEqual([]);
});
