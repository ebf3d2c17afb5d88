/** Sends while their stream changes its leader, as it does when the brokers of a cluster restart in turn. */
import { expect, onTestFinished, test } from "vitest";
import { api } from "../support/broker/raw-jetstream.ts";
import {
  NOTHING_LOST,
  compare,
  liftCountLimits,
  memberSession,
  startTraffic,
  storedIds,
} from "../support/messaging/traffic.ts";
import { startSpace } from "../support/spaces/space.ts";

test("no send fails, and none is stored or shown twice", { timeout: 300_000 }, async () => {
  const space = await startSpace({ cluster: true });
  onTestFinished(() => space.stop());
  await liftCountLimits(space);
  const store = await space.store();
  // An election on a busy machine can outlast the default.
  const limits = { publishTimeoutMs: 30_000 };
  const sender = await space.sessions.minted({ actor: "sender", publish: [">"] }, { limits });
  const traffic = await startTraffic([sender, sender, sender], await memberSession(space, "member"));

  for (let change = 0; change < 5; change += 1) {
    await traffic.waitForAcks(30);
    expect(await api(store, "STREAM.LEADER.STEPDOWN.CHAT_main")).toMatchObject({ success: true });
  }

  const counts = await traffic.settle(() => storedIds(store));
  expect({ ...compare(counts), failed: counts.failed }).toMatchObject({ ...NOTHING_LOST, failed: [] });
});
