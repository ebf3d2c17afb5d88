/** An inbox with one replica can deliver acknowledged messages again, possibly to a new runner. */
import { expect, onTestFinished, test } from "vitest";
import { apiRequest } from "../../shared/core/broker/api.ts";
import { consumersOf } from "../../shared/core/broker/consumers/list.ts";
import { jsApi } from "../../shared/core/contract/broker-subjects.ts";
import { sigkill, startManagedSpace, untilAgent } from "../support/spaces/managed-space.ts";

const POLL = { timeout: 60_000, interval: 200 };

test("a restarted agent takes no second turn for a repeated message or post", async () => {
  const space = await startManagedSpace();
  onTestFinished(space.stop);
  const { agents, session } = space;
  const store = await space.store();
  space.writePersona("reader", "agent: scripted", "subscribe: [news]");
  const { uid } = await agents.spawn({ persona: "reader", supervise: { maxRestarts: 2, restartWindowMs: 3_600_000 } });
  const consumerOf = async (stream) =>
    (await Array.fromAsync(consumersOf(store, stream))).find(({ name }) => name.endsWith(uid));
  const untilSettled = (stream) =>
    expect.poll(() => consumerOf(stream), POLL).toMatchObject({ deliveries: 1, pending: 0, unacked: 0 });

  await session.send("news", "a post");
  await untilSettled("DLV_main");
  await session.dm("reader", "a message");
  await untilSettled("DM_main");
  sigkill((await untilAgent(agents, "reader", { state: "idle", turns: 2 })).runnerPid);
  const { turns } = await untilAgent(agents, "reader", { state: "idle", restarts: 1 });

  for (const stream of ["DLV_main", "DM_main"]) {
    // A message that went to the dead runner's pull would wait for a minute.
    await expect.poll(() => consumerOf(stream), POLL).toMatchObject({ openPulls: 1 });
    const { name, startSeq } = await consumerOf(stream);
    await apiRequest(store, jsApi.consumerReset(stream, name), "repeat", { seq: startSeq });
    await untilSettled(stream);
  }
  await session.dm("reader", "a new message");
  await space.untilReceived("a new message");
  await untilAgent(agents, "reader", { state: "idle", turns: turns + 1 });
});
