/** An actor lists the requests that it has sent, and stores its read marks. */
import { afterAll, beforeAll, expect, test } from "vitest";
import { signedIn } from "../../shared/local/signed-in.ts";
import { AFTER_ALL_REQUESTS, MAX_READ_MARKS_BYTES } from "../../shared/requests/contract/own-state.ts";
import type { Session } from "../../shared/sdk/index.ts";
import { type LocalSpace, createLocalSpace, startLocalSpace } from "../support/spaces/local-space.ts";
import { newBackup, runErase, searchStreams } from "./erase/markers.ts";

const POLL = { timeout: 60_000 };
const ROLE = { role: "desk" };
let space: LocalSpace;

const connectAs = (actor: string, where = space): Promise<Session> =>
  where.sessions.own({ credentials: signedIn({ actor, state: where.state }) });
const ownState = async (session: Session, args: object) => (await session.call("delivery", "own-state", args)).data;
const list = (session: Session, args = {}) => ownState(session, { op: "requests", ...args });
const marksOf = async (session: Session, add: object[] = []) =>
  (await ownState(session, { op: "read-marks", add })).marks;
const ask = async (session: Session, text: string, options = {}) =>
  (await session.request(ROLE, text, options)).result();

beforeAll(async () => {
  space = await startLocalSpace();
  await space.json("actor", "grant", "clerk", "--role", "desk");
  const clerk = await space.sessions.own({ credentials: signedIn({ actor: "clerk", state: space.state }), ...ROLE });
  clerk.onRequest(({ text }) => text.toUpperCase());
});
afterAll(() => space.stop());

test("an actor gets its own requests and marks, and neither another actor nor a later one of its name does", async () => {
  const [ann, bob] = [await connectAs("ann"), await connectAs("bob")];
  const { id } = await ask(ann, "mine", { keepText: true });
  await marksOf(ann, [{ name: "chat general", at: 1 }]);

  expect((await list(ann)).requests).toMatchObject([
    { parts: [{ text: "mine" }], report: { id, state: "answered", reply: { parts: [{ text: "MINE" }, {}] } } },
  ]);
  expect(await marksOf(ann)).toHaveLength(1);
  expect([(await list(bob)).requests, await marksOf(bob)]).toEqual([[], []]);

  await ann.close();
  await space.json("actor", "revoke", "ann");
  await space.json("actor", "grant", "ann");
  const successor = await connectAs("ann");
  expect([(await list(successor)).requests, await marksOf(successor)]).toEqual([[], []]);
});

test("a role's answered request has its text only with keepText", async () => {
  const session = await connectAs("keeper");
  await ask(session, "kept", { keepText: true });
  await ask(session, "dropped");

  const texts = async () => (await list(session)).requests.map(({ parts }) => parts?.[0].text);
  await expect.poll(texts, POLL).toEqual(["kept", undefined]);
});

test("pages have every request once, also large ones, and a cursor then gives only changes", async () => {
  const session = await connectAs("pager");
  const ids: string[] = [];
  for (const size of [1, 200_000, 200_000, 1, 1, 1])
    ids.push((await ask(session, "x".repeat(size), { keepText: true })).id);

  const pages = [await list(session, { limit: 2 })];
  while (pages.at(-1).hasMore) pages.push(await list(session, { limit: 2, cursor: pages.at(-1).cursor }));

  const listed = pages.flatMap(({ requests }) => requests);
  expect(listed.map(({ report }) => report.id)).toEqual(ids);
  expect(listed[1].parts[0].text).toHaveLength(200_000);
  const { cursor, requests } = await list(session, { cursor: AFTER_ALL_REQUESTS });
  expect(requests).toEqual([]);
  const { id } = await ask(session, "later");
  expect((await list(session, { cursor })).requests).toMatchObject([{ report: { id } }]);
});

test("an erased request is listed in its thread, without its text or the thread's name", async () => {
  const session = await connectAs("eraser");
  const options = { thread: "customer-17", keepText: true };
  const { id } = await ask(session, "secret", options);
  await ask(session, "other", options);
  const before = await list(session);

  await runErase(space, id);

  const changed = (await list(session, { cursor: before.cursor })).requests.find(({ report }) => report.id === id);
  expect(changed).toMatchObject({ isErased: true, threadId: before.requests[1].threadId });
  expect(JSON.stringify(changed)).not.toMatch(/secret|customer/i);
});

test("marks that arrive together are all merged, and expired ones and the oldest beyond the limit go", async () => {
  const session = await connectAs("reader");
  const range = (seq: number) => ({ name: "dm x", at: seq, ranges: [{ first: seq, last: seq }] });
  await Promise.all([3, 1, 2, 7].map((seq) => marksOf(session, [range(seq), { name: "old", at: 1, expiresAt: 1 }])));

  const ranges = [
    { first: 1, last: 3 },
    { first: 7, last: 7 },
  ];
  expect(await marksOf(session)).toEqual([{ name: "dm x", at: 7, ranges }]);

  for (const letter of "abc") await marksOf(session, [{ name: letter.repeat(MAX_READ_MARKS_BYTES * 0.4), at: 1 }]);
  expect((await marksOf(session)).map(({ name }) => name[0])).toEqual(["b", "c"]);
});

test("a restore keeps marks and requests, and erasing the actor removes its marks", async () => {
  const session = await connectAs("cli");
  await ask(session, "saved", { keepText: true });
  const marks = await marksOf(session, [{ name: "chat markerx-mark", at: 5 }]);
  const restored = await createLocalSpace();
  space.defer(restored.stop);
  await restored.json("restore", await newBackup(space), "--port", String(restored.port));
  await restored.up();

  const again = await connectAs("cli", restored);
  expect(await marksOf(again)).toEqual(marks);
  expect((await list(again)).requests).toMatchObject([{ parts: [{ text: "saved" }] }]);

  expect(await searchStreams(space, "markerx")).not.toEqual([]);
  await runErase(space, "--caller", "cli");
  expect(await searchStreams(space, "markerx")).toEqual([]);
});
