/** Whom a request is for, between SDK sessions. */
import { afterAll, beforeAll, expect, test } from "vitest";
import type { Session } from "../../shared/sdk/index.ts";
import { take } from "../support/spaces/sessions.ts";
import { type TestSpace, startSpace } from "../support/spaces/space.ts";

let space: TestSpace;
let ann: Session;
let desk: Session;
let accounts: Session;

beforeAll(async () => {
  space = await startSpace();
  [ann, desk, accounts] = await Promise.all(
    ["ann", "desk", "accounts"].map((actor) => space.sessions.minted({ actor })),
  );
});
afterAll(() => space.stop());

async function requesterOfNext() {
  const [item] = await take(accounts, 1);
  const { requester, end } = await accounts.requests.begin(item);
  end();
  return { item, requester };
}

test("a child has its root's sender and thread, and a copy of its message has only its own sender", async () => {
  await ann.request({ agent: desk.me.id }, "help", { thread: "vpn" });
  const [parent] = await take(desk, 1);
  await desk.request({ agent: accounts.me.id }, "reset", { parent, thread: "another" });
  const { item, requester } = await requesterOfNext();
  expect(requester).toEqual({ id: ann.me.id, thread: "vpn" });

  const eve = await space.sessions.minted({ actor: "eve" });
  const claiming = item.parts.map((part) => (part.kind === "text" ? part : { ...part, requester }));
  await eve.dm(accounts.me.id, claiming);
  const copy = await requesterOfNext();
  expect(copy.requester).toEqual({ id: eve.me.id });
  // A client without the SDK can also copy the id.
  expect((await accounts.requests.begin({ ...copy.item, id: item.id })).requester).toEqual({ id: eve.me.id });

  const own = await desk.request({ agent: accounts.me.id }, "reset");
  expect((await requesterOfNext()).requester).toEqual({ id: desk.me.id, thread: own.id });
});
