import { randomUUID } from "node:crypto";
import { EventEmitter } from "node:events";
import { fastify } from "fastify";
import { expect, onTestFinished, test } from "vitest";
import { createConsoleMetrics } from "../../../console/server/server.ts";
import { addStreamRoutes } from "../../../console/server/stream/routes.ts";

/** The routes for one login without a session, which is enough for the topic `connection`. */
async function startRoutes() {
  const login = { streams: new Set<AbortController>(), connection: new EventEmitter(), isConnected: () => true };
  const app = fastify({ forceCloseConnections: true });
  const metrics = createConsoleMetrics();
  addStreamRoutes(app, () => login as never, metrics);
  const url = await app.listen({ host: "127.0.0.1", port: 0 });
  onTestFinished(() => app.close());
  const open = (signal?: AbortSignal) =>
    fetch(`${url}/api/stream`, {
      method: "POST",
      headers: { "content-type": "application/json" },
      body: JSON.stringify({ id: randomUUID(), topics: ["connection"] }),
      signal,
    });
  const gauges = async () => (await metrics.text()).match(/^cotal_console_(open_streams|watched_topics) \d+/gm);
  return { login, open, gauges };
}

test("a login may have 64 streams, and closing them frees their slots and topics", async () => {
  const { open, gauges } = await startRoutes();
  const closed = new AbortController();
  const responses = await Promise.all(Array.from({ length: 64 }, () => open(closed.signal)));
  expect(await (await open()).text()).toContain("too many streams");
  expect(await gauges()).toEqual(["cotal_console_open_streams 64", "cotal_console_watched_topics 1"]);
  // A response that is garbage-collected is closed, so they are used only now.
  expect(responses.every(({ ok }) => ok)).toBe(true);
  closed.abort();
  await expect.poll(gauges).toEqual(["cotal_console_open_streams 0", "cotal_console_watched_topics 0"]);
  expect((await open()).status).toBe(200);
});

test("a sign-out ends the login's streams", async () => {
  const { login, open } = await startRoutes();
  const response = await open();
  for (const stream of login.streams) stream.abort();
  await expect(response.text()).rejects.toThrow("terminated");
});
