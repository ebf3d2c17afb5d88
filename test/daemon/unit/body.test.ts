/** Reading a request's body, with a real server. */
import { once } from "node:events";
import http from "node:http";
import type { AddressInfo } from "node:net";
import { expect, onTestFinished, test } from "vitest";
import { readBody } from "../../../shared/daemon/http/body.ts";

const MAX_BYTES = 4;

/** Starts a POST, and returns both of its ends. */
async function startPost(start: string | Buffer) {
  const server = http.createServer();
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => server.close().closeAllConnections());
  const client = http.request({ host: "127.0.0.1", port: (server.address() as AddressInfo).port, method: "POST" });
  client.on("error", () => undefined).write(start);
  const [request, response] = await once(server, "request");
  return { client, request, response };
}

test("reads a body of the largest size", async () => {
  const { client, request } = await startPost("ab");
  client.end("cd");
  expect(await readBody(request, MAX_BYTES)).toEqual(Buffer.from("abcd"));
});

test("discards the rest of a body that is too large, so that the sender gets the answer", async () => {
  const { client, request, response } = await startPost(Buffer.alloc(16 * 2 ** 20));
  expect(await readBody(request, MAX_BYTES)).toBe("too-large");
  client.end();
  await once(request, "end");
  response.writeHead(413).end();
  expect(await once(client, "response")).toMatchObject([{ statusCode: 413 }]);
});

test("reports a body whose sender has left", async () => {
  const { client, request } = await startPost("ab");
  const body = readBody(request, MAX_BYTES);
  client.destroy();
  expect([await body, await readBody(request, MAX_BYTES)]).toEqual(["incomplete", "incomplete"]);
});
