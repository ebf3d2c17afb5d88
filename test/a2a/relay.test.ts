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
