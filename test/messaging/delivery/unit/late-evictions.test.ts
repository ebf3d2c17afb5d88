/** Evictions that a missing server could not confirm. */
import { setTimeout as sleep } from "node:timers/promises";
import { expect, onTestFinished, test, vi } from "vitest";
import {
  type LateEvictionDeps,
  createLateEvictions,
} from "../../../../services/delivery/connections/late-evictions.ts";

test("a server that returns is searched once, so that the principal can connect to it again", async () => {
  const stopping = new AbortController();
  onTestFinished(() => stopping.abort());
  const servers = ["a", "b", "c"].map((id) => ({ id, name: id }));
  const connections = servers.map(({ id }) => ({ server: id, cid: 1 }));
  const listServers = vi.fn<LateEvictionDeps["listServers"]>(async () => ({ servers, gap: undefined, silent: [] }));
  const closed: unknown[] = [];
  const evictLater = createLateEvictions({
    listServers,
    scan: async () => ({ found: new Map([["local.bob", connections]]), gap: undefined }),
    close: async (_principal, missed) => void closed.push(...missed),
    onError: (error) => closed.push(error),
    signal: stopping.signal,
  });

  evictLater(["local.bob"], { found: new Map(), gap: "no answer from broker c", scanned: ["a", "b"] });
  await expect.poll(() => listServers.mock.calls.length).toBeGreaterThan(1);
  await sleep(0);
  expect(closed).toEqual([{ server: "c", cid: 1 }]);
});
