/** The client reads each form of an event stream that a proxy in front of a gateway may send. */
import { once } from "node:events";
import http from "node:http";
import type { AddressInfo } from "node:net";
import { expect, onTestFinished, test } from "vitest";
import { Transport } from "../../../shared/serving/client/transport.ts";

const REFUSAL = { reason: "revoked", message: "revoked", next: "ask the owner" };
const ONE_LINE = JSON.stringify(REFUSAL);
const SEVERAL_LINES = JSON.stringify(REFUSAL, undefined, 2).replaceAll("\n", "\ndata: ");

test.each([
  ["LF", `event: refusal\ndata: ${ONE_LINE}\n\n`],
  ["CRLF", `event: refusal\r\ndata: ${ONE_LINE}\r\n\r\n`],
  ["several lines of data", `event: refusal\ndata: ${SEVERAL_LINES}\n\n`],
  ["a comment and an ID", `: alive\nid: 1\nevent:refusal\ndata:${ONE_LINE}\n\n`],
])("reads an event with %s", async (_, stream) => {
  const server = http.createServer((_request, response) => response.end(stream));
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => server.close().closeAllConnections());
  const transport = new Transport([`http://127.0.0.1:${(server.address() as AddressInfo).port}`], 0);
  await expect(transport.events("/", () => ({})).next()).rejects.toMatchObject({ reason: "revoked" });
});
