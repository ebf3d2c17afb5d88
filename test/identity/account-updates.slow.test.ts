/** The broker rebuilds an account's imports whenever it changes, which a rotation or a revocation does. */
import { expect, onTestFinished, test } from "vitest";
import { leaderLast } from "../../shared/core/broker/storage/leader.ts";
import { sessionsOf } from "../support/spaces/sessions.ts";
import { startSpace } from "../support/spaces/space.ts";
import { until } from "../support/until.ts";

test("reads, posts and an inbox loop continue while the space's accounts change", async () => {
  const space = await startSpace();
  onTestFinished(space.stop);
  const sessions = sessionsOf(space);
  space.defer(sessions.closeAll);
  const session = await sessions.minted({ actor: "alice", subscribe: ["general"], publish: ["general"] });
  const store = await space.store();
  const errors: string[] = [];
  const received = session.inbox().next().catch(String);
  const requests = [
    () => leaderLast(store, "CHAT_main", "cotal.main.chat.none"),
    () => session.send("general", "hello"),
  ];
  const updated = new AbortController();
  const loops = requests.map(async (request) => {
    while (!updated.signal.aborted) await request().catch((error) => errors.push(String(error)));
  });
  // Each update drops the replies that are awaited, so the inbox's pulls get no answer.
  while (session.stats().pullsLost < 8) await space.trust("rotate", "--space", "main", "--server", space.url);
  updated.abort();
  await Promise.all(loops);
  expect(errors).toEqual([]);
  await until("the inbox answers again", () => session.inboxState().dm === "ok");
  await session.dm(session.me.id, "afterwards");
  expect(await received).toMatchObject({ value: { text: "afterwards" } });
});
