/** Large integers and halves of characters in requests, with a real broker and delivery service. */
import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import { afterAll, beforeAll, expect, test } from "vitest";
import { spaceSubjects } from "../../shared/core/contract/subjects.ts";
import type { RequestOptions, Session } from "../../shared/sdk/index.ts";
import { connectionOf } from "../../shared/sdk/session/connection-of.ts";
import { take } from "../support/spaces/sessions.ts";
import { type TestSpace, startSpace } from "../support/spaces/space.ts";

const ID = "1234567890123456789";
const ORDER = `{"order":${ID}}`;
let space: TestSpace;
let alice: Session;
let count = 0;

beforeAll(async () => {
  space = await startSpace();
  alice = await space.sessions.minted({ actor: "alice" });
  (await space.sessions.minted({ actor: "echo", role: "echo" })).onRequest(({ text, value }) => ({ text, value }));
});
afterAll(() => space.stop());

/** Answers as a client in a language that has 64-bit integers. */
async function answeredWith(part: string, options: RequestOptions) {
  const actor = `raw${(count += 1)}`;
  const bob = await space.sessions.minted({ actor });
  const request = await alice.request({ agent: bob.me.id }, "which order?", options);
  const [{ id: replyTo }] = await take(bob, 1);
  const from = { id: bob.me.id, name: "raw" };
  const reply = JSON.stringify({ id: actor, ts: 1, space: "main", from, to: alice.me.id, replyTo, parts: [] });
  const subject = spaceSubjects("main").inst(alice.me.principal, bob.me.principal);
  connectionOf(bob).publish(subject, reply.replace("[]", `[${part}]`));
  return request.result();
}

test.each([
  ["a data part", `{"kind":"data","data":${ORDER}}`],
  ["text", JSON.stringify({ kind: "text", text: ORDER })],
])("a raw client's large integer in %s keeps its digits, or fails a schema that wants a number", async (_, part) => {
  const [asString, asNumber] = await Promise.all([
    answeredWith(part, { schema: { order: "string" } }),
    answeredWith(part, { schema: { order: "number" } }),
  ]);
  expect(asString).toMatchObject({ state: "answered", value: { order: ID } });
  expect(asNumber).toMatchObject({ state: "failed", text: expect.stringContaining("beyond 2^53 - 1") });
});

test("the SDK sends a number that JavaScript may have rounded, and warns of it", async () => {
  const warned = once(process, "warning");
  const request = await alice.request({ role: "echo" }, [{ kind: "data", data: { order: Number(ID) } }]);
  expect(await request.result()).toMatchObject({ state: "answered", value: { order: Number(ID) } });
  expect(await warned).toMatchObject([{ code: "COTAL_LARGE_INTEGER" }]);
});

test("half of a character becomes U+FFFD in a request, its child and its answer", async () => {
  const lead = await space.sessions.minted({ actor: "lead", role: "lead" });
  lead.onRequest(async ({ text, ask }) => `${(await ask({ role: "echo" }, `${text} b\ud83d`)).text} c\ud83d`);
  const request = await alice.request({ role: "lead" }, "a\ud83d");
  expect(await request.result()).toMatchObject({ state: "answered", text: "a\ufffd b\ufffd c\ufffd" });
});

test("the delivery service accepts half of a character from another client", async () => {
  const args = { op: "send", key: "half", to: { role: "echo" }, name: "a", parts: [{ kind: "text", text: "a\ud83d" }] };
  const { data } = await alice.call("delivery", "request", args);
  expect(await alice.requests.get(data.id).result()).toMatchObject({ state: "answered", text: "a\ufffd" });
});

test("an emoji whose halves are written separately is streamed whole", async () => {
  let seen = "";
  (await space.sessions.minted({ actor: "writer", role: "writer" })).onRequest(async ({ write, signal }) => {
    write("Hi \ud83d");
    while (seen === "") await sleep(20, undefined, { signal });
    write("\ude00");
    while (seen === "Hi ") await sleep(20, undefined, { signal });
    return "Hi 😀";
  });
  const added: string[] = [];
  for await (const change of (await alice.request({ role: "writer" }, "hello")).stream()) {
    added.push(change.added);
    seen = change.text;
  }
  expect(added).toEqual(["Hi ", "😀"]);
});
