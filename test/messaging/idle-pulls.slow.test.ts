/** An idle reader's long pulls lose no message, and do not hold up its stop. */
import { afterAll, beforeAll, expect, test } from "vitest";
import { take } from "../support/spaces/sessions.ts";
import { type TestSpace, startSpace } from "../support/spaces/space.ts";

const LONG_MS = 30_000;
let space: TestSpace;

beforeAll(async () => {
  space = await startSpace();
  await space.startDelivery().ready();
});
afterAll(() => space.stop());

test("idle readers get a message at once, and one that has stopped leaves its message to the next session", async () => {
  const store = await space.store();
  const lastExpiry = new Map<string, number>();
  store.subscribe("$JS.API.CONSUMER.MSG.NEXT.DM_main.*", {
    callback: (_, pull) => void lastExpiry.set(pull.subject, pull.json<{ expires: number }>().expires / 1e6),
  });
  const expiries = (): number[] => [...lastExpiry.values()].toSorted((a, b) => a - b);
  const open = async (actor: string) => {
    const credentials = { kind: "static", text: (await space.mint({ actor })).text } as const;
    const session = await space.sessions.own({ credentials, limits: { idlePullExpiresMs: LONG_MS } });
    await session.listen();
    return { session, credentials };
  };
  const [sender, stays, leaves] = await Promise.all([
    space.sessions.minted({ actor: "sender" }),
    open("stays"),
    open("leaves"),
  ]);
  await expect.poll(expiries, { timeout: 60_000 }).toEqual([LONG_MS, LONG_MS]);

  await sender.dm(stays.session.me.id, "first");
  expect(await take(stays.session, 1)).toMatchObject([{ text: "first", deliveries: 1 }]);

  await leaves.session.drain();
  await sender.dm(leaves.session.me.id, "second");
  const next = await space.sessions.own({ credentials: leaves.credentials });
  expect(await take(next, 1)).toMatchObject([{ text: "second", deliveries: 1 }]);
  await expect.poll(expiries).toEqual([2000, 2000]);
});
