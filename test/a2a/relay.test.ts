/** What the proxy's relay does with a server's refusal. */
import { once } from "node:events";
import { type RequestListener, createServer } from "node:http";
import { connect } from "node:net";
import { expect, onTestFinished, test } from "vitest";
import { relayA2a } from "../../launcher/container/a2a-relay.ts";

async function listen(handle: RequestListener): Promise<number> {
  const server = createServer(handle);
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => server.close().closeAllConnections());
  return server.address().port;
}

test.each([
  { replies: [429, 200], status: 429 },
  { replies: ["crash", 429, 200], status: 200 },
])("a refusal is passed on only if no server has had the call: $replies", async ({ replies, status }) => {
  const pending = [...replies];
  const upstream = await listen((request, response) => {
    const reply = pending.shift();
    request.resume().once("end", () => (reply === "crash" ? response.destroy() : response.writeHead(reply).end()));
  });
  const port = await listen(relayA2a(() => connect(upstream, "127.0.0.1")));
  expect((await fetch(`http://127.0.0.1:${port}/a2a/support`, { method: "POST", body: "{}" })).status).toBe(status);
});

test("an open call with a chunked body holds only its own size, so that later calls can still move", async () => {
  const repeats: unknown[] = [];
  const upstream = await listen((request) => repeats.push(request.headers["x-cotal-repeats"]));
  const port = await listen(relayA2a(() => connect(upstream, "127.0.0.1")));
  for (let count = 1; count <= 60; count += 1) {
    const call = { method: "POST", body: ReadableStream.from([Buffer.from("{}")]), duplex: "half" };
    fetch(`http://127.0.0.1:${port}/a2a/support`, call).catch(() => undefined);
    await expect.poll(() => repeats.length, { interval: 1, timeout: 30_000 }).toBe(count);
  }
  expect(repeats).toEqual(Array(60).fill("true"));
});
