/** The proxy's TLS port for A2A calls. */
import { X509Certificate } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:http";
import { type AddressInfo, type Server, connect } from "node:net";
import { Agent, fetch } from "undici";
import { expect, onTestFinished, test } from "vitest";
import { tlsA2aServer } from "../../launcher/container/a2a-listener.ts";
import { relayA2a } from "../../launcher/container/a2a-relay.ts";
import { type Authority, newAuthority } from "../support/http/certificates.ts";
import { checkoutWith } from "./support.ts";

async function listening(server: Server): Promise<number> {
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => void server.close());
  return (server.address() as AddressInfo).port;
}

test("it relays calls as HTTPS, refuses plain HTTP, and loads a renewed certificate", async () => {
  const upstream = await listening(createServer(({ headers }, reply) => reply.end(headers["x-forwarded-proto"])));
  const folder = checkoutWith();
  const install = (authority: Authority): void => {
    const { cert, key } = authority.issue();
    folder.write("cert", cert, "secret");
    folder.write("key", key, "secret");
  };
  const [first, second] = [newAuthority("First"), newAuthority("Second")];
  const files = { cert: folder.path("cert"), key: folder.path("key"), pollMs: 20 };
  const ends: number[] = [];
  const relay = relayA2a(() => connect(upstream, "127.0.0.1"));
  expect(() => tlsA2aServer(relay, files, (end) => ends.push(end))).toThrow("COTAL_A2A_TLS_CERT");
  install(first);
  const port = await listening(tlsA2aServer(relay, files, (end) => ends.push(end)));
  const call = async ({ ca }: Authority, scheme = "https"): Promise<string> => {
    const dispatcher = new Agent({ connect: { ca } });
    onTestFinished(() => dispatcher.destroy());
    const headers = { "x-forwarded-proto": "http" };
    return (await fetch(`${scheme}://127.0.0.1:${port}/a2a/support`, { dispatcher, headers })).text();
  };

  expect(await call(first)).toBe("https");
  expect(ends).toEqual([Date.parse(new X509Certificate(folder.read("cert")).validTo) / 1000]);
  await expect(call(first, "http")).rejects.toThrow("fetch failed");
  await expect(call(second)).rejects.toThrow("fetch failed");
  install(second);
  await expect.poll(() => call(second)).toBe("https");
});
